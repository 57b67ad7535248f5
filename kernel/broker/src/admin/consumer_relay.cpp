// What an administrator asks of consumers and the broker passes on over the consumers' connections:
// their running info 307, consuming one message 309, their offsets 223 (221 to the client). (spec:
// broker §11.1, §15.3; remoting §5.1, §7.5).
#include "admin/handlers.h"
#include "client/consumers.h"
#include "client/permit.h"
#include "log/log.h"
#include "requests/remarks.h"
#include "requests/store_view.h"

#include "tenon/base/endian.h"
#include "tenon/base/escape.h"
#include "tenon/base/log.h"
#include "tenon/broker/config.h"
#include "tenon/net/rpc_client.h"
#include "tenon/proto/acl.h"
#include "tenon/proto/bodies_admin.h"
#include "tenon/proto/message.h"

#include <fmt/format.h>

#include <chrono>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

namespace tenon::broker {
namespace {

using namespace std::chrono_literals;
using Code = proto::ResponseCode;

constexpr std::int32_t kVersionRelay = 62;   // V3_1_8_SNAPSHOT
constexpr std::int32_t kVersionStatus = 28;  // V3_0_7_SNAPSHOT
constexpr auto kRelayTimeout = 10s;
constexpr auto kStatusTimeout = 5s;

/// The administrator's request as the client gets it: same code and fields, but no credentials. A
/// signature covers neither the code nor the names of fields, so it would fit other requests too.
proto::Command copy_of(const proto::CommandView& request) {
  proto::Command c;
  c.code = request.code;
  for (const auto& field : request.fields) {
    if (field.key != proto::kAclAccessKey && field.key != proto::kAclSignature &&
        field.key != proto::kAclSecurityToken) {
      c.set(field.key, field.value);
    }
  }
  return c;
}

/// Sends `command` to the member and answers the administrator with what the member answers.
/// @return the answer if it cannot be sent
Reply relay(const ConsumerRelayDeps& s,
            const Request& request,
            std::string_view group,
            std::string_view client_id,
            proto::Command command) {
  const auto member = s.consumers.channel(group, client_id);
  if (!member || revocation_of(member->permit)) {
    return Reply::error(Code::kSystemError,
                        fmt::format(remark::kConsumerNotOnline, group, client_id));
  }
  if (member->version < kVersionRelay) {
    return Reply::error(Code::kSystemError, fmt::format(remark::kConsumerTooOld, group, client_id));
  }
  auto held = std::make_shared<const HeldRequest>(request);
  s.calls.call(
      member->connection,
      std::move(command),
      kRelayTimeout,
      [held, group = std::string(group), client = std::string(client_id)](
          Result<net::RpcAnswer> answer) {
        if (answer.has_error()) {
          send_reply(
              held->connection,
              held->command,
              Reply::error(
                  Code::kConsumeMsgTimeout,
                  fmt::format(remark::kConsumerTimeout, group, client, answer.error().detail)));
          return;
        }
        const proto::CommandView& c = *answer.value().command;
        Reply reply = Reply::error(c.code, std::string(c.remark));
        reply.body = as_text(c.body);
        send_reply(held->connection, held->command, reply);
      });
  return Reply::nothing();
}

Result<Reply> running_info(const ConsumerRelayDeps& s, const Request& request) {
  TENON_TRY(const auto group, need_text(request.command, "consumerGroup"));
  TENON_TRY(const auto client, need_text(request.command, "clientId"));
  return relay(s, request, group, client, copy_of(request.command));
}

Result<Reply> consume_directly(const ConsumerRelayDeps& s, const Request& request) {
  TENON_TRY(const auto group, need_text(request.command, "consumerGroup"));
  TENON_TRY(const auto client, need_text(request.command, "clientId"));
  const std::string_view id = request.command.field("msgId").value_or("");
  TENON_TRY(const auto parsed, proto::parse_offset_message_id(id));
  auto record = record_at(s.log, parsed.phys_offset);
  if (!record) {
    return Reply::error(Code::kSystemError, fmt::format(remark::kViewNotFound, parsed.phys_offset));
  }
  proto::Command command = copy_of(request.command);
  command.set("brokerName", s.config.name);
  command.body = std::move(*record);
  return relay(s, request, group, client, std::move(command));
}

/// Collects the offsets of members; the last answer, or time-out, answers the administrator.
class StatusRound {
 public:
  StatusRound(const Request& request, std::size_t members)
      : held_(request),
        left_(members) {}

  void answered(const std::string& client_id, const Result<net::RpcAnswer>& answer) {
    const std::scoped_lock lock(mutex_);
    if (answer.has_error() || answer.value().command->code != Code::kSuccess) {
      log_info(
          "broker", "a consumer did not tell its offsets client={}", quote_if_needed(client_id));
    } else if (auto one = proto::decode_consumer_status(as_text(answer.value().command->body));
               one.has_value()) {
      status_.clients[client_id] = std::move(one.value().queues);
    }
    if (--left_ == 0) {
      Reply reply = Reply::with_body(proto::encode(status_));
      reply.remark = remark::kNotSet;
      send_reply(held_.connection, held_.command, reply);
    }
  }

 private:
  HeldRequest held_;
  std::mutex mutex_{};
  std::size_t left_;
  proto::ConsumerStatus status_{};
};

Result<Reply> consumer_status(const ConsumerRelayDeps& s, const Request& request) {
  TENON_TRY(const auto group, need_text(request.command, "group"));
  TENON_TRY(const auto topic, need_text(request.command, "topic"));
  // Trap: clientAddr is a client id (remoting §7.5).
  const std::string_view only = request.command.field("clientAddr").value_or("");
  std::vector<ClientChannel> members = s.consumers.channels(group);
  if (members.empty()) {
    return Reply::error(Code::kSystemError, fmt::format(remark::kNobodyOnline, group));
  }
  if (!only.empty()) {
    std::erase_if(members, [&](const ClientChannel& c) { return c.client_id != only; });
  }
  for (const ClientChannel& member : members) {
    if (member.version < kVersionStatus) {
      return Reply::error(Code::kSystemError,
                          fmt::format(remark::kClientTooOld, member.client_id, member.version));
    }
  }
  if (members.empty()) {
    Reply reply = Reply::with_body(proto::encode(proto::ConsumerStatus{}));
    reply.remark = remark::kNotSet;
    return reply;
  }
  auto round = std::make_shared<StatusRound>(request, members.size());
  for (const ClientChannel& member : members) {
    proto::Command c;
    c.code = proto::RequestCode::kGetConsumerStatusFromClient;
    c.set("topic", topic).set("group", group);
    s.calls.call(member.connection,
                 std::move(c),
                 kStatusTimeout,
                 [round, id = member.client_id](Result<net::RpcAnswer> answer) {
                   round->answered(id, answer);
                 });
  }
  return Reply::nothing();
}

}  // namespace

void add_consumer_relay_handlers(Handlers& table, const ConsumerRelayDeps& s) {
  using C = proto::RequestCode;
  table[C::kGetConsumerRunningInfo] = {Run::kAdmin, handler(s, running_info), OnReplica::kServe};
  table[C::kConsumeMessageDirectly] = {
      Run::kAdmin, handler(s, consume_directly), OnReplica::kServe, Needs::kSoundLog};
  table[C::kInvokeBrokerToGetConsumerStatus] = {
      Run::kAdmin, handler(s, consumer_status), OnReplica::kServe};
}

}  // namespace tenon::broker

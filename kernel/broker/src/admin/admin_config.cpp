// Settings at run time: UPDATE_BROKER_CONFIG 25 and GET_BROKER_CONFIG 26 (spec: broker §2.7,
// remoting §7.3).
#include "admin/handlers.h"
#include "admin/live_config.h"
#include "log/log.h"
#include "requests/remarks.h"
#include "tables/topics.h"

#include "tenon/base/endian.h"
#include "tenon/broker/config.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

namespace tenon::broker {
namespace {

Reply get_config(const ConfigDeps& s) {
  Reply reply = Reply::with_body(s.live.text());
  reply.field("version", proto::encode(s.live.version()));
  return reply;
}

Result<Reply> update_config(const ConfigDeps& s, const Request& request) {
  if (request.command.body.empty()) {
    return Reply();
  }
  TENON_TRY(const auto updated, s.live.update(as_text(request.command.body)));
  if (updated.blacklisted) {
    return Reply::error(proto::ResponseCode::kNoPermission, std::string(remark::kBlackListed));
  }
  settings_changed(s, updated);
  Reply reply;
  if (const auto& names = updated.without_effect; !names.empty()) {
    reply.remark =
        fmt::format("accepted, but without effect on this broker: {}", fmt::join(names, ", "));
  }
  return reply;
}

Result<Reply> reload_config(const ConfigDeps& s, const Request& request) {
  if (!s.reload) {
    return Error{Errc::kUnsupported, "this broker has no configuration to reload"};
  }
  TENON_TRY(auto report, s.reload(request.command.field("slot").value_or("")));
  return Reply::with_body(std::move(report));
}

}  // namespace

void settings_changed(const ConfigDeps& s, const LiveConfig::Update& update) {
  if (update.permission_changed) {
    s.topics.permission_changed();
  }
  if (s.config.auto_create_topic && !s.log.is_replica()) {
    // Missing if automatic creation was off at the start.
    s.topics.add_if_absent({.name = std::string(kDefaultTopic),
                            .read_queue_count = s.config.default_topic_queue_count,
                            .write_queue_count = s.config.default_topic_queue_count,
                            .perm = proto::kPermRead | proto::kPermWrite | proto::kPermInherit});
  }
}

void add_config_handlers(Handlers& table, const ConfigDeps& s) {
  using C = proto::RequestCode;
  table[C::kGetBrokerConfig] = {Run::kAdmin, handler(s, get_config), OnReplica::kServe};
  table[C::kUpdateBrokerConfig] = {Run::kAdmin, handler(s, update_config), OnReplica::kServe};
  table[C::kReloadConfig] = {Run::kAdmin, handler(s, reload_config), OnReplica::kServe};
}

}  // namespace tenon::broker

#include "remote/link.h"

#include "remote/explain.h"

#include "tenon/base/resolve.h"
#include "tenon/base/text.h"
#include "tenon/proto/codes.h"
#include "tenon/proto/sign.h"

#include <fmt/format.h>

#include <future>
#include <latch>
#include <list>
#include <utility>
#include <vector>

namespace tenon::app {
namespace {

/// The table of a broker with very many topics is larger than an ordinary frame.
constexpr std::uint32_t kResponseMaxBytes = 256u * 1024 * 1024;
/// Longer than any role change or command of a plug-in.
constexpr std::chrono::milliseconds kOperationTimeout{90'000};

Result<std::string> successful_body(const std::string& address,
                                    proto::Command response,
                                    const Access& access) {
  if (response.code == proto::ResponseCode::kRequestCodeNotSupported) {
    return Error{Errc::kUnsupported,
                 fmt::format("{} does not know this request: it is no broker, or not of the kind "
                             "that the command needs",
                             address)};
  }
  if (response.code != proto::ResponseCode::kSuccess) {
    return Error{Errc::kConflict, explain(response, address, access)};
  }
  return std::move(response.body);
}

}  // namespace

Result<BrokerLink> BrokerLink::open(const Access& access) {
  BrokerLink link;
  link.access_ = access;
  net::RpcClientOptions options;
  options.limits.frame_max_bytes = kResponseMaxBytes;
  if (const sdk::TlsOptions& tls = access.tls; tls.enabled) {
    const net::TlsClientOptions files{.ca_file = tls.ca_file,
                                      .verify = tls.verify,
                                      .check_name = tls.check_name,
                                      .server_name = tls.server_name,
                                      .certificate_file = tls.certificate_file,
                                      .key_file = tls.key_file,
                                      .key_password = tls.key_password};
    TENON_TRY(options.tls, net::TlsClient::create(files));
  }
  TENON_TRY(link.pool_, net::IoPool::start({}));
  link.rpc_ = net::RpcClient::create(*link.pool_, std::move(options));
  return link;
}

void await_names(std::string_view addresses) {
  const std::vector<std::string> all = split_name_servers(addresses);
  std::latch answered(std::ssize(all));
  std::list<LookUp> look_ups;
  for (const std::string& address : all) {
    look_ups.emplace_back(address.substr(0, address.rfind(':')),
                          [&answered](const auto& /*found*/) { answered.count_down(); });
  }
  answered.wait();
}

Result<proto::Command> BrokerLink::exchange(const std::string& address,
                                            std::int32_t code,
                                            const proto::KvTable& fields,
                                            std::string content,
                                            std::chrono::milliseconds timeout) {
  std::vector<proto::Command> one;
  one.push_back(
      {.code = code, .fields = {fields.begin(), fields.end()}, .body = std::move(content)});
  TENON_TRY(auto responses, pipeline(address, std::move(one), timeout));
  return std::move(responses.front());
}

Result<std::vector<proto::Command>> BrokerLink::pipeline(const std::string& address,
                                                         std::vector<proto::Command> requests,
                                                         std::chrono::milliseconds timeout) {
  await_names(address);
  std::vector<std::future<Result<proto::Command>>> awaited;
  for (proto::Command& request : requests) {
    if (const sdk::Credentials& account = access_.credentials; !account.empty()) {
      if (!account.security_token.empty()) {
        request.set(proto::kAclSecurityToken, account.security_token);
      }
      proto::sign(request, account.access_key, account.secret_key);
    }
    const auto promise = std::make_shared<std::promise<Result<proto::Command>>>();
    awaited.push_back(promise->get_future());
    rpc_->call(address, std::move(request), timeout, [promise](Result<net::RpcAnswer> answer) {
      if (answer) {
        promise->set_value(proto::Command::from(*answer.value().command));
      } else {
        promise->set_value(std::move(answer).error());
      }
    });
  }
  std::vector<proto::Command> responses;
  for (auto& future : awaited) {
    TENON_TRY(auto response, future.get());
    responses.push_back(std::move(response));
  }
  return responses;
}

Result<proto::Command> BrokerLink::call(const std::string& address,
                                        std::int32_t code,
                                        const proto::KvTable& fields,
                                        std::chrono::milliseconds timeout) {
  auto response = exchange(address, code, fields, {}, timeout);
  if (response.has_error()) {
    return Error{response.error().code,
                 fmt::format("no response from {}: {}", address, response.error().detail)};
  }
  return response;
}

Result<std::string> BrokerLink::body(const std::string& address,
                                     std::int32_t code,
                                     const proto::KvTable& fields,
                                     std::chrono::milliseconds timeout) {
  TENON_TRY(auto response, call(address, code, fields, timeout));
  return successful_body(address, std::move(response), access_);
}

Result<proto::JsonDocument> BrokerLink::status(const std::string& address) {
  TENON_TRY(const auto json, body(address, proto::RequestCode::kGetRoleStatus));
  return proto::JsonDocument::parse(json);
}

Result<proto::JsonDocument> BrokerLink::change_role(const std::string& address,
                                                    const proto::KvTable& fields) {
  TENON_TRY(const auto json,
            body(address, proto::RequestCode::kChangeRole, fields, kOperationTimeout));
  return proto::JsonDocument::parse(json);
}

Result<proto::JsonDocument> BrokerLink::command(const std::string& address,
                                                std::string_view verb,
                                                proto::KvTable args) {
  args["verb"] = verb;
  TENON_TRY(auto response,
            call(address, proto::RequestCode::kReplicationCommand, args, kOperationTimeout));
  const std::string master(response.field("masterAddr").value_or(""));
  if (!master.empty()) {
    TENON_TRY(response,
              call(master, proto::RequestCode::kReplicationCommand, args, kOperationTimeout));
  }
  TENON_TRY(const auto json,
            successful_body(master.empty() ? address : master, std::move(response), access_));
  return proto::JsonDocument::parse(json);
}

}  // namespace tenon::app

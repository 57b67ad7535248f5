// The brokers that the name servers know, each with the role and the settings that it reports itself.
#include "api.h"

#include "tenon/base/log.h"
#include "tenon/base/text.h"
#include "tenon/base/worker_pool.h"
#include "tenon/proto/bodies.h"

#include <fmt/format.h>

#include <cstddef>
#include <exception>
#include <utility>

namespace tenon::service_http {
namespace {

/// Servers that are asked at once, so that some that are down do not add up their timeouts.
constexpr std::size_t kParallelCalls = 8;

struct ServerCall {
  std::string address{};
  Result<proto::Command> response = Error{Errc::kCancelled, "not asked"};
};

void call_all(const BrokerLink& broker, std::int32_t code, std::vector<ServerCall>& calls) {
  WorkerPool pool({.name = "http-ask", .threads = kParallelCalls});
  for (ServerCall& one : calls) {
    (void)pool.try_post([&broker, &one, code] {
      try {
        one.response = broker.call_server(one.address, code);
      } catch (const std::exception& e) {
        log_error("http", "a server was not asked address={} reason=\"{}\"", one.address, e.what());
      }
    });
  }
  pool.stop();
}

/// Of the text of GET_BROKER_CONFIG, which has one name=value on each line.
std::string setting_of(std::string_view config, std::string_view name) {
  for (const std::string& line : split_list(config, "\n")) {
    if (line.starts_with(name) && line[name.size()] == '=') {
      return line.substr(name.size() + 1);
    }
  }
  return {};
}

struct ClusterMember {
  std::string cluster{};
  std::string name{};
  std::int64_t id = 0;
};

/// Asks the name servers and writes how each responded. @return what any of them knows, by address
std::map<std::string, ClusterMember> ask_name_servers(const ApiCall& call) {
  std::vector<ServerCall> calls;
  for (std::string& address : call.broker.name_servers()) {
    calls.push_back({.address = std::move(address)});
  }
  call_all(call.broker, proto::RequestCode::kGetBrokerClusterInfo, calls);
  std::map<std::string, ClusterMember> members;
  proto::JsonWriter& out = call.out.key("name_servers").begin_array();
  for (const ServerCall& one : calls) {
    const auto info = one.response.has_value()
                          ? proto::decode_cluster_info(one.response.value().body)
                          : Result<proto::ClusterInfo>(one.response.error());
    out.begin_object().member("address", one.address);
    if (info.has_error()) {
      out.member("error", info.error().detail).end_object();
      continue;
    }
    std::size_t brokers = 0;
    for (const auto& [name, group] : info.value().brokers) {
      for (const auto& [id, address] : group.addrs) {
        members.try_emplace(address, ClusterMember{group.cluster, name, id});
        ++brokers;
      }
    }
    out.member("brokers", brokers).end_object();
  }
  out.end_array();
  return members;
}

/// Another node is asked with the broker's account, so the master of its group must admit the user's.
bool may_ask(const ApiCall& call,
             const std::string& name,
             const ops::Result<std::map<std::string, proto::Command>>& admitted) {
  const auto missing = call.cluster.missing().find(name);
  const bool denied =
      missing != call.cluster.missing().end() && missing->second.code == Errc::kDenied;
  return (!call.broker.account() && !denied) || name == call.broker.setting("broker") ||
         (admitted.has_value() && admitted.value().contains(name));
}

constexpr const char* kNotAdmitted = "no master of its broker group has admitted this account";

/// Of RocketMQ and of releases up to 1.2.0. Only these names, since RocketMQ tells its secrets too.
void write_main_settings(proto::JsonWriter& out, std::string_view config) {
  if (const std::string flush = setting_of(config, "flushDiskType"); !flush.empty()) {
    out.member("flush", flush == "SYNC_FLUSH" ? "sync" : "async");
  }
  out.member("partial", true).key("settings").begin_array();
  for (const char* name : {"brokerRole",
                           "flushDiskType",
                           "fileReservedTime",
                           "deleteWhen",
                           "maxMessageSize",
                           "messageDelayLevel",
                           "autoCreateTopicEnable",
                           "aclEnable"}) {
    if (const std::string value = setting_of(config, name); !value.empty()) {
      out.begin_object().member("key", name).member("value", value).end_object();
    }
  }
  out.end_array().key("plugins").begin_array().end_array();
}

ops::Result<> write_node_settings(const ApiCall& call,
                                  const std::string& node,
                                  const Result<proto::Command>& response) {
  if (response.has_error() && response.error().code != Errc::kUnsupported) {
    return response.error();
  }
  const auto json = proto::JsonDocument::parse(
      response.has_value() ? std::string_view(response.value().body) : std::string_view());
  if (json.has_error() || !json.value().root()["settings"].present()) {
    TENON_TRY(const auto config,
              call.broker.call_server(node, proto::RequestCode::kGetBrokerConfig));
    write_main_settings(call.out, config.body);
    return ok();
  }
  for (const char* key : {"flush", "tls", "settings", "plugins"}) {
    call.out.member(key, json.value().root()[key]);
  }
  return ok();
}

}  // namespace

ops::Result<> show_settings(const ApiCall& call) {
  constexpr std::int32_t kCode = proto::RequestCode::kGetPluginStatus;
  const Pairs fields{{"settings", "true"}};
  TENON_TRY(std::string node, call.in.text("node"));
  TENON_TRY(const auto config, call.broker.call(proto::RequestCode::kGetBrokerConfig));
  const std::string own_address = setting_of(config.body, "advertisedAddress");
  node = node.empty() ? own_address : node;
  std::map<std::string, ClusterMember> members = ask_name_servers(call);
  members[own_address].name = call.broker.setting("broker");
  if (!members.contains(node)) {
    return Error{Errc::kNotFound, fmt::format("no name server knows a broker at {}", node)};
  }
  proto::JsonWriter& out = call.out.member("node", node).key("nodes").begin_array();
  for (const auto& [address, member] : members) {
    out.begin_object().member("address", address).member("name", member.name).end_object();
  }
  out.end_array();
  if (node == own_address) {
    TENON_TRY(const auto own, call.broker.exchange({.code = kCode, .fields = fields}));
    if (own.code != 0) {
      return ops::failure_of(own);
    }
    return write_node_settings(call, node, own);
  }
  if (!may_ask(call,
               members.at(node).name,
               call.cluster.call_all({proto::RequestCode::kGetBrokerConfig}))) {
    return Error{Errc::kDenied, kNotAdmitted};
  }
  return write_node_settings(call, node, call.broker.call_server(node, kCode, fields));
}

ops::Result<> show_nodes(const ApiCall& call) {
  // Other nodes are asked with the broker's account, so the user's must pass here first, and then at
  // the master of their group.
  TENON_TRY(const auto own_role, call.broker.call(proto::RequestCode::kGetRoleStatus));
  TENON_TRY(const auto config, call.broker.call(proto::RequestCode::kGetBrokerConfig));
  const std::string own_address = setting_of(config.body, "advertisedAddress");
  std::map<std::string, ClusterMember> members = ask_name_servers(call);
  const bool registered = members.erase(own_address) > 0;

  const auto admitted = call.cluster.call_all({proto::RequestCode::kGetRoleStatus});
  std::vector<ServerCall> calls;
  std::vector<ServerCall> not_asked;
  for (const auto& [address, member] : members) {
    const bool may = may_ask(call, member.name, admitted);
    (may ? calls : not_asked)
        .push_back({address, Error{Errc::kDenied, may ? "not asked" : kNotAdmitted}});
  }
  call_all(call.broker, proto::RequestCode::kGetRoleStatus, calls);
  calls.insert(calls.end(), not_asked.begin(), not_asked.end());
  proto::JsonWriter& out = call.out.key("brokers").begin_array();
  out.begin_object().member("address", own_address).member("own", true);
  copy_json(out.member("registered", registered), "status", own_role.body);
  out.end_object();
  for (const ServerCall& one : calls) {
    const ClusterMember& member = members.at(one.address);
    out.begin_object().member("address", one.address).member("registered", true);
    out.member("cluster", member.cluster).member("name", member.name).member("id", member.id);
    if (one.response.has_value()) {
      copy_json(out, "status", one.response.value().body);
    } else if (one.response.error().code != Errc::kUnsupported) {  // as a Java broker responds
      out.member("error", one.response.error().detail);
    }
    out.end_object();
  }
  out.end_array();
  return ok();
}

}  // namespace tenon::service_http

#include "tenon/ops/releases.h"

#include <algorithm>
#include <map>

namespace tenon::ops {
namespace {

/// Tenon's own storages and features have the version of their release, and are never reloaded.
std::optional<std::string> release_by_plugins(const std::string& status) {
  const auto json = proto::JsonDocument::parse(status);
  const proto::JsonNode plugins = json ? json.value().root()["plugins"] : proto::JsonNode();
  for (std::size_t i = 0; i < plugins.size(); ++i) {
    const proto::JsonNode plugin = plugins.at(i);
    const std::string_view id = plugin["id"].string();
    if (id.starts_with("tenon.store.") || id.starts_with("tenon.feature.")) {
      return "Tenon " + std::string(plugin["version"].string());
    }
  }
  return std::nullopt;
}

/// @param name  such as V5_5_0
std::optional<std::string> release_of_rocketmq(std::string name) {
  std::ranges::replace(name, '_', '.');
  return name.starts_with('V') ? std::optional("RocketMQ " + name.substr(1)) : std::nullopt;
}

}  // namespace

std::vector<NodeRelease> read_releases(const CallNode& call, const std::vector<Node>& nodes) {
  const auto runtimes = ask_nodes(call, nodes, {proto::RequestCode::kGetBrokerRuntimeInfo});
  std::map<std::string, Failure> failed;
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    if (runtimes[i].has_error()) {
      failed[nodes[i].address] = runtimes[i].error();
    }
  }
  const auto unless_failed = [&](const Node& node, const Request& request) {
    return failed.contains(node.address) ? failed.at(node.address) : call(node, request);
  };
  const auto plugins = ask_nodes(unless_failed, nodes, {proto::RequestCode::kGetPluginStatus});
  std::vector<NodeRelease> all;
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    NodeRelease& one = all.emplace_back(NodeRelease{.address = nodes[i].address});
    auto runtime = proto::decode_kv_table(runtimes[i] ? runtimes[i].value() : std::string());
    if (runtime.has_error()) {
      continue;
    }
    one.started_ms = proto::parse_long(runtime.value()["bootTimestamp"]);
    if (plugins[i]) {
      one.release = release_by_plugins(plugins[i].value());
    } else if (plugins[i].error().code == Errc::kUnsupported) {
      // Only now, because Tenon names there the RocketMQ that it stands in for.
      one.release = release_of_rocketmq(runtime.value()["brokerVersionDesc"]);
    }
  }
  return all;
}

void write_release(proto::JsonWriter& out, const NodeRelease& node) {
  out.member("address", node.address).key("release");
  (node.release ? out.value(*node.release) : out.null()).key("started_ms");
  node.started_ms ? out.value(*node.started_ms) : out.null();
}

}  // namespace tenon::ops

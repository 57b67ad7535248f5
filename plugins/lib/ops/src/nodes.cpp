#include "tenon/ops/nodes.h"

#include "tenon/base/name_servers.h"
#include "tenon/base/worker_pool.h"
#include "tenon/proto/registration.h"

#include <algorithm>
#include <exception>

namespace tenon::ops {

std::vector<Result<std::string>> ask_nodes(const CallNode& call,
                                           const std::vector<Node>& nodes,
                                           const Request& request) {
  constexpr std::size_t kAtOnce = 16;
  const auto body_of = [&](const Node& node) -> Result<std::string> {
    try {
      TENON_TRY(auto response, call(node, request));
      return response.code == 0 ? Result<std::string>(std::move(response.body))
                                : failure_of(response, node.address);
    } catch (const std::exception& e) {
      return Error{Errc::kInternal, e.what()};
    }
  };
  std::vector<Result<std::string>> bodies(nodes.size(),
                                          Error{Errc::kCancelled, "it was not asked"});
  WorkerPool pool({.name = "ops", .threads = std::clamp<std::size_t>(nodes.size(), 1, kAtOnce)});
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    (void)pool.try_post([&, i] { bodies[i] = body_of(nodes[i]); });
  }
  pool.stop();
  return bodies;
}

Registrations read_registrations(const CallNode& call,
                                 const std::vector<std::string>& name_servers,
                                 const std::string& cluster) {
  std::vector<Node> servers;
  for (const std::string& address : each_name_server(name_servers, std::chrono::seconds(5))) {
    servers.push_back({.address = address});
  }
  std::ranges::sort(servers);
  Registrations found;
  std::set<std::string> all;
  const auto add = [&](Result<std::string> response) -> Result<std::set<std::string>> {
    TENON_TRY(const std::string body, std::move(response));
    TENON_TRY(const auto info, proto::decode_cluster_info(body));
    std::set<std::string> own;
    for (const auto& [name, group] : info.brokers) {
      for (const auto& [id, at] : group.addrs) {
        if ((cluster.empty() || cluster == group.cluster) && own.insert(at).second &&
            all.insert(at).second) {
          found.nodes.push_back({group.cluster, name, id, at});
        }
      }
    }
    return own;
  };
  auto bodies = ask_nodes(call,
                          servers,
                          {proto::RequestCode::kGetBrokerClusterInfo,
                           {{std::string(proto::registration::kNodesOnly), "true"}}});
  for (std::size_t i = 0; i < servers.size(); ++i) {
    found.name_servers.push_back({servers[i].address, add(std::move(bodies[i]))});
  }
  std::ranges::sort(found.nodes);
  return found;
}

}  // namespace tenon::ops

#include "roles/routed_members.h"

#include "tenon/base/name_servers.h"
#include "tenon/proto/bodies.h"

#include <utility>

namespace tenon::broker {

std::set<std::string> routed_members(const BrokerConfig& config,
                                     PeerClient& rpc,
                                     std::chrono::milliseconds timeout) {
  std::set<std::string> addresses;
  for (const auto& [address, id] : routed_member_ids(config, rpc, timeout)) {
    addresses.insert(address);
  }
  return addresses;
}

std::map<std::string, std::int64_t> routed_member_ids(const BrokerConfig& config,
                                                      PeerClient& rpc,
                                                      std::chrono::milliseconds timeout) {
  std::map<std::string, std::int64_t> routed;
  for (const std::string& namesrv : known_name_servers(config.namesrv)) {
    proto::Command request;
    request.code = proto::RequestCode::kGetBrokerClusterInfo;
    const auto response = rpc.call_blocking(namesrv, std::move(request), timeout);
    auto info = response ? proto::decode_cluster_info(response.value().body) : response.error();
    if (!info) {
      continue;
    }
    for (const auto& [id, address] : info.value().brokers[config.name].addrs) {
      routed.emplace(address, id);
    }
  }
  return routed;
}

}  // namespace tenon::broker

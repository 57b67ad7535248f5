// The brokers of this group, as the name servers know them.
#pragma once

#include "peers/peer_client.h"

#include "tenon/broker/config.h"

#include <chrono>
#include <cstdint>
#include <map>
#include <set>
#include <string>

namespace tenon::broker {

/// Their client addresses, this broker's included. Thread: any that may block.
/// @param timeout  for each name server; one that does not respond adds nothing
std::set<std::string> routed_members(const BrokerConfig& config,
                                     PeerClient& rpc,
                                     std::chrono::milliseconds timeout);
/// The same, each with its broker id.
std::map<std::string, std::int64_t> routed_member_ids(const BrokerConfig& config,
                                                      PeerClient& rpc,
                                                      std::chrono::milliseconds timeout);

}  // namespace tenon::broker

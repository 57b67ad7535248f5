// These functions ask the name servers for the brokers of this group.
#pragma once

#include "peers/peer_client.h"

#include "tenon/broker/config.h"

#include <chrono>
#include <cstdint>
#include <map>
#include <set>
#include <string>

namespace tenon::broker {

/// Returns the members' client addresses, this broker's included. Thread: any that may block.
/// @param timeout  for each name server; one that does not respond adds nothing
std::set<std::string> routed_members(const BrokerConfig& config,
                                     PeerClient& rpc,
                                     std::chrono::milliseconds timeout);
/// Returns the same addresses, each with its broker id.
std::map<std::string, std::int64_t> routed_member_ids(const BrokerConfig& config,
                                                      PeerClient& rpc,
                                                      std::chrono::milliseconds timeout);

}  // namespace tenon::broker

// A survey asks the other brokers of the group what retention and features must know of them. It is
// all in the runtime table, which RocketMQ serves too.
#pragma once

#include "feature/capabilities.h"
#include "peers/peer_client.h"
#include "retention/consent.h"
#include "roles/replicated_role.h"

#include <functional>
#include <string>

namespace tenon::broker {

/// The result is for Retention::consult(), and asks the master and the brokers in the routes.
/// @param self  this broker's address in routes
std::function<GroupSurvey()> group_surveyor(const BrokerConfig& config,
                                            PeerClient& rpc,
                                            const ReplicatedRole& role,
                                            const std::string& self);

/// The result is for Capabilities::consult().
Capabilities::Survey capability_surveyor(const Mastership& node);

}  // namespace tenon::broker

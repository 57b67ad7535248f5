// Broker groups in which no node is registered. Only the other nodes of their cluster remember them.
#pragma once

#include "tenon/ops/changes.h"
#include "tenon/ops/nodes.h"
#include "tenon/proto/roster.h"

#include <map>
#include <set>
#include <string>
#include <vector>

namespace tenon::ops {

using Rosters = std::map<std::string, proto::Roster>;  ///< by cluster

/// @param registered  the broker groups that the caller sees in the node's cluster
Request roster_request(const std::set<std::string>& registered);
void merge_roster(proto::Roster& into, const proto::Roster& other);
/// What the nodes remember together. One that fails, or is too old, adds nothing.
Rosters read_rosters(const CallNode& call, const std::vector<Node>& nodes);
/// Those that are remembered and have none of the nodes. Each has only its cluster and its name.
std::vector<Node> absent_groups(const Rosters& rosters, const std::vector<Node>& nodes);

/// @return kNotFound, or kConflict while it is registered
Result<Plan> plan_forgetting(const CallNode& call,
                             const std::vector<Node>& nodes,
                             const std::string& name);

}  // namespace tenon::ops

// Moves the waiting messages of one broker group to another. The brokers keep all state, so a move
// that ends at any point can be taken up again; plugins/feature/timer/README.md explains why.
#pragma once

#include "tenon/ops/changes.h"

#include <cstdint>
#include <string>

namespace tenon::ops {

/// Those that the broker has withdrawn, and that their target has not confirmed.
Result<std::int64_t> messages_moving(const Cluster& cluster, const std::string& broker);

/// Adds a step that moves what waits now. It counts in Outcome::messages, and warns of what stays.
/// @return why the target cannot take messages, or the broker cannot give any
Result<> add_move(Cluster& cluster,
                  const std::string& broker,
                  const std::string& target,
                  Plan& plan);
/// Adds a step if an earlier move has left messages on their way.
Result<> add_unfinished_move(const Cluster& cluster, const std::string& broker, Plan& plan);

}  // namespace tenon::ops

// Which release each broker runs, and since when.
#pragma once

#include "tenon/ops/nodes.h"

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace tenon::ops {

/// What is absent is unknown.
struct NodeRelease {
  std::string address{};
  std::optional<std::string> release{};      ///< "Tenon 1.4.0" or "RocketMQ 5.5.0"
  std::optional<std::int64_t> started_ms{};  ///< by the node's own clock
};

/// In the order of the nodes.
std::vector<NodeRelease> read_releases(const CallNode& call, const std::vector<Node>& nodes);
/// Members of an open object.
void write_release(proto::JsonWriter& out, const NodeRelease& node);

}  // namespace tenon::ops

// How much of the commit log the queues of a topic take.
#pragma once

#include "tenon/ops/cluster.h"
#include "tenon/ops/reader.h"

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace tenon::ops {

struct QueueSize {
  std::optional<std::int64_t> bytes{};  ///< none if the broker does not tell
  bool estimated = false;

  /// A sum with an unknown part is unknown.
  void add(const QueueSize& other);
};

/// Brokers do not count bytes per topic. They are added up from consume queue entries: from all of a
/// short queue, from evenly spread samples of a long one.
/// @return in the order of the queues
std::vector<QueueSize> queue_sizes(const Cluster& cluster,
                                   const std::string& topic,
                                   const std::vector<QueueRange>& queues);

}  // namespace tenon::ops

// Which waiting messages a feature stores again at the end of the log, for tenon_feature.relieve.
//
// A carry must free room: the messages may be at most half of the segments that they hold. Of all
// segment boundaries up to the wanted one, it ends at that where they are furthest below the half.
#pragma once

#include "tenon/feature/broker.h"

#include <cstdint>
#include <functional>
#include <map>

namespace tenon::feature {

/// A message that is due so soon is left to its delivery, which a copy could overtake or miss.
inline constexpr std::int64_t kCarryLeadMs = 5000;

/// Thread: one.
class CarryPlan {
 public:
  /// @param below  as in tenon_relief
  CarryPlan(std::uint64_t segment_bytes, std::uint64_t below);

  /// Notes a waiting record, in any order.
  void add(std::uint64_t phys, std::uint64_t bytes);
  /// Notes those of a queue. May read the disk.
  /// @param next_waiting  gives the first offset that waits from its argument on
  void add_queue(const Log& log,
                 tenon_queue queue,
                 const std::function<std::int64_t(std::int64_t)>& next_waiting);

  struct Cut {
    std::uint64_t limit = 0;        ///< the records in front of this position are to be carried
    std::uint64_t spare_bytes = 0;  ///< so much more may go with them
  };
  Cut cut() const;

 private:
  std::uint64_t segment_bytes_;
  std::uint64_t below_;
  std::map<std::uint64_t, std::uint64_t> bytes_{};  ///< by the start of their segment
};

/// Retention asks in every round, and messages that are too many to carry are costly to count. So
/// counting in vain gets a small share of the time. Thread: one at a time.
class CarryPlanner {
 public:
  /// @param fill  notes what waits; it may not be called, and then nothing is to be carried
  CarryPlan::Cut plan(Broker& broker,
                      std::uint64_t below,
                      const std::function<void(CarryPlan&)>& fill);

 private:
  std::uint64_t paused_until_ns_ = 0;
};

/// A record that cannot be read cannot be carried, and would hold the log for good. In front of this
/// position it is given up, because it has expired without a repair and the disk needs room.
std::uint64_t damage_limit(const Log& log, const tenon_relief& relief);

}  // namespace tenon::feature

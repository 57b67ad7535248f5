// Sends dead letters to their consumer group's retry topics. They leave in windows, whose messages
// share one wait for the disk and the replica.
#pragma once

#include "tenon/ops/cluster.h"
#include "tenon/ops/message.h"
#include "tenon/ops/send.h"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace tenon::ops {

/// Sizes and spaces the windows of one change. The first has one letter, so that a broker that
/// confirms nothing is left with one duplicate. They double for as long as they fall behind the rate.
class ResendPace {
 public:
  /// @param per_second  0 = no limit
  explicit ResendPace(std::int64_t per_second);

  bool is_full(std::size_t letters, std::size_t bytes) const noexcept;
  /// Before a window of so many letters. The first one is never held back.
  /// @return false if Cluster::keep_going ends the change instead
  bool wait(const Cluster& cluster, std::size_t letters);

 private:
  std::chrono::nanoseconds interval_;
  std::size_t window_max_;
  std::size_t window_ = 1;
  bool begun_ = false;
  std::chrono::steady_clock::time_point due_{};
};

/// @param letters  of one broker, with their bodies as stored; at least one
/// @return what came of each
Result<std::vector<Result<Receipt>>> send_letters(const Cluster& cluster,
                                                  const std::string& group,
                                                  std::vector<Message> letters);

}  // namespace tenon::ops

// A fast disk would be synced for nearly every message of a steady stream, and each sync costs far more
// CPU time than a message. So the flusher pauses between syncs while that gathers messages. Senders
// that wait for their responses fall silent in a pause, and then it stops pausing.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>

namespace tenon::store_file {

/// Times are of the steady clock. Thread: requested() any, the rest the flusher's.
class SyncPace {
 public:
  void requested(std::uint64_t now_ns) noexcept {
    requested_ns_.store(now_ns, std::memory_order_relaxed);
  }

  /// After a sync. @param more  another one is asked for already, so there are several senders
  /// @return how long to pause before the next
  std::uint64_t pause_ns(std::uint64_t began_ns, std::uint64_t now_ns, bool more) const noexcept {
    const bool pays = credit_ > 0 || (more && now_ns >= next_try_ns_);
    return pays && now_ns + kPauseMinNs <= began_ns + kPeriodNs ? began_ns + kPeriodNs - now_ns : 0;
  }

  /// A pause has paid if requests still came in its last third.
  void paused(std::uint64_t from_ns, std::uint64_t to_ns) noexcept {
    const bool paid =
        requested_ns_.load(std::memory_order_relaxed) >= to_ns - (to_ns - from_ns) / 3;
    credit_ = std::clamp(credit_ + (paid ? 1 : -1), 0, kCreditMax);
    next_try_ns_ = to_ns + kTryEveryNs;
  }

 private:
  static constexpr std::uint64_t kPeriodNs = 1'000'000;
  /// A shorter one is not worth a wake-up.
  static constexpr std::uint64_t kPauseMinNs = 200'000;
  static constexpr std::uint64_t kTryEveryNs = 100'000'000;
  static constexpr int kCreditMax = 8;

  std::atomic<std::uint64_t> requested_ns_{0};
  int credit_ = 0;  ///< so many more pauses may fail to pay
  std::uint64_t next_try_ns_ = 0;
};

}  // namespace tenon::store_file

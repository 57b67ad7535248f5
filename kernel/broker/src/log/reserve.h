// The room above retention.disk_full_pct is for working a backlog off. Of the clients' sends it takes only
// those of consumers and of the dead-letter commands, and because any producer can imitate these, only up
// to a share of the room. The broker's own copies of messages, such as retries, leave the last of it to
// its journals, so that an operator can still reset and delete consumer groups.
#pragma once

#include "tenon/abi/storage_types.h"

#include <atomic>
#include <cstdint>
#include <span>

namespace tenon::broker {

/// Thread: review() and is_full() any; the rest with the append lock.
class Reserve {
 public:
  /// Takes note of what the storage's retention has found and deleted.
  void review(const tenon_retention_result& disk,
              std::uint32_t full_pct,
              std::uint64_t log_end) noexcept;
  bool is_full() const noexcept { return full_.load(std::memory_order_relaxed); }

  /// Whether this send is stored although producers are stopped.
  bool admits(const tenon_record& send) noexcept;
  void take(const tenon_record& send, std::uint64_t bytes) noexcept;
  /// Producers are not stopped, so the next full disk begins with whole shares.
  void refill() noexcept { retry_bytes_ = journal_bytes_ = 0; }

  /// Whether a full disk takes these records of the broker.
  /// @param frees_head  they stand for messages in the first segments, which can go afterwards
  bool admits_own(std::span<const tenon_record> records,
                  std::uint64_t log_end,
                  bool frees_head) const noexcept;

 private:
  std::atomic<bool> full_{false};
  std::atomic<std::uint64_t> room_bytes_{0};   ///< what is left of the reserve
  std::atomic<std::uint64_t> room_end_{0};     ///< the end of the log when that is used up
  std::atomic<std::uint64_t> last_bytes_{0};   ///< the part of it that is for journals
  std::atomic<std::uint64_t> freed_bytes_{0};  ///< since admits() has last looked
  std::uint64_t retry_bytes_ = 0;              ///< that sends have taken, like the next
  std::uint64_t journal_bytes_ = 0;
};

}  // namespace tenon::broker

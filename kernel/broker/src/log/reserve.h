// The room above retention.disk_full_pct is for working a backlog off. The broker's own records use it
// freely. Of the clients' sends it takes only those of consumers and of the dead-letter commands, and
// because any producer can imitate these, only up to a share of the room.
#pragma once

#include "tenon/abi/storage_types.h"

#include <atomic>
#include <cstdint>

namespace tenon::broker {

/// Thread: review() and is_full() any; the rest with the append lock.
class Reserve {
 public:
  /// Takes note of what the storage's retention has found and deleted.
  void review(const tenon_retention_result& disk, std::uint32_t full_pct) noexcept;
  bool is_full() const noexcept { return full_.load(std::memory_order_relaxed); }

  /// Whether this send is stored although producers are stopped.
  bool admits(const tenon_record& send) noexcept;
  void take(std::uint64_t bytes) noexcept { taken_bytes_ += bytes; }
  /// Producers are not stopped, so the next full disk begins with a whole share.
  void refill() noexcept { taken_bytes_ = 0; }

 private:
  std::atomic<bool> full_{false};
  std::atomic<std::uint64_t> room_bytes_{0};   ///< what is left of the reserve
  std::atomic<std::uint64_t> freed_bytes_{0};  ///< since admits() has last looked
  std::uint64_t taken_bytes_ = 0;
};

}  // namespace tenon::broker

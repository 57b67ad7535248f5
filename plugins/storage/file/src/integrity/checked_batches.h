// Large inner batches that were checked a moment ago. Java's consumers come back to one for every 32
// messages, and its checksums would cost more than serving those.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>

namespace tenon::store_file {

/// Remembers a position for 134 ms at most. Thread: any.
class CheckedBatches {
 public:
  static constexpr std::uint32_t kMinBytes = 16 << 10;

  bool has(std::uint64_t phys, std::uint64_t now_ns) const noexcept {
    return slots_[slot_of(phys)].load(std::memory_order_relaxed) == stamp(phys, now_ns);
  }
  void add(std::uint64_t phys, std::uint64_t now_ns) noexcept {
    slots_[slot_of(phys)].store(stamp(phys, now_ns), std::memory_order_relaxed);
  }

 private:
  static constexpr std::uint64_t kSpread = 0x9e37'79b9'7f4a'7c15;
  static std::size_t slot_of(std::uint64_t phys) noexcept { return phys * kSpread >> 52; }
  static std::uint64_t stamp(std::uint64_t phys, std::uint64_t now_ns) noexcept {
    return phys + ((now_ns >> 27) + 1) * kSpread;
  }

  std::array<std::atomic<std::uint64_t>, 4096> slots_{};
};

}  // namespace tenon::store_file

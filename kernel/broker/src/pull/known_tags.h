// The tag codes that stored records have confirmed. Queue entries have no checksum, and damage mostly
// makes a code that no message has. So a filter passes over an unknown code only after a look at its record.
#pragma once

#include <atomic>
#include <cstdint>
#include <vector>

namespace tenon::broker {

/// It may forget a code. Thread: any.
class KnownTags {
 public:
  bool has(std::int64_t code) const noexcept { return slots_[slot_of(code)] == (code ^ kUsed); }
  void add(std::int64_t code) noexcept {
    added_ += slots_[slot_of(code)].exchange(code ^ kUsed) != (code ^ kUsed) ? 1U : 0U;
  }
  /// How many records a pull may read for this. Countless tags must not make filters read the whole log.
  std::size_t looks() const noexcept { return added_ < kSlots ? SIZE_MAX : 4; }

 private:
  static constexpr std::size_t kSlots = 32'749;
  static constexpr std::int64_t kUsed = INT64_MIN;
  static std::size_t slot_of(std::int64_t code) noexcept {
    return static_cast<std::uint32_t>(code) % kSlots;
  }

  std::vector<std::atomic<std::int64_t>> slots_ = decltype(slots_)(kSlots);
  std::atomic<std::size_t> added_{0};
};

}  // namespace tenon::broker

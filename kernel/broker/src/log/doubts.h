// The reasons for which this node may have less than its group, or something else. A doubtful node
// frees nothing, gives nothing up, and moves no consumer past what another member may have.
#pragma once

#include <atomic>
#include <cstdint>

namespace tenon::broker {

enum class Doubt : std::uint8_t {
  kHead,     ///< Another member has old log that has not expired and that this node lacks.
  kTail,     ///< This master went on although a replica may have a longer log.
  kContent,  ///< The log's bytes or the queues differ from the majority's.
  kClock,    ///< The clock differs from the group's.
  kTables    ///< A table is a fallback, or is older than another member's.
};

/// Thread: any.
class Doubts {
 public:
  void set(Doubt doubt, bool on) noexcept {
    if (on) {
      bits_.fetch_or(bit_of(doubt));
    } else {
      bits_.fetch_and(~bit_of(doubt));
    }
  }
  bool has(Doubt doubt) const noexcept { return (bits_.load() & bit_of(doubt)) != 0; }
  bool any() const noexcept { return bits_.load() != 0; }

  /// Says how far this clock is ahead of the group's (negative: behind). Call it before kClock is set.
  void set_clock_ahead_ms(std::int64_t ms) noexcept { clock_ahead_ms_.store(ms); }
  /// @return 0 unless kClock is set
  std::int64_t clock_ahead_ms() const noexcept {
    return has(Doubt::kClock) ? clock_ahead_ms_.load() : 0;
  }

 private:
  static constexpr std::uint32_t bit_of(Doubt doubt) noexcept {
    return 1U << static_cast<unsigned>(doubt);
  }

  std::atomic<std::uint32_t> bits_{0};
  std::atomic<std::int64_t> clock_ahead_ms_{0};
};

}  // namespace tenon::broker

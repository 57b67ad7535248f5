// Since when this master has known the entries of a delay level, by the monotonic clock. A message has
// waited at least that long, whatever a wrong clock has stamped on it.
#pragma once

#include <cstdint>
#include <deque>
#include <iterator>

namespace tenon::feature {

class Sightings {
 public:
  /// The entries below `end` exist now.
  void note(std::int64_t end, std::int64_t now_ms) {
    constexpr std::int64_t kGrainMs = 20;
    if (seen_.empty() || (end > seen_.back().end && now_ms > seen_.back().by_ms)) {
      // The grain grows with the list, so two hours take less than 4,000 items.
      seen_.push_back({end, now_ms + kGrainMs + std::ssize(seen_)});
    }
    seen_.back().end = end;
  }

  void forget_below(std::int64_t offset) {
    while (!seen_.empty() && seen_.front().end <= offset) {
      seen_.pop_front();
    }
  }

  /// How long the first entry that is not forgotten has waited at least.
  std::int64_t waited_ms(std::int64_t now_ms) const {
    return seen_.empty() ? 0 : now_ms - seen_.front().by_ms;
  }

 private:
  struct Seen {
    std::int64_t end = 0;
    std::int64_t by_ms = 0;
  };
  std::deque<Seen> seen_{};
};

}  // namespace tenon::feature

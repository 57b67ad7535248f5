// Visits the entries of a map in turn and in slices, so that no request waits for a whole pass.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>

namespace tenon::pop {

/// The keys of the map are numbers. Entries may come and go at any time, also during a visit.
class Patrol {
 public:
  /// Asks for visits to the next `count` entries, up to the end of a pass.
  void ask(std::size_t count) noexcept { asked_ = count; }
  /// Asks for a visit to each entry that exists now. Repeated calls starve no entry.
  void ask_all() noexcept {
    begun_ = begun_ && passes_ > 0;
    passes_ = begun_ ? 2 : 1;
  }
  bool pending() const noexcept { return asked_ > 0 || passes_ > 0; }

  /// Makes up to `slice` of the visits that were asked for.
  template <class Map, class Visit>
  void step(Map& map, std::size_t slice, const Visit& visit) {
    for (; slice > 0 && pending(); --slice) {
      if (!begun_) {
        last_ = map.empty() ? 0 : map.rbegin()->first;
      }
      const auto next = begun_ ? map.upper_bound(visited_) : map.begin();
      begun_ = next != map.end() && next->first <= last_;
      if (begun_) {
        visited_ = next->first;
        asked_ -= asked_ > 0 ? 1U : 0U;
        visit(next->second);
      } else {
        asked_ = 0;
        passes_ = std::max(passes_ - 1, 0);
      }
    }
  }

 private:
  std::size_t asked_ = 0;
  int passes_ = 0;
  bool begun_ = false;
  std::uint64_t visited_ = 0;
  std::uint64_t last_ = 0;  ///< the key at which this pass ends
};

}  // namespace tenon::pop

// The scrub meets the records of many queues in turn, and must not read a queue's file for each of them. So
// it reads a queue's next entries together, and keeps a hash of each.
#pragma once

#include "queue/consume_queue.h"

#include <array>
#include <cstdint>
#include <deque>

namespace tenon::store_file {

/// Thread: scrubber, with a QueueTable::Visit.
class EntriesAhead {
 public:
  /// Whether the queue has this entry. If not, the caller has to look at the queue itself.
  bool confirms(ConsumeQueue& queue, const PlacedUnit& wanted);
  /// Frees the memory. What is asked next is read again.
  void forget() { by_slot_.clear(); }

 private:
  static constexpr std::size_t kEntries = 29;
  struct Hashes {
    std::int64_t next_number = 0;  ///< of the entry behind them
    std::uint16_t used = 0;
    std::uint16_t count = 0;
    std::array<std::uint32_t, kEntries> of{};
  };
  static void read(ConsumeQueue& queue, std::int64_t number, Hashes& hashes);

  std::deque<Hashes> by_slot_{};
};

}  // namespace tenon::store_file

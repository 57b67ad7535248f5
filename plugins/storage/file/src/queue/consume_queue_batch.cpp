// Between queue offsets and numbers of units, which differ in batch queues (spec: store §5.5).
#include "queue/consume_queue.h"

#include <algorithm>

namespace tenon::store_file {

Result<std::int64_t> ConsumeQueue::number_of(std::int64_t offset) {
  if (type_ == QueueType::kSimple) {
    return offset;
  }
  // Each unit takes an offset at least, so a reader near the end looks only there. The newest unit may
  // not count in max_offset() yet.
  std::int64_t high = end_unit();
  std::int64_t low =
      std::max(first_stored_unit(), high - 1 - std::max<std::int64_t>(max_offset() - offset, 0));
  // Recovery and readers go through a queue in order.
  const std::int64_t last = last_found_.load(std::memory_order_relaxed);
  for (std::int64_t number = std::min(last + 1, high - 1); number >= std::max(last, low);
       --number) {
    TENON_TRY(const auto placed, unit_at(number));
    if (placed && placed->offset <= offset && offset < placed->end()) {
      low = high = number;
    }
  }
  while (low < high) {
    const std::int64_t middle = low + (high - low) / 2;
    TENON_TRY(const auto placed, unit_at(middle));
    if (!placed || placed->end() <= offset) {
      low = middle + 1;
    } else {
      high = middle;
    }
  }
  last_found_.store(low, std::memory_order_relaxed);
  return low;
}

/// Only the search would tell which pages it needs, so all that it may need count, if they are few.
bool ConsumeQueue::is_search_in_memory(std::int64_t offset) {
  constexpr std::uint64_t kLookedAtMax = 256 * kPageBytes;
  const std::int64_t high = end_unit();
  const std::uint64_t from = position_of(
      std::max(first_stored_unit(), high - 1 - std::max<std::int64_t>(max_offset() - offset, 0)));
  const std::uint64_t to = position_of(high);
  return from < to && to - from <= kLookedAtMax && files_.base_of(from) == files_.base_of(to - 1) &&
         files_.is_in_memory(from, to);
}

Result<std::int64_t> ConsumeQueue::offset_of(std::int64_t number) {
  if (type_ == QueueType::kSimple) {
    return number;
  }
  const std::int64_t max = max_offset();  // first: a unit that comes meanwhile lies behind it
  TENON_TRY(const auto placed, unit_at(number));
  return placed ? placed->offset : max;
}

Result<std::int64_t> ConsumeQueue::record_after(std::int64_t offset) {
  TENON_TRY(const std::int64_t number, number_of(offset));
  TENON_TRY(const auto own, unit_at(number));
  if (!own || own->offset > offset) {
    return offset + 1;  // its file has just expired
  }
  TENON_TRY(const auto after, unit_at(number + 1));
  return std::max(after ? after->offset : own->end(), offset + 1);
}

Result<std::size_t> ConsumeQueue::read_batches(std::int64_t offset, Unit* out, std::size_t n) {
  const std::int64_t max = max_offset();
  std::size_t got = 0;
  TENON_TRY(std::int64_t number, number_of(offset));
  while (got < n && offset < max) {
    TENON_TRY(const auto placed, unit_at(number++));
    if (!placed) {
      break;
    }
    if (offset < placed->offset) {
      // Trap: wiped units look like a hole, and mislead the search. The reader must not go on behind them.
      TENON_TRY(const auto before, unit_at(number - 2));
      const bool is_wiped = before && before->unit.is_end();
      if (is_wiped && got > 0) {
        break;
      }
      if (is_wiped) {
        return Error{Errc::kIo, "an entry of " + files_.folder() + " is damaged"};
      }
    }
    for (; got < n && offset < placed->end(); ++offset) {
      out[got++] = offset < placed->offset ? store_format::kFillerUnit : placed->unit;
    }
  }
  return got;
}

Result<> ConsumeQueue::put_batch(const PlacedUnit& placed) {
  const std::int64_t number = end_unit();
  std::uint8_t bytes[store_format::kBatchUnitBytes] = {};
  store_format::store_batch_unit(bytes, placed);
  if (!files_.try_append<sizeof bytes>(
          [&bytes](std::uint8_t* to) { std::ranges::copy(bytes, to); })) {
    TENON_TRY(files_.append(bytes));
  }
  note_added(placed);
  if (number == first_unit()) {
    batch_min_.store(placed.offset, std::memory_order_release);
    min_phys_.store(placed.unit.phys, std::memory_order_release);
  }
  max_.store(number + 1, std::memory_order_release);
  batch_max_.store(placed.end(), std::memory_order_release);
  return ok();
}

Result<> ConsumeQueue::repair_batch(std::int64_t number, const PlacedUnit& placed) {
  std::uint8_t bytes[store_format::kBatchUnitBytes] = {};
  store_format::store_batch_unit(bytes, placed);
  return files_.overwrite(position_of(number), bytes);
}

Result<> ConsumeQueue::settle_offsets(std::int64_t if_empty) {
  if (type_ == QueueType::kBatch) {
    TENON_TRY(const auto last, unit_at(end_unit() - 1));
    batch_max_.store(last ? last->end() : if_empty, std::memory_order_release);
    TENON_TRY(set_first_unit(first_unit()));
  }
  rebuild_counter();
  return ok();
}

Result<> ConsumeQueue::set_first_unit(std::int64_t number) {
  TENON_TRY(const std::int64_t offset, offset_of(number));
  min_.store(number, std::memory_order_release);
  batch_min_.store(offset, std::memory_order_release);
  return ok();
}

}  // namespace tenon::store_file

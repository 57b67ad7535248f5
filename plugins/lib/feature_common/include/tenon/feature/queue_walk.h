// Reads the records of a queue in order.
#pragma once

#include "tenon/feature/log.h"
#include "tenon/proto/message.h"

#include <algorithm>
#include <array>
#include <cstdint>
#include <optional>
#include <utility>

namespace tenon::feature {

/// The first entry of the queue whose record lies at `phys` or behind it; else the end of the queue.
inline std::pair<std::int64_t, std::uint64_t> first_entry_from(const Log& log,
                                                               tenon_queue queue,
                                                               std::uint64_t phys) {
  const tenon_queue_bounds bounds = log.bounds(queue);
  std::uint64_t found = log.log_bounds().frame_end;
  std::int64_t low = bounds.min_offset;
  std::int64_t high = bounds.max_offset;
  QueueSlice slice;
  while (low < high) {
    const std::int64_t middle = low + (high - low) / 2;
    if (!read_entries(log, queue, middle, slice)) {
      high = middle;
    } else if (slice.entries[0].phys < phys) {
      low = middle + 1;
    } else {
      found = slice.entries[0].phys;
      high = middle;
    }
  }
  return {low, found};
}

using Stored = std::optional<proto::MessageView>;  ///< none if it is damaged

/// Calls `visit(offset, record)` for whole slices up to `end`, as long as that returns true.
/// @return the offset at which reading has stopped
template <class Visit>
std::int64_t visit_records(
    const Log& log, tenon_queue queue, std::int64_t from, std::int64_t end, Visit visit) {
  QueueSlice slice;
  Records records(log);
  std::array<tenon_extent, QueueSlice::kMax> extents{};
  while (from < end && read_entries(log, queue, from, slice)) {
    for (std::size_t i = 0; i < slice.n; ++i) {
      extents[i] = {slice.entries[i].phys, slice.entries[i].bytes, 0};
    }
    // One damaged record fails the read of all, and must not hide the others.
    const bool whole = records.fetch({extents.data(), slice.n});
    for (std::size_t i = 0; i < slice.n; ++i) {
      const bool read = whole || records.fetch({&extents[i], 1});
      from = slice.first + static_cast<std::int64_t>(i);
      if (!visit(from, read ? records.record(whole ? i : 0) : Stored())) {
        return from;
      }
    }
    from = slice.first + static_cast<std::int64_t>(slice.n);
  }
  return std::max(from, slice.first);  // which lies behind a gap
}

}  // namespace tenon::feature

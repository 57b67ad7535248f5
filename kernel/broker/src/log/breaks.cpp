#include "log/breaks.h"

#include "tenon/host/storage_chain.h"

#include <algorithm>
#include <utility>

namespace tenon::broker {

Breaks::Breaks(const LogView& log,
               const Offsets& offsets,
               std::string_view topic,
               std::int32_t queue_id)
    : log_(log),
      offsets_(offsets),
      queue_(log.find_queue(topic, static_cast<std::uint32_t>(queue_id))) {
  const std::int64_t since = offsets.note(Note::kSince, {});
  if (since < 0) {
    return;  // the master keeps no notes
  }
  const auto logged = static_cast<std::int64_t>(log.deleted_at(topic));
  const std::int64_t deleted =
      logged > 0 ? logged : offsets.note(Note::kTopicDeleted, {.topic = topic});
  if (deleted > 0 && deleted >= since && log.bounds(queue_).min_offset <= 0) {
    deletion_ = deleted + 1;
    all_.push_back(deletion_);
  }
  for (const auto& [number, cut] : offsets.notes(Note::kCuts, {})) {
    const std::int64_t end = offsets.note(Note::kEnds, {owner_of_ends(queue_id), topic, number});
    const bool is_noted = cut > deleted && end >= log.bounds(queue_).min_offset;
    if (is_noted || (cut > deletion_ && std::cmp_greater_equal(cut, log.log_bounds().min_phys))) {
      all_.push_back(cut);
      cuts_[cut] = {number, is_noted ? end : -1};
    }
  }
  std::ranges::sort(all_);
}

Offsets::QueueOffsets Breaks::ends_to_note() const {
  Offsets::QueueOffsets ends;
  std::int64_t next_end = -1;
  for (auto it = cuts_.rbegin(); it != cuts_.rend(); ++it) {
    if (const std::int64_t end = end_at(it->first); std::exchange(next_end, end) != end) {
      ends[it->second.number] = end;
    }
  }
  return ends;
}

std::optional<std::int64_t> Breaks::unseen_below(std::int64_t offset, const Known& known) const {
  for (const std::int64_t at : all_) {
    if (at <= known.seen || (at != deletion_ && is_younger(known.group, at))) {
      continue;
    }
    const std::int64_t end = at == deletion_ ? 0 : end_at(at);
    if (offset <= end) {
      break;
    }
    const bool served_across =
        at != deletion_ && at >= known.run_cuts && known.run_from >= 0 && known.run_from <= end;
    if (known.committed <= end && !served_across) {
      return end;
    }
  }
  return std::nullopt;
}

bool Breaks::is_younger(std::string_view group, std::int64_t cut) const {
  if (group.empty()) {
    return false;
  }
  const bool is_listed = offsets_.note(Note::kListed, {.queue_id = cuts_.at(cut).number}) == cut;
  const std::int64_t first = offsets_.note(Note::kOlder, {group});
  return (is_listed && (first < 0 || first > cut)) || cut <= offsets_.note(Note::kYounger, {group});
}

std::int64_t Breaks::end_at(std::int64_t cut) const {
  if (const std::int64_t noted = cuts_.at(cut).end; noted >= 0) {
    return noted;
  }
  const tenon_queue_bounds bounds = log_.bounds(queue_);
  const std::uint64_t log_end = log_.log_bounds().end;
  const auto is_before = [&](std::int64_t offset) {
    // An entry that must be loaded, or has just expired, is older than any cut that the log holds.
    host::ReadScope no_waiting(host::ReadScope::Parks::kEverybody);
    record::QueueSlice slice;
    if (!record::read_entries(log_, queue_, offset, slice)) {
      return no_waiting.load != nullptr || offset < log_.bounds(queue_).min_offset;
    }
    return std::cmp_less(slice.entries[0].phys, cut) || slice.entries[0].phys >= log_end;
  };
  // The search starts at the queue's end, where the index is in memory.
  std::int64_t low = bounds.min_offset;
  std::int64_t high = bounds.max_offset;
  for (std::int64_t step = 1; low < high; step = std::min(2 * step, high - low)) {
    const std::int64_t probe = std::max(high - step, low + (high - low) / 2);
    if (is_before(probe)) {
      low = probe + 1;
    } else {
      high = probe;
    }
  }
  return low;
}

}  // namespace tenon::broker

#include "timer_queue.h"

#include "tenon/base/log.h"
#include "tenon/proto/topics.h"

#include <algorithm>

namespace tenon::feature {
namespace {

constexpr std::size_t kPageBytes = 4096;
constexpr std::size_t kFetchedBytesMax = std::size_t{32} << 20;
/// Offsets that are at most this far apart share one read of the consume queue.
constexpr std::int64_t kNearEntries = 256;

/// Brings a record into memory before the append lock is held.
void touch(std::span<const std::byte> bytes) {
  for (std::size_t at = 0; at < bytes.size(); at += kPageBytes) {
    static_cast<void>(*static_cast<const volatile std::byte*>(&bytes[at]));
  }
}

void release(tenon_hold& hold) {
  if (hold.release != nullptr) {
    hold.release(hold.owner, hold.id);
  }
}

void decode_and_visit(const tenon_view* views,
                      std::span<const std::int64_t> offsets,
                      const TimerQueue::Visitor& visitor) {
  std::array<proto::MessageView, TimerQueue::kBatch> messages{};
  std::array<TimerQueue::Item, TimerQueue::kBatch> items{};
  for (std::size_t i = 0; i < offsets.size(); ++i) {
    const tenon_view& view = views[i];
    items[i] = {offsets[i], view.phys, nullptr, (view.flags & TENON_DAMAGED) != 0};
    if (view.ptr == nullptr) {
      continue;
    }
    const std::span bytes(reinterpret_cast<const std::byte*>(view.ptr), std::size_t{view.len});
    touch(bytes);
    if (const auto decoded = proto::decode_message(bytes, messages[i]); decoded.has_value()) {
      items[i].message = &messages[i];
    } else {
      log_error("broker",
                "timer message unreadable offset={} phys={} reason=\"{}\"",
                offsets[i],
                view.phys,
                decoded.error().detail);
    }
  }
  visitor({items.data(), offsets.size()});
}

/// Only a status that speaks of the record itself gives a message up; a failing storage does not.
bool may_read_later(tenon_status status) noexcept {
  const bool absent = status <= TENON_NOT_FOUND && status >= TENON_GAP;
  return status < 0 && !absent && status != TENON_INVALID && status != TENON_CORRUPT &&
         status != TENON_STALE;
}

}  // namespace

tenon_queue TimerQueue::handle() {
  if (queue_ == 0) {
    // Without creating it: a store that never had a timer message stays as it is.
    queue_ = log_.find_queue(proto::kTimerTopic, 0);
  }
  return queue_;
}

std::int64_t TimerQueue::read(std::int64_t from, const Visitor& visitor) {
  if (handle() == 0) {
    return from;
  }
  std::array<tenon_index_entry, kBatch> entries{};
  std::size_t n = 0;
  std::int64_t next = from;
  tenon_hold hold{};
  const tenon_status status =
      log_.index_read(handle(), from, entries.data(), entries.size(), &n, &next, &hold);
  release(hold);
  if (status == static_cast<tenon_status>(Errc::kGap) && next > from) {
    return next;
  }
  if (status < 0 || n == 0) {
    return from;
  }
  std::array<std::int64_t, kBatch> offsets{};
  for (std::size_t i = 0; i < n; ++i) {
    offsets[i] = from + static_cast<std::int64_t>(i);
  }
  const bool read = visit({entries.data(), n}, {offsets.data(), n}, visitor);
  return read ? from + static_cast<std::int64_t>(n) : from;
}

bool TimerQueue::look_up(std::span<const std::int64_t> offsets, const Visitor& visitor) {
  std::array<tenon_index_entry, kBatch> entries{};
  return find_entries(offsets, entries.data()) &&
         visit({entries.data(), offsets.size()}, offsets, visitor);
}

/// An entry that is gone is left empty.
bool TimerQueue::find_entries(std::span<const std::int64_t> offsets, tenon_index_entry* entries) {
  std::array<tenon_index_entry, kNearEntries> near;
  bool singly = false;
  for (std::size_t i = 0; i < offsets.size();) {
    const std::int64_t first = offsets[i];
    const auto place = [&](std::size_t k) { return static_cast<std::size_t>(offsets[k] - first); };
    std::size_t last = i;
    while (!singly && last + 1 < offsets.size() && offsets[last + 1] > offsets[last] &&
           offsets[last + 1] < first + kNearEntries) {
      ++last;
    }
    std::size_t n = 0;
    std::int64_t next = 0;
    tenon_hold hold{};
    const tenon_status status =
        log_.index_read(handle(), first, near.data(), place(last) + 1, &n, &next, &hold);
    release(hold);
    if (status >= 0 && n > 0) {
      for (; i <= last && place(i) < n; ++i) {
        entries[i] = near[place(i)];
      }
    } else if (last > i) {
      singly = true;  // the fault may be a neighbour's
    } else if (may_read_later(status)) {
      return false;
    } else {
      entries[i++] = {};
    }
  }
  return true;
}

bool TimerQueue::fetch(std::span<const tenon_index_entry> entries,
                       tenon_view* views,
                       tenon_hold& hold) {
  std::array<tenon_extent, kBatch> extents{};
  const std::size_t n = entries.size();
  for (std::size_t i = 0; i < n; ++i) {
    extents[i] = {entries[i].phys, entries[i].bytes, 0};
  }
  std::uint64_t next_file = 0;
  const tenon_status status = log_.fetch_each(extents.data(), n, 0, views, &next_file, &hold);
  for (std::size_t i = 0; i < n; ++i) {
    if (status < 0 || extents[i].bytes == 0) {
      views[i] = {};
    }
    views[i].phys = entries[i].phys;
  }
  return !may_read_later(status);
}

bool TimerQueue::visit(std::span<const tenon_index_entry> entries,
                       std::span<const std::int64_t> offsets,
                       const Visitor& visitor) {
  std::array<tenon_view, kBatch> views{};
  tenon_hold hold{};
  if (!fetch(entries, views.data(), hold)) {
    return false;
  }
  decode_and_visit(views.data(), offsets, visitor);
  release(hold);
  return true;
}

TimerQueue::Fetched::Fetched(TimerQueue& queue,
                             std::span<const std::int64_t> offsets,
                             const std::atomic<bool>& cancel)
    : queue_(queue),
      offsets_(offsets.begin(), offsets.end()) {
  std::ranges::sort(offsets_);
  views_.reserve(offsets_.size());
  holds_.reserve((offsets_.size() + kBatch - 1) / kBatch);
  std::size_t bytes = 0;
  for (std::size_t at = 0; at < offsets_.size() && !cancel.load(); at += kBatch) {
    const std::size_t n = std::min(kBatch, offsets_.size() - at);
    std::array<tenon_index_entry, kBatch> entries{};
    if (!queue.find_entries({&offsets_[at], n}, entries.data())) {
      return;
    }
    for (const tenon_index_entry& entry : entries) {
      bytes += entry.bytes;
    }
    // Large records gain nothing, and would keep the first delivery waiting.
    if (bytes / (at + n) * offsets_.size() > kFetchedBytesMax) {
      return;
    }
    views_.resize(at + n);
    if (tenon_hold hold{}; queue.fetch({entries.data(), n}, &views_[at], hold)) {
      holds_.push_back(hold);
    } else {
      return;
    }
  }
}

TimerQueue::Fetched::~Fetched() {
  std::ranges::for_each(holds_, release);
}

bool TimerQueue::Fetched::look_up(std::span<const std::int64_t> offsets,
                                  const Visitor& visitor) const {
  std::array<tenon_view, kBatch> views{};
  for (std::size_t i = 0; i < offsets.size(); ++i) {
    const auto at =
        static_cast<std::size_t>(std::ranges::lower_bound(offsets_, offsets[i]) - offsets_.begin());
    if (at >= views_.size() || offsets_[at] != offsets[i] || views_[at].ptr == nullptr) {
      return queue_.look_up(offsets, visitor);
    }
    views[i] = views_[at];
  }
  decode_and_visit(views.data(), offsets, visitor);
  return true;
}

}  // namespace tenon::feature

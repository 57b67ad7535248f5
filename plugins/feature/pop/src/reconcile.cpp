#include "reconcile.h"

#include "lite.h"

#include "tenon/base/escape.h"
#include "tenon/base/log.h"

#include <algorithm>
#include <vector>

namespace tenon::pop {
namespace {

/// Lite topics come and go, so their windows stay only until the table of offsets is written.
constexpr std::int64_t kLiteIdleMs = 30'000;
constexpr std::int64_t kCrowdedLiteIdleMs = 10'000;
constexpr std::size_t kCrowdedWindows = 25'000;

std::int64_t idle_limit_ms(const Core& core, const Window& window) {
  const bool crowded =
      core.ledger->windows_in_all() > std::min(kCrowdedWindows, core.options.windows_max / 4);
  return window.place().source.kind == Kind::kLite
             ? std::min(core.options.idle_ms, crowded ? kCrowdedLiteIdleMs : kLiteIdleMs)
             : core.options.idle_ms;
}

std::vector<Window*> all_windows(Core& core) {
  std::vector<Window*> all;
  for (auto& [id, window] : core.ledger->windows()) {
    all.push_back(&window);
  }
  return all;
}

/// The one whose deletion ends the window.
const std::string& topic_of(const Window& window) {
  return window.place().source.kind == Kind::kLite ? window.place().topic : window.stored_topic();
}

/// Its topic was deleted, or made anew.
bool is_orphan(Core& core, Window& window) {
  const Place& place = window.place();
  const auto queue_id = static_cast<std::uint32_t>(place.source.queue_id);
  const tenon_queue known = window.queue;
  return core.catalog.topic(topic_of(window)) == nullptr ||
         (known != 0 && known != core.broker.log().find_queue(window.stored_topic(), queue_id)) ||
         window.next() > core.bounds(window).max_offset;
}

/// Whether the last message that it has passed was stored after the journal ended. Then a master
/// that records no deletions has made the topic anew.
bool is_newer_than_journal(const Core& core, const Window& window, std::uint64_t journal_phys) {
  feature::QueueSlice slice;
  QueueRead last = Core::read_of(window, window.next() - 1);
  last.flags = TENON_PULL_PARKS;  // a promotion does not wait for an archive
  return window.next() > 0 &&
         read_queue(core.broker, last, [](const Stored&) {}).status != TENON_NOT_READY &&
         feature::read_entries(core.broker.log(), window.queue, window.next() - 1, slice) &&
         slice.first < window.next() && slice.entries[0].phys > journal_phys;
}

}  // namespace

bool TableChange::concerns(const Window& window) const {
  if (kind == TENON_CHANGE_GROUP_DELETED) {
    return window.place().group == place.group;
  }
  if (kind == TENON_CHANGE_TOPIC_DELETED) {
    return window.stored_topic() == place.topic ||
           (window.place().source.kind == Kind::kLite && window.place().topic == place.topic);
  }
  return window.place() == place;
}

void reconcile(Core& core, std::uint64_t journal_phys) {
  for (Window* window : all_windows(core)) {
    window->used_ms = core.now_ms;
    const std::int64_t committed = core.committed(window->place());
    if (window->replayed_from < core.broker.log().deleted_at(topic_of(*window)) ||
        is_orphan(core, *window) ||
        (committed != window->oldest() && is_newer_than_journal(core, *window, journal_phys))) {
      core.ledger->retire(*window);
    } else if (committed > window->highest()) {
      core.open(window->place(), std::min(committed, core.bounds(*window).max_offset));
    }
  }
}

void sweep(Core& core, Window& window) {
  if (is_orphan(core, window)) {
    core.wake(window.place());
    core.ledger->retire(window);
    return;
  }
  expire_lite(core, window);
  const std::int64_t idle_ms = core.now_ms - window.used_ms;
  if (const std::int64_t committed = core.committed(window.place());
      committed != window.committed) {
    // A pull consumer begins at the oldest unsettled message, so its commits leave out none.
    if (committed >= 0 && idle_ms >= core.options.lease_ms) {
      log_info("broker",
               "a group has changed from POP to pulls group={} topic={} queue={}",
               quote_text(window.place().group),
               quote_if_needed(window.stored_topic()),
               window.place().source.queue_id);
      core.wake(window.place());
      core.ledger->retire(window);
      return;
    }
    core.note_overwrite(window, committed);
    window.committed = -1;
  }
  if (core.expire(window, core.bounds(window).min_offset)) {
    core.wake(window.place());
  }
  core.commit(window);
  if (window.unsettled().empty() && window.unwanted().empty() &&
      idle_ms >= idle_limit_ms(core, window)) {
    core.ledger->retire(window);
  }
}

Window* current_window(Core& core, const Place& place, bool first) {
  Window* const window = core.ledger->find(place);
  if (first && window != nullptr && place.source.kind != Kind::kLite &&
      core.now_ms - window->used_ms >= core.options.lease_ms && core.broker.log().writable()) {
    sweep(core, *window);
    return core.ledger->find(place);
  }
  return window;
}

bool apply_change(Core& core, const TableChange& change) {
  if (change.kind == TENON_CHANGE_OFFSET) {
    Window* const window = core.ledger->find(change.place);
    if (window != nullptr) {
      core.open(change.place, std::min(change.offset, core.bounds(*window).max_offset));
    }
    core.wake(change.place);
    return window != nullptr;
  }
  bool any = false;
  for (Window* window : all_windows(core)) {
    if (change.concerns(*window)) {
      core.wake(window->place());
      core.ledger->retire(*window);
      any = true;
    }
  }
  return any;
}

}  // namespace tenon::pop

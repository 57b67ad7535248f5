// Deleting light queues by the thousand. What is kept of their deletions follows the number of those
// that are alive.
#include "store.h"

#include "tenon/store/light_queues.h"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <iterator>
#include <set>

namespace tenon::store_file {

namespace {

constexpr std::size_t kUnfoldedDeletions = 1024;

}  // namespace

/// Makes these queues agree with their origins. Dispatch role.
void Store::drop_light_queues(const std::vector<ConsumeQueue*>& queues) {
  std::set<std::filesystem::path> parents;
  for (ConsumeQueue* queue : queues) {
    const auto origin = origins_.find(queue->topic(), queue->id());
    if (!origin) {
      continue;
    }
    if (queue->max_phys() > origin->phys || origin->offset != 0) {
      // A minimum that stays too low is mended by the next start.
      static_cast<void>(apply_origin(*queue, phase_.load() != Phase::kIdle).has_value());
      continue;
    }
    if (queues_.of_topic(queue->topic()).size() > 1) {  // a topic that is named like an LMQ
      drop_queue(*queue);
      continue;
    }
    const std::scoped_lock lock(trim_mutex_);
    trash_.link_files_of(queue->files().folder());
    queues_.drop(*queue);
    queue->begin_anew(0);
    for (const std::filesystem::path folder :
         {queue->files().folder(), ext_folder(options_.root, queue->topic(), 0)}) {
      if (trash_.take(folder.parent_path())) {
        parents.insert(folder.parent_path().parent_path());
      }
    }
  }
  // Before a name returns: an old file that a power cut brings back would pass for one of the new queue.
  for (const std::filesystem::path& parent : parents) {
    if (const auto synced = sync_directory(parent); !synced) {
      host_.log(LogLevel::kWarn,
                "deleted LMQs may have to be removed again at the next start: {}",
                synced.error().detail);
    }
  }
  trash_.release();
}

/// Every record below the dispatched position has made its queue, so an LMQ that has none is dead up to
/// there. With origins_mutex_, which keeps the queues and their names alive.
void Store::fold_light_deletions() {
  const std::uint64_t dispatched = dispatched_.load();
  if (queues_are_short_.load() ||
      origins_.unfolded() < queues_.light_count() / 4 + kUnfoldedDeletions) {
    return;
  }
  std::vector<std::string_view> alive;
  for (const ConsumeQueue* queue : queues_.lights_from({}, kQueuesMax)) {
    alive.emplace_back(queue->topic());
  }
  origins_.delete_other_lmqs(dispatched, alive);
  commit_origins();
}

tenon_status Store::drop_lmqs(tenon_lmq_deletion* lmqs, std::size_t n, tenon_error* err) {
  if (phase_.load() == Phase::kIdle) {
    return plugin::fail(err, TENON_CLOSED, "the store is closed");
  }
  const std::span all(lmqs, n);
  const std::scoped_lock lock(origins_mutex_);
  for (const tenon_lmq_deletion& lmq : all) {
    const std::string_view name = plugin::text(lmq.name);
    if (name != store_format::kOtherLmqs &&
        (!store::is_light(name) || !store::is_readable_topic(name))) {
      return plugin::fail(err, TENON_INVALID, fmt::format("{:.255} is no name of an LMQ", name));
    }
    if (const std::uint64_t end = log_.end(); lmq.phys > end) {
      return plugin::fail(
          err,
          TENON_CONFLICT,
          fmt::format("{} cannot be deleted at {}: the log ends at {}", name, lmq.phys, end));
    }
  }
  std::vector<std::string_view> named;
  std::set<std::string_view> fresh;
  std::optional<std::uint64_t> others_at;
  for (tenon_lmq_deletion& lmq : all) {
    const std::string_view name = plugin::text(lmq.name);
    const bool known = origins_.find(name, kWholeTopic).value_or(QueueOrigin{}).phys >= lmq.phys;
    lmq.status = known ? TENON_UNCHANGED : TENON_OK;
    if (name == store_format::kOtherLmqs) {
      others_at = lmq.phys;
      continue;
    }
    named.push_back(name);
    if (!known) {
      origins_.add(name, kWholeTopic, {lmq.phys, 0});
    }
    if (!known || !replica_.load()) {  // an empty queue can be opened while the log stands still
      fresh.insert(name);
    }
  }
  if (others_at) {
    origins_.delete_other_lmqs(*others_at, named);
  }
  // Also if this fails the queues go: that makes room on a full disk, and the flusher tries again.
  const auto committed = origins_.commit();
  {
    const DispatchRole role(*this);
    std::vector<ConsumeQueue*> queues;
    for (const std::string_view name : fresh) {
      std::ranges::copy(queues_.of_topic(name), std::back_inserter(queues));
    }
    drop_light_queues(others_at ? queues_.lights_from({}, kQueuesMax) : queues);
    follower_waker_.wake();
    queues_.reclaim();
  }
  fold_light_deletions();
  trash_.throttle();
  return committed ? TENON_OK : store::report(err, committed.error());
}

tenon_status Store::list_lmqs(tenon_str from, std::size_t cap, const tenon_queue_sink* out) {
  const QueueTable::Visit visit(queues_);
  for (const ConsumeQueue* queue : queues_.lights_from(plugin::text(from), cap)) {
    out->put(out->ctx, plugin::str(queue->topic()), 0, static_cast<std::int64_t>(queue->handle()));
  }
  return TENON_OK;
}

}  // namespace tenon::store_file

// Deleting LMQs by the thousand. What is kept of their deletions follows the number of those
// that are alive.
#include "store.h"

#include "tenon/store/light_queues.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <set>

namespace tenon::store_file {

namespace {

constexpr std::size_t kUnfoldedDeletions = 1024;

}  // namespace

/// Every record below the dispatched position has made its queue, so an LMQ that has none is dead up to
/// there. With origins_mutex_, which keeps the queues and their names alive.
void Store::fold_light_deletions() {
  const std::uint64_t dispatched = dispatcher_.dispatched();
  if (manifest_.queues_are_short() ||
      origins_.unfolded() < queues_.light_count() / 4 + kUnfoldedDeletions) {
    return;
  }
  std::vector<std::string_view> alive;
  for (const ConsumeQueue* queue : queues_.lights_from({}, kQueuesMax)) {
    alive.emplace_back(queue->topic());
  }
  origins_.delete_other_lmqs(dispatched, alive);
  keeper_.commit_origins();
}

tenon_status Store::drop_lmqs(tenon_lmq_deletion* lmqs, std::size_t n, tenon_error* err) {
  if (!status_.is_open()) {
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
    if (!known ||
        !status_.is_replica()) {  // an empty queue can be opened while the log stands still
      fresh.insert(name);
    }
  }
  if (others_at) {
    origins_.delete_other_lmqs(*others_at, named);
  }
  // Also if this fails the queues go: that makes room on a full disk, and the flusher tries again.
  const auto committed = origins_.commit();
  {
    const DispatchRole::Holder role(dispatcher_.role());
    std::vector<ConsumeQueue*> queues;
    for (const std::string_view name : fresh) {
      std::ranges::copy(queues_.of_topic(name), std::back_inserter(queues));
    }
    keeper_.drop_lmqs(others_at ? queues_.lights_from({}, kQueuesMax) : queues);
    dispatcher_.wake();
    queues_.reclaim();
  }
  fold_light_deletions();
  keeper_.throttle();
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

// What the host says about where queues begin: topics that are deleted, and queues that are seeded.
#include "store.h"

#include "tenon/store/light_queues.h"

#include <fmt/format.h>

#include <algorithm>
#include <unordered_set>

namespace tenon::store_file {

tenon_status Store::drop_topic(tenon_str topic, std::uint64_t phys, tenon_error* err) {
  const std::string_view name = plugin::text(topic);
  if (!status_.is_open()) {
    return plugin::fail(err, TENON_CLOSED, "the store is closed");
  }
  if (!store::is_readable_topic(name)) {
    return plugin::fail(err, TENON_INVALID, "the topic is empty, too long or no file name");
  }
  const std::scoped_lock lock(origins_mutex_);
  if (const std::uint64_t end = log_.end(); phys > end) {
    return plugin::fail(
        err,
        TENON_CONFLICT,
        fmt::format("topic {} cannot be deleted at {}: the log ends at {}", name, phys, end));
  }
  if (const auto written = log_.write_up_to(log_.end()); !written) {  // the records are counted
    return store::report(err, written.error());
  }
  const auto recorded = origins_.find(name, kWholeTopic);
  const bool known = recorded && recorded->phys >= phys;
  if (!known) {
    origins_.add(name, kWholeTopic, {phys, 0});
  }
  // Also if this fails the queues go: that makes room on a full disk, and the flusher tries again.
  const auto committed = origins_.commit();
  if (!known || queues_.retired() > 0) {  // dispatch leaves what it has dropped to this call
    const DispatchRole::Holder role(dispatcher_.role());
    if (!known) {
      keeper_.drop_queues_of(name, phys);
      dispatcher_.count_undispatched(phys, name);
      dispatcher_.wake();
    }
    queues_.reclaim();
  }
  if (!committed) {
    return store::report(err, committed.error());
  }
  return known ? TENON_UNCHANGED : TENON_OK;
}

tenon_status Store::drop_topics(const tenon_str* keep,
                                std::size_t n,
                                std::uint32_t* dropped,
                                tenon_error* err) {
  std::unordered_set<std::string_view> kept;
  for (std::size_t i = 0; i < n; ++i) {
    kept.insert(plugin::text(keep[i]));
  }
  *dropped = 0;
  const std::scoped_lock lock(origins_mutex_);
  const DispatchRole::Holder role(dispatcher_.role());
  const std::uint64_t phys = log_.end();
  store_format::TopicNames gone;
  queues_.for_each([&](const ConsumeQueue& queue) {
    // Trap: LMQs have no topic that somebody could name.
    if (!kept.contains(queue.topic()) && !store::is_light(queue.topic()) &&
        gone.insert(queue.topic()).second) {
      origins_.add(queue.topic(), kWholeTopic, {phys, 0});
    }
  });
  const auto committed = origins_.commit();
  for (const std::string& topic : gone) {
    *dropped += keeper_.drop_queues_of(topic, phys);
  }
  queues_.forget_batch_topics([&](const std::string& topic) { return !kept.contains(topic); });
  queues_.reclaim();
  return committed ? TENON_OK : store::report(err, committed.error());
}

tenon_status Store::deleted_at(tenon_str topic, std::uint64_t* phys) {
  *phys = origins_.find(plugin::text(topic), kWholeTopic).value_or(QueueOrigin{}).phys;
  return TENON_OK;
}

tenon_status Store::list_dropped(const tenon_queue_sink* out) {
  const std::uint64_t min = log_.min();
  origins_.read([&](const store_format::QueueOrigins& origins) {
    origins.for_each([&](std::string_view topic, std::uint32_t id, QueueOrigin origin) {
      if (id == kWholeTopic && (origin.phys > min || origins.is_exception(topic, min))) {
        out->put(out->ctx, plugin::str(topic), 0, static_cast<std::int64_t>(origin.phys));
      }
    });
  });
  return TENON_OK;
}

tenon_status Store::list_queues(std::uint64_t phys, const tenon_queue_sink* out) {
  const QueueTable::Visit visit(queues_);
  for (ConsumeQueue* queue : queues_.all()) {
    const auto number = queue->first_unit_from(phys);
    const auto offset = number ? queue->offset_of(number.value()) : number;
    if (!offset) {
      return unreadable(*queue, offset.error());
    }
    if (offset.value() > 0) {
      out->put(out->ctx, plugin::str(queue->topic()), queue->id(), offset.value());
    }
  }
  return TENON_OK;
}

tenon_status Store::seed_queue(tenon_str topic,
                               std::uint32_t queue_id,
                               std::int64_t next,
                               tenon_error* err) {
  const std::string_view name = plugin::text(topic);
  if (!status_.is_open()) {
    return plugin::fail(err, TENON_CLOSED, "the store is closed");
  }
  if (!store::is_readable_topic(name) || queue_id > 0x7fff'ffffu || next < 0 ||
      next > store_format::kQueueOffsetMax) {
    return plugin::fail(
        err,
        TENON_INVALID,
        fmt::format("no queue can be {:.255}/{} with offset {}", name, queue_id, next));
  }
  const std::scoped_lock lock(origins_mutex_);
  const DispatchRole::Holder role(dispatcher_.role());
  tenon_queue handle = 0;
  ConsumeQueue* queue = queues_.find_or_create(name, queue_id, handle);
  if (queue == nullptr) {
    return store::report(err, too_many_queues());
  }
  if (queue->min_offset() < queue->max_offset() || queue->max_offset() >= next) {
    return TENON_UNCHANGED;
  }
  origins_.add(name, queue_id, {std::max(dispatcher_.dispatched(), queue->max_phys()), next});
  if (!queue->files().empty()) {  // they are all that has kept its position so far
    if (const auto committed = origins_.commit(); !committed) {
      return store::report(err, committed.error());
    }
  }
  const auto restarted = keeper_.restart_queue(*queue, next);
  queue->set_next(std::max(queue->next(), next));
  return restarted ? TENON_OK : store::report(err, restarted.error());
}

}  // namespace tenon::store_file

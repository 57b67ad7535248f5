// Where queues begin: topics that are deleted, queues that are seeded or begin anew in the log.
#include "store.h"

#include "tenon/store/light_queues.h"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <unordered_set>

namespace tenon::store_file {

namespace {

/// Removes the folder of a topic if no queue is left in it, and brings what was removed to the disk.
/// Trap: an old file that a power cut brings back beside new ones makes a hole in its queue.
Result<> prune_topic_directory(const std::filesystem::path& folder) {
  std::error_code ec;
  const bool gone = std::filesystem::remove(folder, ec);
  auto synced = sync_directory(gone ? folder.parent_path() : folder);
  return !synced && synced.error().os_errno == ENOENT ? ok() : synced;
}

}  // namespace

/// The files go at once; what a reader still maps goes with its release. Dispatch role.
void Store::drop_queue(ConsumeQueue& queue) {
  const std::scoped_lock lock(trim_mutex_);
  queues_.drop(queue);
  queue.begin_anew(0);
  std::error_code ec;
  std::filesystem::remove_all(queue.files().folder(), ec);
  std::filesystem::remove_all(ext_folder(options_.root, queue.topic(), queue.id()), ec);
}

/// Empties a queue that stays in the table. Dispatch role.
Result<> Store::restart_queue(ConsumeQueue& queue, std::int64_t offset) {
  const std::scoped_lock lock(trim_mutex_);
  queue.begin_anew(offset);
  return queue.sync_erasure(false);
}

/// Makes a queue agree with its origin, if it has one. Dispatch role.
/// @param sound  its units can be searched: not before a recovery has mended them
Result<> Store::apply_origin(ConsumeQueue& queue, bool sound) {
  const auto origin = origins_.find(queue.topic(), queue.id());
  if (!origin) {
    return ok();
  }
  if (queue.max_phys() <= origin->phys) {
    return restart_queue(queue, origin->offset);
  }
  const std::scoped_lock lock(trim_mutex_);
  return sound ? queue.correct_min(origin->phys) : ok();
}

/// Removes the queues of a deleted topic that have nothing from there on. Dispatch role.
/// @return how many
std::uint32_t Store::drop_queues_of(std::string_view topic, std::uint64_t phys) {
  const std::vector<ConsumeQueue*> queues = queues_.of_topic(topic);
  const bool opened = phase_.load() != Phase::kIdle;
  std::uint32_t dropped = 0;
  for (ConsumeQueue* queue : queues) {
    const QueueOrigin origin = origins_.find(topic, queue->id()).value_or(QueueOrigin{phys, 0});
    if (queue->max_phys() <= phys && origin.offset == 0) {
      drop_queue(*queue);
      ++dropped;
    } else {
      // A minimum that stays too low is mended by the next start.
      static_cast<void>(apply_origin(*queue, opened).has_value());
    }
  }
  if (dropped > 0) {
    for (const std::filesystem::path folder :
         {queues.front()->files().folder(), ext_folder(options_.root, topic, 0)}) {
      if (const auto settled = prune_topic_directory(folder.parent_path()); !settled) {
        host_.log(
            LogLevel::kWarn,
            "the queues of a deleted topic may have to be removed again at the next start: {}",
            settled.error().detail);
      }
    }
  }
  if (dropped == queues.size() && (dropped > 0 || opened)) {
    queues_.forget_batch_topic(topic);
  }
  return dropped;
}

void Store::open_origins(store_format::OriginsFile file) {
  if (file.damaged_bytes > 0) {
    host_.log(LogLevel::kWarn,
              "bytes of {} are no sound entry and are left out, as is normal for its end after a "
              "power cut; elsewhere, messages of a deleted topic may come back file_offset={} "
              "bytes={} file_bytes={}",
              store_format::origins_path(options_.root),
              file.damaged_at,
              file.damaged_bytes,
              file.bytes);
  }
  trash_.open(options_.root + "/trash");
  origins_.open(options_.root, std::move(file));
}

/// Recovery: a crash may have come between an entry of the file and what follows from it.
Result<> Store::apply_origins() {
  const store_format::QueueOrigins origins = origins_.snapshot();
  Result<> done = ok();
  origins.for_each([&](const std::string& topic, std::uint32_t id, QueueOrigin origin) {
    if (topic == store_format::kOtherLmqs) {
      drop_light_queues(queues_.lights_from({}, kQueuesMax));
    }
    if (!done || !store::is_readable_topic(topic)) {
      return;
    }
    tenon_queue handle = 0;
    if (id == kWholeTopic) {
      drop_queues_of(topic, origin.phys);
    } else if (ConsumeQueue* queue = queues_.find_or_create(topic, id, handle)) {
      done = apply_origin(*queue, false);
    } else {
      done = too_many_queues();
    }
  });
  return done;
}

tenon_status Store::drop_topic(tenon_str topic, std::uint64_t phys, tenon_error* err) {
  const std::string_view name = plugin::text(topic);
  if (phase_.load() == Phase::kIdle) {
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
  const auto recorded = origins_.find(name, kWholeTopic);
  const bool known = recorded && recorded->phys >= phys;
  if (!known) {
    origins_.add(name, kWholeTopic, {phys, 0});
  }
  // Also if this fails the queues go: that makes room on a full disk, and the flusher tries again.
  const auto committed = origins_.commit();
  if (!known || queues_.retired() > 0) {  // dispatch leaves what it has dropped to this call
    const DispatchRole role(*this);
    if (!known) {
      drop_queues_of(name, phys);
      count_undispatched(phys, name);
      follower_waker_.wake();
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
  const DispatchRole role(*this);
  const std::uint64_t phys = log_.end();
  store_format::TopicNames gone;
  queues_.for_each([&](const ConsumeQueue& queue) {
    // Trap: light queues have no topic that somebody could name (spec: store §11).
    if (!kept.contains(queue.topic()) && !store::is_light(queue.topic()) &&
        gone.insert(queue.topic()).second) {
      origins_.add(queue.topic(), kWholeTopic, {phys, 0});
    }
  });
  const auto committed = origins_.commit();
  for (const std::string& topic : gone) {
    *dropped += drop_queues_of(topic, phys);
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
    if (queues_.has_many_mappings()) {
      helper_waker_.wake();
    }
  }
  return TENON_OK;
}

tenon_status Store::seed_queue(tenon_str topic,
                               std::uint32_t queue_id,
                               std::int64_t next,
                               tenon_error* err) {
  const std::string_view name = plugin::text(topic);
  if (phase_.load() == Phase::kIdle) {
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
  const DispatchRole role(*this);
  tenon_queue handle = 0;
  ConsumeQueue* queue = queues_.find_or_create(name, queue_id, handle);
  if (queue == nullptr) {
    return store::report(err, too_many_queues());
  }
  if (queue->min_offset() < queue->max_offset() || queue->max_offset() >= next) {
    return TENON_UNCHANGED;
  }
  origins_.add(name, queue_id, {std::max(dispatched_.load(), queue->max_phys()), next});
  if (!queue->files().empty()) {  // they are all that has kept its position so far
    if (const auto committed = origins_.commit(); !committed) {
      return store::report(err, committed.error());
    }
  }
  const auto restarted = restart_queue(*queue, next);
  queue->set_next(std::max(queue->next(), next));
  return restarted ? TENON_OK : store::report(err, restarted.error());
}

}  // namespace tenon::store_file

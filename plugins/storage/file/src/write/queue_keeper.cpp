#include "write/queue_keeper.h"

#include "base/layout.h"

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <set>
#include <utility>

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

void QueueKeeper::drop_queue(ConsumeQueue& queue) {
  const std::scoped_lock lock(trim_mutex_);
  queues_.drop(queue);
  queue.begin_anew(0);
  std::error_code ec;
  std::filesystem::remove_all(queue.files().folder(), ec);
  std::filesystem::remove_all(ext_folder(options_.root, queue.topic(), queue.id()), ec);
}

/// Empties a queue that stays in the table.
Result<> QueueKeeper::restart_queue(ConsumeQueue& queue, std::int64_t offset) {
  const std::scoped_lock lock(trim_mutex_);
  queue.begin_anew(offset);
  return queue.sync_erasure(false);
}

/// Makes a queue agree with its origin, if it has one.
/// @param sound  its units can be searched: not before a recovery has mended them
Result<> QueueKeeper::apply_origin(ConsumeQueue& queue, bool sound) {
  const auto origin = origins_.find(queue.topic(), queue.id());
  if (!origin) {
    return ok();
  }
  if (queue.max_phys() <= origin->phys) {
    // Expiry and a cut can leave a queue with one empty file, whose name is newer than the origin.
    const bool has_gone_on = queue.max_phys() == 0 && !queue.files().empty() &&
                             origin->phys < log_.files().first_base() && origin->offset > 0 &&
                             origin->offset < queue.max_offset();
    return has_gone_on ? ok() : restart_queue(queue, origin->offset);
  }
  const std::scoped_lock lock(trim_mutex_);
  return sound ? queue.correct_min(origin->phys) : ok();
}

/// Removes the queues of a deleted topic that have nothing from there on.
/// @return how many
std::uint32_t QueueKeeper::drop_queues_of(std::string_view topic, std::uint64_t phys) {
  const std::vector<ConsumeQueue*> queues = queues_.of_topic(topic);
  const bool opened = status_.is_open();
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

void QueueKeeper::open_origins(store_format::OriginsFile file) {
  if (file.damaged_bytes > 0) {
    host_.log(LogLevel::kWarn,
              "bytes of {} are no valid entry and are left out, as is normal for its end after a "
              "power failure; elsewhere, messages of a deleted topic may come back file_offset={} "
              "bytes={} file_bytes={}",
              store_format::origins_path(options_.root),
              file.damaged_at,
              file.damaged_bytes,
              file.bytes);
  }
  trash_.open(options_.root + "/trash");
  origins_.open(options_.root, std::move(file));
}

/// Recovery after RocketMQ, which deletes a topic without a record: an expired queue ends with its files.
void QueueKeeper::forget_removed_queues(std::uint64_t log_min) {
  origins_.snapshot().for_each([&](const std::string& topic, std::uint32_t id, QueueOrigin origin) {
    if (tenon_queue handle = 0; origin.offset > 0 && origin.phys < log_min &&
                                store::is_readable_topic(topic) &&
                                queues_.find(topic, id, handle) == nullptr) {
      origins_.add(topic, id, {origin.phys, 0});
    }
  });
  origins_.remove_expired(log_min);
  commit_origins();
}

/// Recovery: a crash may have come between an entry of the file and what follows from it.
Result<> QueueKeeper::apply_origins() {
  const store_format::QueueOrigins origins = origins_.snapshot();
  Result<> done = ok();
  origins.for_each([&](const std::string& topic, std::uint32_t id, QueueOrigin origin) {
    assume_dispatch_role();
    if (topic == store_format::kOtherLmqs) {
      drop_lmqs(queues_.lights_from({}, kQueuesMax));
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

/// Makes these queues agree with their origins.
void QueueKeeper::drop_lmqs(const std::vector<ConsumeQueue*>& queues) {
  std::set<std::filesystem::path> parents;
  for (ConsumeQueue* queue : queues) {
    const auto origin = origins_.find(queue->topic(), queue->id());
    if (!origin) {
      continue;
    }
    if (queue->max_phys() > origin->phys || origin->offset != 0) {
      // A minimum that stays too low is mended by the next start.
      static_cast<void>(apply_origin(*queue, status_.is_open()).has_value());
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

bool QueueKeeper::commit_origins() {
  const auto committed = origins_.commit();
  if (!origins_error_.exchange(!committed) && !committed) {
    host_.log(LogLevel::kError,
              "deleted topics and seeded queues cannot be recorded, trying again: {}",
              committed.error().detail);
  }
  return committed.has_value();
}

/// Entries that were cut off must not come back beside the records that take their place.
Result<> QueueKeeper::sync_erasures() {
  const std::vector<ConsumeQueue*> queues = queues_.all();
  const bool written =
      std::cmp_greater_equal(std::ranges::count_if(queues, &ConsumeQueue::has_erasure),
                             kManyQueues) &&
      sync_file_system(options_.root + "/consumequeue") && io().syncfs_reports_errors;
  for (ConsumeQueue* queue : queues) {
    TENON_TRY(queue->sync_erasure(written && queue->type() == QueueType::kSimple));
  }
  return ok();
}

}  // namespace tenon::store_file

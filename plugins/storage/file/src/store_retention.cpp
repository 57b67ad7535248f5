// Deleting what has expired (spec: store §11), disk use, and the figures for operators.
#include "base/turn.h"
#include "store.h"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <cmath>
#include <cstring>
#include <optional>

#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

namespace tenon::store_file {

namespace {

constexpr std::uint64_t kHeldWarnNs = 120'000'000'000;  ///< (destroyMapedFileIntervalForcibly)
/// A file time before 2001, or more than a day beyond what retention can wait for, says nothing.
constexpr std::int64_t kFileTimeMinMs = 1'000'000'000'000;
constexpr std::int64_t kFileTimeAheadMs = 86'400'000;

struct Partition {
  std::uint32_t use = 0;    ///< in hundredths of a percent of `bytes`
  std::uint64_t bytes = 0;  ///< used, or usable by this user
};

/// Empty if the file system does not say.
std::optional<Partition> partition_of(const std::string& path) noexcept {
  struct statvfs fs{};
  if (io().statvfs(path.c_str(), &fs) != 0 || fs.f_blocks == 0) {
    return std::nullopt;
  }
  const auto used = static_cast<double>(fs.f_blocks - fs.f_bfree);
  const double whole = used + static_cast<double>(fs.f_bavail);
  return Partition{
      whole <= 0 ? 10'000 : static_cast<std::uint32_t>(std::ceil(used * 10'000 / whole)),
      static_cast<std::uint64_t>(whole) * fs.f_frsize};
}

std::optional<std::uint32_t> disk_use_of(const std::string& path) noexcept {
  const auto partition = partition_of(path);
  return partition ? std::optional(partition->use) : std::nullopt;
}

/// A folder of the log is made with its first file, mostly below the root.
std::optional<std::uint32_t> log_folder_use(const std::string& folder, const std::string& root) {
  return disk_use_of(::access(folder.c_str(), F_OK) == 0 ? folder : root);
}

/// How full the disks are that the store lies on.
struct DiskUse {
  std::uint32_t whole = 0;  ///< of the fuller one of root and log, as far as known
  std::uint64_t bytes = 0;  ///< the size of that one
  bool known = true;
  /// Folders that get no new file of the log above a limit: see full_folders().
  std::vector<std::uint32_t> folders{};

  /// Bit n: the n-th folder uses more than this percentage; 0: no limit.
  std::uint64_t full_folders(std::uint32_t percent) const noexcept {
    std::uint64_t full = 0;
    for (std::size_t i = 0; percent > 0 && i < folders.size(); ++i) {
      full |= std::uint64_t{folders[i] > percent * 100 ? 1u : 0u} << i;
    }
    return full;
  }
};

/// Of several folders of the log the emptiest counts: the others get no new files (spec: store §10.3).
/// A log folder is made with its first file.
DiskUse measure_disks(const Options& o) {
  DiskUse use;
  Partition log{10'000};
  for (const std::string& folder : o.log_folders.growing) {
    const auto found = ::access(folder.c_str(), F_OK) == 0 ? partition_of(folder) : Partition{};
    use.known = use.known && found;
    use.folders.push_back(found.value_or(Partition{}).use);
    log = std::ranges::min(found.value_or(Partition{}), log, {}, &Partition::use);
  }
  const auto root = partition_of(o.root);
  use.known = use.known && root;
  const Partition fuller = std::ranges::max(root.value_or(Partition{}), log, {}, &Partition::use);
  use.whole = fuller.use;
  use.bytes = fuller.bytes;
  return use;
}

std::int64_t file_time_ms(const timespec& time) noexcept {
  constexpr std::int64_t kSecondsMax = INT64_MAX / 2000;
  return std::clamp<std::int64_t>(time.tv_sec, 0, kSecondsMax) * 1000 + time.tv_nsec / 1'000'000;
}

}  // namespace

/// Both the file and its records must be old. But somebody who removed the name wants the space of the
/// file, whatever its age.
bool Store::has_expired(const MappedFile& segment, const tenon_retention& p) {
  const std::int64_t expiry_ms = p.now_ms - p.keep_ms;
  struct stat st{};
  if (::stat(segment.path().c_str(), &st) != 0) {
    return errno == ENOENT;
  }
  // A tool that copies a file can give it any modification time, but not any change time.
  const std::int64_t horizon_ms = host_.wall_ms() + p.keep_ms;
  const std::int64_t modified_ms = file_time_ms(st.st_mtim);
  const bool long_unchanged = file_time_ms(st.st_ctim) <= expiry_ms;
  if (modified_ms > horizon_ms + kFileTimeAheadMs ? !long_unchanged : modified_ms > expiry_ms) {
    return false;
  }
  const FilePin next = log_.files().pin(segment.end());
  const std::int64_t newest_ms =
      segment_age_.newest_ms(segment, next.get(), modified_ms, horizon_ms);
  return newest_ms <= expiry_ms &&
         (newest_ms > 0 || modified_ms >= kFileTimeMinMs || long_unchanged);
}

/// Stores what no recovery could take from a log that begins there, so that no offset is given twice.
bool Store::save_offsets(std::uint64_t log_min) {
  if (flusher_.flush_expiring_queues(log_min)) {
    return true;
  }
  record_expired_queues(log_min);  // A full disk may still take these few bytes.
  return false;
}

/// The end of a queue that has expired as a whole becomes its origin, which outlives a rebuild.
/// Trap: the origin hides the queue's records, also in a segment that outlasts its deletion.
void Store::record_expired_queues(std::uint64_t log_min) {
  const std::scoped_lock lock(origins_mutex_);
  const QueueTable::Visit visit(queues_);
  const auto lacks_origin = [&](const ConsumeQueue& queue) {
    const std::uint64_t end = queue.max_phys();
    return end > 0 && end <= log_min &&
           origins_.find(queue.topic(), queue.id()).value_or(QueueOrigin{}).phys < end - 1;
  };
  queues_.for_each([&](const ConsumeQueue& queue) {
    if (lacks_origin(queue)) {
      const DispatchRole::Holder role(dispatcher_.role());
      if (lacks_origin(queue)) {
        // With a position inside of its last record, the queue keeps the files that RocketMQ needs.
        origins_.add(queue.topic(), queue.id(), {queue.max_phys() - 1, queue.max_offset()});
      }
    }
  });
  keeper_.commit_origins();
}

/// Only the log knows whether wiped entries at the new minimum have expired. So the minimum stays
/// until the scrubber has rebuilt those that have not.
void Store::trim_queue(ConsumeQueue& queue) {
  const std::scoped_lock lock(keeper_.trim_mutex());
  std::uint64_t wiped_until = 0;
  // A minimum that stays too low costs a pull that finds nothing.
  if (queue.correct_min(log_.min(), &wiped_until) && wiped_until == 0) {
    queue.remove_expired(log_.min());
  } else if (wiped_until > 0 && wiped_.insert(queue.handle()).second) {
    for (auto at = log_.min(); at < std::min(wiped_until, log_.end()); at += log_.file_bytes()) {
      scrubber_.revisit(at);
    }
  }
}

/// The scrubber rebuilds no entry from a damaged record, and not every one of a batch queue. A start does that.
void Store::trim_wiped_queues() {
  if (wiped_.empty() || scrubber_.has_urgent_work() || !integrity_.damage().empty()) {
    return;
  }
  const QueueTable::Visit visit(queues_);
  const std::scoped_lock lock(keeper_.trim_mutex());
  std::erase_if(wiped_, [this](tenon_queue handle) {
    tenon_status status = TENON_OK;
    ConsumeQueue* queue = queues_.at(handle, status);
    return queue == nullptr ||
           (queue->type() == QueueType::kSimple && queue->correct_min(log_.min()).has_value());
  });
}

/// Deletes files from the oldest on that are old enough, or whatever their age if `force`.
void Store::delete_log_files(const tenon_retention& p, bool force, tenon_retention_result& result) {
  const std::uint64_t floor = floor_.load(std::memory_order_acquire);
  while (result.files < p.max_files && log_.files().count() > 1) {
    std::uint64_t base = 0;
    std::string path;
    bool early = false;
    {
      const FilePin first = log_.files().pin_first();
      if (!first || first->end() > floor || first->end() > log_.frame_end() ||
          first->end() > dispatcher_.dispatched()) {
        return;
      }
      base = first->base();
      path = first->path();
      // Below the minimum lies a file that nobody reads, and that an earlier round failed to delete.
      early = first->end() > log_.min() && !has_expired(*first.get(), p);
    }
    if (early && !force) {
      return;
    }
    // Trap: the minimum moves first, so that no new reader starts in a file that goes.
    log_.set_min(base + log_.file_bytes());
    if (early) {  // its messages are gone with that, whether or not the name goes in this round
      host_.log(LogLevel::kInfo,
                "log file deleted before its time, as the disk is short of room file={} "
                "forced=true disk_force_pct={}",
                path,
                p.disk_force_pct);
    }
    // Checksums that outlive their segment would say that it was lost. Room matters more than that.
    integrity_.sums().remove_below(log_.min());
    if (const auto synced = sync_directory(options_.root + "/checksums");
        !synced && synced.error().os_errno != ENOENT) {
      host_.log(LogLevel::kWarn, "deleted checksums may come back: {}", synced.error().detail);
    }
    // On a full disk the checksums have made room for this. If that is too little, the segment does.
    const bool has_offsets = save_offsets(log_.min());
    if (!log_.files().remove_first()) {
      host_.log(LogLevel::kWarn,
                "log file cannot be deleted, trying again: {}",
                os_error(path, errno).detail);
      return;
    }
    if (!has_offsets) {
      save_offsets(log_.min());
    }
    ++result.files;
    result.bytes += log_.file_bytes();
    if (!early) {
      host_.log(LogLevel::kInfo, "log file deleted file={} forced={}", path, force);
    }
  }
}

/// Disk use against the three levels of a policy; 0 = level is off. All comparisons are strict
/// (spec: store §10.3).
struct Store::Pressure {
  bool clean = false;  ///< expired files go at any hour
  bool force = false;  ///< the oldest go whatever their age
  bool full = false;   ///< the host rejects producers
};

Store::Pressure Store::pressure_of(const tenon_retention& p, std::uint32_t use) {
  const auto above = [use](std::uint32_t percent) { return percent > 0 && use > percent * 100; };
  Pressure pressure;
  pressure.full = above(p.disk_full_pct);
  // Without forced cleaning a full disk does not force either (cleanFileForciblyEnable).
  pressure.force = p.disk_force_pct > 0 && (above(p.disk_force_pct) || pressure.full);
  pressure.clean = above(p.disk_clean_pct) || pressure.force;
  return pressure;
}

/// A replica cannot tell its master's producers from the work on a backlog. So on a full disk its log
/// grows by half of the room that was left, and the other half is for the backlog after a failover.
void Store::set_disk_full(const tenon_retention& p, std::uint32_t use, std::uint64_t disk_bytes) {
  const bool full = pressure_of(p, use).full;
  const bool was_full = full_at_log_bytes_.has_value();
  if (full) {
    const std::uint64_t log_bytes = log_.end() - log_.min();
    const std::uint64_t room = disk_bytes / 10'000 * (10'000 - use);
    full_at_log_bytes_ = full_at_log_bytes_.value_or(log_bytes);
    appender_.set_copy_limit(log_.min() + (*full_at_log_bytes_ + log_bytes + room) / 2);
  } else {
    full_at_log_bytes_.reset();
    appender_.set_copy_limit(TENON_NO_LIMIT);
  }
  if (full == was_full) {
    return;
  }
  const double percent = use / 100.0;
  if (full) {
    host_.log(LogLevel::kError,
              "disk is full, producers are rejected root={} "
              "used_pct={:.2f} disk_full_pct={}",
              options_.root,
              percent,
              p.disk_full_pct);
  } else {
    host_.log(LogLevel::kInfo, "disk has room, messages are accepted used_pct={:.2f}", percent);
  }
}

tenon_status Store::retention(const tenon_retention* p,
                              tenon_retention_result* r,
                              tenon_error* err) {
  if (!is_active()) {
    return plugin::fail(err, TENON_CLOSED, "the store is closed");
  }
  const std::scoped_lock round(retention_mutex_);
  tenon_retention_result result{};
  DiskUse use = measure_disks(options_);
  const Pressure pressure = pressure_of(*p, use.whole);
  set_disk_full(*p, use.whole, use.bytes);
  if (use.whole < 10'000) {
    appender_.expect_room();  // the next append tells; few are tried while this is set
  }
  if (log_.spread() != nullptr) {
    log_.spread()->set_full(
        use.full_folders(p->disk_force_pct > 0 ? p->disk_force_pct : p->disk_full_pct));
  }
  // A disk that does not say how full it is may need room, but nothing goes before its time for that
  // (spec: store §10.3).
  const bool unsure = !use.known && p->disk_clean_pct > 0;
  if (pressure.clean || unsure ||
      (p->flags & (TENON_RETENTION_DELETE_HOUR | TENON_RETENTION_MANUAL)) != 0) {
    delete_log_files(*p, pressure.force, result);
  }
  if (result.files > 0) {
    const QueueTable::Visit visit(queues_);
    Turn turn;
    queues_.for_each([&](ConsumeQueue& queue) {
      turn.end_if_long();
      trim_queue(queue);
    });
    index_.remove_expired(log_.min());
    // Trap: a file of the log that a power cut brings back needs the deletions behind it.
    if (log_.sync_folders()) {
      origins_.remove_expired(log_.min());
      record_expired_queues(log_.files().first_base());
    }
    dispatcher_.publish(TENON_CHANGED_MIN_PHYS);
    use = measure_disks(options_);
    set_disk_full(*p, use.whole, use.bytes);
  }
  trim_wiped_queues();
  report_held(log_.files().reap());
  result.min_phys = log_.min();
  result.disk_pct_x100 = use.whole;
  result.disk_bytes = use.bytes;
  result.health = health();
  result.size = std::min<std::uint32_t>(r->size, sizeof result);
  std::memcpy(r, &result, result.size);
  return TENON_OK;
}

/// Says once when readers hold a deleted file for long: its space comes back only with the release.
void Store::report_held(std::size_t files) {
  const std::uint64_t now = host_.mono_ns();
  if (files == 0) {
    held_since_ns_ = 0;
  } else if (held_since_ns_ == 0) {
    held_since_ns_ = now;
  } else if (now - held_since_ns_ > kHeldWarnNs) {
    held_since_ns_ = now;
    host_.log(LogLevel::kWarn,
              "deleted log files are still read, and their space comes back only when the stalled "
              "consumer or replica is disconnected files={}",
              files);
  }
}

tenon_status Store::disk_use(tenon_disk_use* out) {
  const auto percent = [](std::optional<std::uint32_t> use) {
    return use ? static_cast<std::int32_t>((*use + 99) / 100) : -1;
  };
  std::optional<std::uint32_t> least = 10'000;
  for (const std::string& folder : options_.log_folders.growing) {
    least = std::min(least, log_folder_use(folder, options_.root));
  }
  out->log_pct = percent(least);
  out->queues_pct = percent(disk_use_of(queues_folder(options_.root, QueueType::kSimple)));
  out->index_pct = percent(disk_use_of(index_folder(options_.root)));
  return TENON_OK;
}

void Store::stats(const tenon_sink* out) {
  const std::uint64_t end = log_.end();
  const std::uint64_t dispatched = dispatcher_.dispatched();
  // -1: not known, as in Java's table.
  const auto ratio = [](std::optional<std::uint32_t> use) {
    return use ? fmt::format("{}", (*use + 99) / 100 / 100.0) : std::string("-1.0");
  };
  std::vector<std::pair<std::string, std::string>> rows = {
      {"commitLogMinOffset", fmt::format("{}", log_.min())},
      {"commitLogMaxOffset", fmt::format("{}", end)},
      {"dispatchBehindBytes", fmt::format("{}", end - std::min(dispatched, end))},
      {"consumeQueueDiskRatio", ratio(disk_use_of(options_.root))},
      {"pageCacheLockTimeMills", fmt::format("{}", appender_.busy_ms())},
      {"storeDurableOffset", fmt::format("{}", log_.durable())},
      {"storeIndexedOffset", fmt::format("{}", indexer_.indexed())},
      {"storeReservedAheadBytes", fmt::format("{}", std::max(log_.reserved(), end) - end)},
      {"storeDamagedRanges", fmt::format("{}", integrity_.damage().size())},
      {"storeDamagedQueue", scrubber_.suspects_queue_damage() ? "1" : "0"},
      {"storeMisplacedRecords", fmt::format("{}", dispatcher_.misplaced_records())},
      {"storeRepairedRanges", fmt::format("{}", integrity_.repairs())},
      {"storeRebuilds", fmt::format("{}", status_.rebuilds())},
      {"storeChecksumOffset", fmt::format("{}", integrity_.sealed())},
      {"storeUncheckedOffset",
       integrity_.unchecked_from() ? fmt::format("{}", *integrity_.unchecked_from()) : "-1"},
      {"storeScrubbedBytes", fmt::format("{}", scrubber_.scrubbed_bytes())},
      {"storeScrubs", fmt::format("{}", scrubber_.passes())},
      {"storeQueues", fmt::format("{}", queues_.size())},
      {"storeIndexFiles", fmt::format("{}", index_.count())},
      {"storeMappedBytes",
       fmt::format("{}",
                   log_.files().count() * log_.file_bytes() + queues_.mappings().bytes() +
                       index_.mapped_bytes())},
      {"storeAppendedRecords", fmt::format("{}", appender_.appended_records())},
  };
  if (const std::uint64_t from = dispatcher_.deletions_told_from(); from != TENON_NO_LIMIT) {
    rows.emplace_back("storeDeletionsToldFrom", fmt::format("{}", from));
  }
  // As Java's table has it: each folder, and the emptiest.
  std::optional<std::uint32_t> least = 10'000;
  for (const std::string& folder : options_.log_folders.growing) {
    const auto use = log_folder_use(folder, options_.root);
    least = std::min(least, use);
    rows.emplace_back("commitLogDiskRatio_" + folder, ratio(use));
  }
  rows.emplace_back("commitLogDiskRatio", ratio(least));
  for (const auto& [key, value] : rows) {
    const tenon_kv kv{plugin::str(key), plugin::str(value)};
    out->put(out->ctx, &kv, 1);
  }
}

}  // namespace tenon::store_file

// What replication needs: raw bytes in, cuts, a fresh start, counters.
#include "store.h"

#include "tenon/store/light_queues.h"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <thread>
#include <utility>

namespace tenon::store_file {

namespace {
constexpr auto kHoldsDeadline = std::chrono::seconds(30);
}

tenon_status Store::append_raw(std::uint64_t phys,
                               const tenon_bytes* pieces,
                               std::size_t n,
                               tenon_error* err) {
  const tenon_status failed = failed_.load(std::memory_order_acquire);
  if (!is_active() || failed != TENON_OK) {
    return plugin::fail(err, failed != TENON_OK ? failed : TENON_CLOSED, "the store is closed");
  }
  if (phys != log_.end()) {
    return plugin::fail(
        err,
        TENON_CONFLICT,
        fmt::format(
            "bytes of position {} do not continue the log, which ends at {}", phys, log_.end()));
  }
  // Who sets a visible limit has promised the bytes to others already, and looks at the health before.
  if (disk_full_.load(std::memory_order_relaxed) && visible_limit_.load() == TENON_NO_LIMIT) {
    return plugin::fail(err, TENON_FULL, "the disk is fuller than retention allows; make room");
  }
  raw_end_.store(TENON_NO_LIMIT);  // the follower may see the bytes before this call goes on
  const auto copied = log_.append_raw({pieces, n});
  raw_end_.store(log_.end());
  append_full_.store(!copied && copied.error().code == Errc::kFull, std::memory_order_relaxed);
  if (!copied) {
    return append_failed(copied.error(), err);
  }
  last_append_ms_.store(host_.wall_ms(), std::memory_order_relaxed);
  if (pump() == Pumped::kRoleTaken) {
    follower_waker_.wake();
  }
  if (shows_only_synced()) {
    request_flush(log_.end());
  }
  wake_helper_if_due();
  publish(TENON_CHANGED_END);
  return TENON_OK;
}

bool Store::is_frame_boundary(std::uint64_t phys) {
  if (phys == log_.frame_end() || phys % log_.file_bytes() == 0) {
    return true;
  }
  const FilePin file = log_.files().pin(phys);
  if (!file || phys > log_.frame_end()) {
    return false;
  }
  // From the nearest boundary that is known: a cut is mostly behind what is dispatched.
  const std::uint64_t dispatched = dispatched_.load(std::memory_order_acquire);
  std::uint64_t pos = dispatched <= phys ? std::max(dispatched, file->base()) : file->base();
  while (pos < phys) {
    const store::FrameHead head =
        store::peek_frame({file->at(pos), static_cast<std::size_t>(file->end() - pos)});
    if (head.kind == store::FrameKind::kBlank) {
      return false;
    }
    pos = sound_record({file->at(pos), static_cast<std::size_t>(file->end() - pos)}, pos, false)
              ? pos + head.bytes
              : SegmentReader(*file.get(), SegmentReader::From::kCache)
                    .next_frame(pos, std::min(file->end(), log_.frame_end()));
  }
  return pos == phys;
}

/// Waits for those who read the files. kBusy: nothing was removed.
Result<> Store::remove_log_from(std::uint64_t phys) {
  const auto give_up = std::chrono::steady_clock::now() + kHoldsDeadline;
  while (!log_.files().remove_from(phys)) {
    if (!is_active() || std::chrono::steady_clock::now() > give_up) {
      return Error{Errc::kBusy, fmt::format("readers hold files of the log from {} on", phys)};
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }
  return ok();
}

Result<> Store::cut_to(std::uint64_t phys, bool durably) {
  if (phys < std::max(dispatched_.load(), opened_manifest_position_)) {
    TENON_TRY(withdraw_manifest());
  }
  TENON_TRY(const Lives revived, lives_cut_at(phys));
  if (!revived.empty()) {
    TENON_TRY(withdraw_manifest());
    for (const auto& [topic, begins] : revived) {
      origins_.replace(topic, begins);
    }
    TENON_TRY(origins_.commit());
  }
  TENON_TRY(integrity_.cut(phys));
  // Later files first: nothing behind the cut may survive a crash in between.
  TENON_TRY(remove_log_from(std::max(phys, log_.files().first_base() + 1)));
  if (MappedFile* file = log_.files().find(phys)) {
    // Zero what was written: stale frames must not come back (spec: store §13.3, replication 5.7.6).
    TENON_TRY(erase_range(file->fd(), file->data(), phys - file->base(), file->bytes()));
    if (durably) {
      if (io().fdatasync(file->fd()) != 0) {
        return os_error("sync " + file->path(), errno);
      }
    }
  }
  TENON_TRY(durably ? log_.files().sync_removals() : ok());
  TENON_TRY(origins_.follow_end(phys));
  for (ConsumeQueue* queue : queues_.all()) {
    if (queue->max_phys() == 0 || queue->max_phys() > phys) {
      {
        const std::scoped_lock lock(trim_mutex_);
        TENON_TRY(queue->truncate(phys));
      }
      TENON_TRY(apply_origin(*queue, true));
      limit_mappings();
    }
  }
  TENON_TRY(rebuild_topics(revived, std::min(phys, dispatched_.load())));
  TENON_TRY(durably ? sync_erasures() : ok());
  TENON_TRY(cut_index(phys, durably));
  log_.set_durable(std::min(log_.durable(), phys));
  synced_ = log_.durable();
  forget_deletions_told(phys);
  log_.set_end(phys);
  dispatched_.store(std::min(dispatched_.load(), phys), std::memory_order_release);
  key_handover_.clear();
  copied_keys_.clear();
  indexed_.store(std::min(indexed_.load(), phys), std::memory_order_release);
  wanted_.store(std::min(wanted_.load(), phys), std::memory_order_release);
  raw_end_.store(std::min(raw_end_.load(), phys));
  if (std::exchange(stuck_at_, TENON_NO_LIMIT) != TENON_NO_LIMIT) {
    queue_error_.store(false);
  }
  rebuild_counters_now();
  return ok();
}

/// After a crash the checkpoint vouches for full files. It takes its word back before one of them is
/// touched: a file that was cut half would be believed otherwise.
Result<> Store::cut_index(std::uint64_t phys, bool durably) {
  if (index_.count() == 0 || index_.last_phys() < phys) {
    return ok();
  }
  {
    const std::scoped_lock lock(checkpoint_mutex_);
    if (checkpoint_.index_done == 0 || checkpoint_.index_done >= phys) {
      checkpoint_.index_done = phys == 0 ? 1 : phys - 1;
    }
  }
  save_marks();
  if (index_.cut(phys) && durably) {
    TENON_TRY(index_.sync());
  }
  return ok();
}

/// From the queues, and from the records that are in none yet. Dispatch role.
void Store::rebuild_counters_now() {
  queues_.for_each([](ConsumeQueue& queue) { queue.rebuild_counter(); });
  count_undispatched(0, {});
}

/// Makes the counters follow the records from there on that are not dispatched. Dispatch role.
/// @param only_topic  empty: all
void Store::count_undispatched(std::uint64_t from, std::string_view only_topic) {
  std::uint64_t pos = std::max(dispatched_.load(std::memory_order_relaxed), log_.min());
  const std::uint64_t end = log_.frame_end();
  const auto queue_of_record = [&](std::string_view topic, std::uint32_t id) -> ConsumeQueue* {
    if ((!only_topic.empty() && topic != only_topic) || origins_.hides(topic, id, pos)) {
      return nullptr;
    }
    tenon_queue handle = 0;
    ConsumeQueue* queue = queues_.find_or_create(topic, id, handle);
    return queue != nullptr && pos >= queue->max_phys() ? queue : nullptr;
  };
  while (pos < end && from < end) {
    MappedFile* file = log_.files().find(pos);
    if (file == nullptr) {
      return;
    }
    const std::span<const std::uint8_t> rest{file->at(pos),
                                             static_cast<std::size_t>(file->end() - pos)};
    const store::FrameHead head = store::peek_frame(rest);
    if (head.kind != store::FrameKind::kRecord) {
      pos = file->end();  // filler, or what dispatch will skip too
      continue;
    }
    const auto m = store::parse_record(rest.first(head.bytes), false);
    if (m && store::has_queue_entry(m.value().sys_flag) && m.value().queue_id >= 0 &&
        m.value().queue_offset >= 0 && m.value().queue_offset <= store_format::kQueueOffsetMax &&
        store::is_readable_topic(m.value().topic)) {
      const proto::MessageView& record = m.value();
      if (auto* queue =
              queue_of_record(record.topic, static_cast<std::uint32_t>(record.queue_id))) {
        queue->set_next(record.queue_offset + offsets_taken_by(record, queue->type()));
      }
      const store::LightTexts texts = store::light_texts(record.properties);
      if (store::enters_light_queues(record.topic) && store::are_light_names(texts.queues)) {
        store::for_each_light(texts, [&](std::string_view name, std::int64_t offset) {
          if (auto* queue = queue_of_record(name, store::kLightQueueId)) {
            queue->set_next(std::min(offset, store_format::kQueueOffsetMax) + 1);
          }
        });
      }
    }
    pos += head.bytes;
  }
}

tenon_status Store::truncate(std::uint64_t phys, std::uint32_t flags, tenon_error* err) {
  if (!is_active()) {
    return plugin::fail(err, TENON_CLOSED, "the store is closed");
  }
  const std::uint64_t visible = visible_limit_.load(std::memory_order_acquire);
  if (phys > log_.end() || phys < log_.min() || (visible != TENON_NO_LIMIT && phys < visible)) {
    return plugin::fail(
        err,
        TENON_CONFLICT,
        fmt::format("the log cannot be cut at {}, only from {} to {}",
                    phys,
                    visible == TENON_NO_LIMIT ? log_.min() : std::max(visible, log_.min()),
                    log_.end()));
  }
  if (!is_frame_boundary(phys)) {
    return plugin::fail(err,
                        TENON_CONFLICT,
                        fmt::format("the log cannot be cut at {}: no record begins there", phys));
  }
  return cut_log(phys, (flags & TENON_TRUNCATE_ERASE) != 0, err);
}

tenon_status Store::cut_log(std::uint64_t phys, bool durably, tenon_error* err) {
  Result<> cut = ok();
  {
    // The scrubber may wait for the disk, and never looks at an uncommitted tail.
    const bool uncommitted = visible_limit_.load() != TENON_NO_LIMIT &&
                             phys >= std::max(dispatched_.load(), integrity_.sealed());
    const auto scrub = uncommitted ? std::unique_lock<std::mutex>() : integrity_.lock();
    const std::scoped_lock deletions(origins_mutex_);
    const DispatchRole role(*this);
    const std::scoped_lock lock(index_step_mutex_, sync_mutex_, ahead_mutex_);
    cut = cut_to(phys, durably);
  }
  if (!cut) {
    fail(cut.error());
    return store::report(err, cut.error());
  }
  publish(TENON_CHANGED_END | TENON_CHANGED_DURABLE | TENON_CHANGED_DISPATCHED);
  return TENON_OK;
}

/// Of a store whose log has no file any more.
Result<> Store::begin_at(std::uint64_t start) {
  log_.set_positions(start, start, start);
  synced_.store(start);
  forget_deletions_told(0);
  dispatched_.store(start);
  key_handover_.clear();
  copied_keys_.clear();
  indexed_.store(start);
  wanted_.store(0);
  raw_end_.store(0);
  given_back_.store(0);
  stuck_at_ = TENON_NO_LIMIT;
  queue_error_.store(false);
  last_append_ms_.store(0);
  last_dispatch_ms_.store(0);
  queues_.for_each([this](ConsumeQueue& queue) {
    const std::scoped_lock lock(trim_mutex_);
    queue.begin_anew(0);
    queue.rebuild_counter();
  });
  index_.clear(true);
  origins_.clear();
  TENON_TRY(complete_light_queues(0));
  TENON_TRY(origins_.commit());
  {
    const std::scoped_lock lock(checkpoint_mutex_);
    checkpoint_ = Checkpoint{};
  }
  save_marks();
  // Trap: units that a power cut brings back would count as expired ones of the new log.
  if (!sync_file_system(options_.root)) {
    return os_error("sync " + options_.root, errno);
  }
  TENON_TRY(const MappedFile* first, log_.files().ensure(start));  // its name keeps the position
  if (io().fdatasync(first->fd()) != 0) {
    return os_error("sync " + first->path(), errno);
  }
  log_.set_end(start);
  return log_.sync_folders();
}

tenon_status Store::reset(std::uint64_t start, tenon_error* err) {
  if (phase_.load() != Phase::kRecovered && !is_active()) {
    return plugin::fail(err, TENON_NOT_READY, "reset needs a store that is recovered");
  }
  if (start % log_.file_bytes() != 0) {
    return plugin::fail(err,
                        TENON_INVALID,
                        fmt::format("the log cannot begin at {}: its segments have {} bytes "
                                    "(commitlog_file), which must be the size of the master's",
                                    start,
                                    log_.file_bytes()));
  }
  Result<> begun = ok();
  {
    const auto scrub = integrity_.lock();
    const std::scoped_lock others(retention_mutex_, origins_mutex_);
    const DispatchRole role(*this);
    const std::scoped_lock lock(index_step_mutex_, sync_mutex_, ahead_mutex_);
    if (const auto withdrawn = withdraw_manifest(); !withdrawn) {
      return store::report(err, withdrawn.error());
    }
    if (const auto dropped = integrity_.cut(0); !dropped) {
      return store::report(err, dropped.error());
    }
    if (const auto removed = remove_log_from(0); !removed) {
      return store::report(err, removed.error());
    }
    begun = begin_at(start);
  }
  if (!begun) {
    fail(begun.error());
    return store::report(err, begun.error());
  }
  {
    // Trap: without a manifest a recovery takes the log for one whose deletions nobody recorded.
    const QueueTable::Visit visit(queues_);
    save_manifest(draft_manifest());
  }
  if (is_active()) {
    publish(TENON_CHANGED_END | TENON_CHANGED_DURABLE | TENON_CHANGED_DISPATCHED |
            TENON_CHANGED_MIN_PHYS);
  }
  return TENON_OK;
}

tenon_status Store::set_visible_limit(std::uint64_t phys) {
  if (visible_limit_.exchange(phys) != phys && is_active()) {
    follower_waker_.wake();
  }
  return TENON_OK;
}

tenon_status Store::set_floor(std::uint64_t phys) {
  floor_.store(phys, std::memory_order_release);
  return TENON_OK;
}

tenon_status Store::set_role(std::uint32_t role) {
  if (role != TENON_ROLE_MASTER && role != TENON_ROLE_REPLICA) {
    return TENON_INVALID;
  }
  const DispatchRole waiting(*this);  // for add_missing_entry()
  replica_.store(role == TENON_ROLE_REPLICA, std::memory_order_relaxed);
  return TENON_OK;
}

tenon_status Store::rebuild_counters(tenon_error* err) {
  // The rest of a record will not come any more, and an append must not follow its beginning.
  if (is_active() && log_.frame_end() != log_.end()) {
    return cut_log(log_.frame_end(), true, err);
  }
  const DispatchRole role(*this);
  rebuild_counters_now();
  return TENON_OK;
}

}  // namespace tenon::store_file

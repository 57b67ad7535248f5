// What replication needs: cuts, a fresh start, counters.
#include "store.h"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <memory>
#include <thread>
#include <utility>

namespace tenon::store_file {

namespace {
constexpr auto kHoldsDeadline = std::chrono::seconds(30);

/// Keeps readers from the log's files from that position on, for a scope.
auto fence_off(CommitLog& log, std::uint64_t phys) {
  log.set_fence(phys);
  const auto lift = [](CommitLog* fenced) { fenced->lift_fence(); };
  return std::unique_ptr<CommitLog, decltype(lift)>(&log, lift);
}
}  // namespace

bool Store::is_frame_boundary(std::uint64_t phys) {
  if (phys == log_.frame_end() || phys % log_.file_bytes() == 0) {
    return true;
  }
  const FilePin file = log_.files().pin(phys);
  if (!file || phys > log_.frame_end()) {
    return false;
  }
  // From the nearest boundary that is known: a cut is mostly behind what is dispatched.
  const std::uint64_t dispatched = dispatcher_.dispatched();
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

Result<> Store::wait_for_readers(std::uint64_t phys, const std::function<bool()>& are_gone) {
  const auto give_up = std::chrono::steady_clock::now() + kHoldsDeadline;
  while (!are_gone()) {
    if (!is_active() || std::chrono::steady_clock::now() > give_up) {
      return Error{Errc::kBusy, fmt::format("readers hold files of the log from {} on", phys)};
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }
  return ok();
}

/// Waits for those who read the files. kBusy: nothing was removed.
Result<> Store::remove_log_from(std::uint64_t phys) {
  return wait_for_readers(phys, [&] { return log_.files().remove_from(phys); });
}

Result<> Store::cut_to(std::uint64_t phys, bool durably) {
  if (phys < std::max(dispatcher_.dispatched(), manifest_.opened_position())) {
    TENON_TRY(manifest_.withdraw());
  }
  TENON_TRY(const Dispatcher::Lives revived, dispatcher_.lives_cut_at(phys));
  if (!revived.empty()) {
    TENON_TRY(manifest_.withdraw());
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
        const std::scoped_lock lock(keeper_.trim_mutex());
        TENON_TRY(queue->truncate(phys));
      }
      TENON_TRY(keeper_.apply_origin(*queue, true));
    }
  }
  TENON_TRY(dispatcher_.rebuild_topics(revived, std::min(phys, dispatcher_.dispatched())));
  TENON_TRY(durably ? keeper_.sync_erasures() : ok());
  TENON_TRY(indexer_.cut_index(phys, durably));
  flusher_.cut_to(phys);
  log_.set_end(phys);
  dispatcher_.cut_to(phys);
  indexer_.begin_at(std::min(indexer_.indexed(), phys));
  log_.set_raw_end(std::min(log_.raw_end(), phys));
  dispatcher_.rebuild_counters();
  return ok();
}

tenon_status Store::truncate(std::uint64_t phys, std::uint32_t flags, tenon_error* err) {
  if (!is_active()) {
    return plugin::fail(err, TENON_CLOSED, "the store is closed");
  }
  const std::uint64_t visible = dispatcher_.visible_limit();
  if (phys > log_.end() || phys < log_.min() || (visible != TENON_NO_LIMIT && phys < visible)) {
    return plugin::fail(
        err,
        TENON_CONFLICT,
        fmt::format("the log cannot be truncated at {}, only from {} to {}",
                    phys,
                    visible == TENON_NO_LIMIT ? log_.min() : std::max(visible, log_.min()),
                    log_.end()));
  }
  if (const auto written = log_.write_up_to(log_.end()); !written) {
    return store::report(err, written.error());
  }
  if (!is_frame_boundary(phys)) {
    return plugin::fail(
        err,
        TENON_CONFLICT,
        fmt::format("the log cannot be truncated at {}: no record begins there", phys));
  }
  const bool durably = (flags & TENON_TRUNCATE_ERASE) != 0;
  if (visible != TENON_NO_LIMIT) {  // nobody was shown the tail
    return cut_log(phys, durably, err);
  }
  // Views of the tail must not turn into zeros or other records.
  const auto fence = fence_off(log_, phys);
  const auto alone = wait_for_readers(phys, [&] { return !log_.files().has_pins_from(phys); });
  return alone ? cut_log(phys, durably, err) : store::report(err, alone.error());
}

tenon_status Store::cut_log(std::uint64_t phys, bool durably, tenon_error* err) {
  Result<> cut = ok();
  {
    // The scrubber may wait for the disk, and never looks at an uncommitted tail.
    const bool uncommitted = dispatcher_.visible_limit() != TENON_NO_LIMIT &&
                             phys >= std::max(dispatcher_.dispatched(), integrity_.sealed());
    const auto scrub = uncommitted ? std::unique_lock<std::mutex>() : integrity_.lock();
    const std::scoped_lock deletions(origins_mutex_);
    const DispatchRole::Holder role(dispatcher_.role());
    const std::scoped_lock index(indexer_.step_mutex());
    const std::scoped_lock sync(flusher_.sync_mutex());
    const std::scoped_lock ahead(helper_.ahead_mutex());
    cut = cut_to(phys, durably);
  }
  if (!cut) {
    status_.fail(cut.error());
    return store::report(err, cut.error());
  }
  dispatcher_.publish(TENON_CHANGED_END | TENON_CHANGED_DURABLE | TENON_CHANGED_DISPATCHED);
  return TENON_OK;
}

/// For a store without records.
void Store::set_positions(std::uint64_t start) {
  log_.set_positions(start, start, start);
  log_.set_raw_end(0);
  log_.set_newest_ms(0);
  flusher_.cut_to(start);
  dispatcher_.begin_at(start, 0);
  indexer_.begin_at(start);
  helper_.forget_pages();
}

/// Of a store whose log has no file any more.
Result<> Store::begin_at(std::uint64_t start) {
  // The queues go first: a reader takes an entry beyond the log's end for damaged.
  queues_.for_each([this](ConsumeQueue& queue) {
    const std::scoped_lock lock(keeper_.trim_mutex());
    queue.begin_anew(0);
    queue.rebuild_counter();
  });
  set_positions(start);
  dispatcher_.forget_deletions_told(0);
  index_.clear(true);
  origins_.clear();
  TENON_TRY(dispatcher_.complete_lmqs(0));
  TENON_TRY(origins_.commit());
  checkpoint_.update([](Checkpoint& c) { c = {}; });
  checkpoint_.save();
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
  if (status_.phase() != Phase::kRecovered && !is_active()) {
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
    const DispatchRole::Holder role(dispatcher_.role());
    const std::scoped_lock index(indexer_.step_mutex());
    const std::scoped_lock sync(flusher_.sync_mutex());
    const std::scoped_lock ahead(helper_.ahead_mutex());
    if (const auto withdrawn = manifest_.withdraw(); !withdrawn) {
      return store::report(err, withdrawn.error());
    }
    if (const auto dropped = integrity_.cut(0); !dropped) {
      return store::report(err, dropped.error());
    }
    if (const auto written = log_.write_up_to(log_.end()); !written) {
      return store::report(err, written.error());
    }
    const auto fence = fence_off(log_, 0);
    if (const auto removed = remove_log_from(0); !removed) {
      return store::report(err, removed.error());
    }
    begun = begin_at(start);
  }
  if (!begun) {
    status_.fail(begun.error());
    return store::report(err, begun.error());
  }
  {
    // Trap: without a manifest a recovery takes the log for one whose deletions nobody recorded.
    const QueueTable::Visit visit(queues_);
    flusher_.save_manifest();
  }
  if (is_active()) {
    dispatcher_.publish(TENON_CHANGED_END | TENON_CHANGED_DURABLE | TENON_CHANGED_DISPATCHED |
                        TENON_CHANGED_MIN_PHYS);
  }
  return TENON_OK;
}

tenon_status Store::set_visible_limit(std::uint64_t phys) {
  dispatcher_.set_visible_limit(phys);
  return TENON_OK;
}

tenon_status Store::set_deletions_told(std::uint64_t from, std::uint64_t to) {
  dispatcher_.set_deletions_told(from, to);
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
  const DispatchRole::Holder waiting(dispatcher_.role());  // for add_missing_entry()
  status_.set_replica(role == TENON_ROLE_REPLICA);
  return TENON_OK;
}

tenon_status Store::rebuild_counters(tenon_error* err) {
  // The rest of a record will not come any more, and an append must not follow its beginning.
  if (is_active() && log_.frame_end() != log_.end()) {
    return cut_log(log_.frame_end(), true, err);
  }
  if (const auto written = log_.write_up_to(log_.end()); !written) {
    return store::report(err, written.error());
  }
  const DispatchRole::Holder role(dispatcher_.role());
  dispatcher_.rebuild_counters();
  return TENON_OK;
}

}  // namespace tenon::store_file

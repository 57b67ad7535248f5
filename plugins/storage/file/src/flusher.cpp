// The flusher and the helper thread: what reaches the disk when, and pages ahead and behind
// (spec: store §9, §7).
#include "store.h"
#include "turn.h"
#include "window.h"

#include <algorithm>
#include <chrono>
#include <vector>

namespace tenon::store_file {

namespace {
constexpr std::uint64_t kMs = 1'000'000;
constexpr std::uint64_t kWindowMin = 1u << 20;
constexpr std::uint64_t kWindowMax = 32u << 20;
constexpr std::uint64_t kWindowBulk = 8u << 20;  ///< a log of 40 MB/s or more
constexpr std::uint64_t kWindowLastsMs = 50;
constexpr std::uint64_t kAllocatedWindows = 8;
/// Pages this far behind the end stay mapped: consumers that keep up read them.
constexpr std::uint64_t kKeepBehind = 16u << 20;
constexpr std::uint64_t kGiveBackStep = 8u << 20;
constexpr std::uint64_t kWritebackStep = 512u * 1024;
constexpr auto kHelperPause = std::chrono::seconds(1);
constexpr std::size_t kManyQueues = 64;
constexpr std::size_t kUnmapStep = 128;  ///< queues
/// A reader that goes on where a sweep took its pages pays a fault for each 64 KiB.
constexpr std::uint64_t kSweepPauseNs = 60'000 * kMs;
/// Of the log: the pages of the key index grow with it.
constexpr std::uint64_t kIndexSweepEvery = 256u << 20;
}  // namespace

void Store::publish(std::uint32_t changed) {
  tenon_progress p{};
  p.size = sizeof p;
  p.changed = changed;
  p.end = log_.end();
  p.durable = log_.durable();
  p.dispatched = dispatched_.load(std::memory_order_acquire);
  p.min_phys = log_.min();
  host_.progress(p);
}

/// A failed sync cannot be repeated: the kernel may have dropped the dirty pages. Nothing is
/// acknowledged any more, and the host knows before any waiter does.
void Store::fail(const Error& error) {
  tenon_status expected = TENON_OK;
  if (failed_.compare_exchange_strong(expected, static_cast<tenon_status>(error.code))) {
    host_.fault(static_cast<tenon_status>(error.code), "the store cannot go on: " + error.detail);
    const std::scoped_lock lock(durable_mutex_);
    fault_told_ = true;
    durable_cv_.notify_all();
  }
}

/// Trap: too many connections leave no descriptor, which must not end the store.
void Store::flush_is_late() {
  if (!flush_late_) {
    flush_late_ = true;
    host_.log(LogLevel::kError,
              "what is written cannot be brought to the disk now, trying again: a file or folder "
              "cannot be opened or mapped; see ulimit -n and vm.max_map_count");
  }
}

/// For a log that grows fast. Not by the helper: it would wait for the disk behind a sync.
void Store::allocate_ahead() {
  if (const std::uint64_t window = window_.load(std::memory_order_relaxed); window > kWindowMin) {
    const std::scoped_lock lock(sync_mutex_);
    log_.allocate_ahead(window * kAllocatedWindows);
  }
}

/// Trap: one sync of all that an interval has brought is a single call that keeps its core, and then
/// the disk, for tens of milliseconds. So the pages go in steps before it, unless somebody waits.
void Store::write_back(std::uint64_t upto) {
  if (stop_others_.load(std::memory_order_acquire)) {
    return;  // the last flush comes by here too: no append is left to make way for
  }
  for (Turn turn; wanted_.load(std::memory_order_acquire) <= log_.durable(); turn.end_if_long()) {
    allocate_ahead();
    const std::scoped_lock lock(sync_mutex_);
    if (!log_.start_writeback(upto, kWritebackStep)) {
      return;
    }
  }
}

/// One group: whatever is written by now reaches the disk together.
void Store::sync_log(std::uint64_t target) {
  {
    const std::scoped_lock lock(sync_mutex_);
    if (failed_.load(std::memory_order_acquire) != TENON_OK) {
      return;
    }
    target = std::min(target, log_.end());
    if (log_.durable() >= target) {
      return;
    }
    const std::int64_t newest_ms = last_append_ms_.load(std::memory_order_relaxed);
    const auto synced = log_.sync_to(target);
    if (!synced) {
      fail(synced.error());
      return;
    }
    synced_.store(synced.value(), std::memory_order_release);
    if (shows_only_synced()) {
      dispatch_synced();
    }
    log_.set_durable(synced.value());
    if (synced.value() < target) {
      flush_is_late();
      return;
    }
    const std::scoped_lock marks(checkpoint_mutex_);
    checkpoint_.physic_ms = newest_ms;
  }
  {
    const std::scoped_lock lock(durable_mutex_);
    durable_cv_.notify_all();
  }
  publish(TENON_CHANGED_DURABLE);
}

void Store::flush_log_round(std::uint64_t now_ns) {
  const std::uint64_t end = log_.end();
  const std::uint64_t durable = log_.durable();
  if (wanted_.load(std::memory_order_acquire) > durable) {
    sync_log(end);
    return;
  }
  if (now_ns - log_round_ns_ < static_cast<std::uint64_t>(options_.flush_interval_ms) * kMs) {
    // Pages that are not mapped any more cost a third, and no interrupt of the appender's core.
    write_back(given_back_.load(std::memory_order_relaxed));
    return;
  }
  log_round_ns_ = now_ns;
  const bool thorough =
      now_ns - log_thorough_ns_ >= static_cast<std::uint64_t>(options_.flush_thorough_ms) * kMs;
  if (thorough) {
    log_thorough_ns_ = now_ns;
  }
  const bool full_file = end / log_.file_bytes() != durable / log_.file_bytes();
  if (end > durable && (thorough || full_file ||
                        end / kPageBytes - durable / kPageBytes >= options_.flush_least_pages)) {
    write_back(end);
    sync_log(end);
  }
}

/// One sync of the file system in place of very many of single files, which take milliseconds each.
void Store::flush_many_queues(std::uint32_t least_pages) {
  struct Dirty {
    ConsumeQueue* queue = nullptr;
    Unflushed units{};
    Unflushed ext{};
  };
  std::vector<Dirty> dirty;
  bool with_ext = false;
  queues_.for_each([&](ConsumeQueue& queue) {
    if (queue.type() == QueueType::kBatch) {
      return;  // in another folder, perhaps on another disk
    }
    if (const Unflushed units = queue.unflushed(least_pages); units.end != 0) {
      const Unflushed ext = queue.ext() == nullptr ? Unflushed{} : queue.ext()->unflushed();
      with_ext = with_ext || ext.end != 0;
      dirty.push_back({&queue, units, ext});
    }
  });
  if (dirty.size() < kManyQueues) {
    return;
  }
  if (!sync_file_system(options_.root + "/consumequeue") ||
      (with_ext && !sync_file_system(options_.root + "/consumequeue_ext"))) {
    return;  // one after another then, and an error there counts
  }
  for (const Dirty& d : dirty) {
    if (d.ext.end != 0) {
      d.queue->ext()->mark_flushed(d.ext);
    }
    d.queue->mark_flushed(d.units);
  }
}

/// Entries that were cut off must not come back beside the records that take their place. Dispatch role.
Result<> Store::sync_erasures() {
  const std::vector<ConsumeQueue*> queues = queues_.all();
  const bool written =
      std::cmp_greater_equal(std::ranges::count_if(queues, &ConsumeQueue::has_erasure),
                             kManyQueues) &&
      sync_file_system(options_.root + "/consumequeue");
  for (ConsumeQueue* queue : queues) {
    TENON_TRY(queue->sync_erasure(written && queue->type() == QueueType::kSimple));
    relieve(*queue);
  }
  return ok();
}

/// Queues with that many dirty pages. False: not all of them are on the disk.
bool Store::flush_queues(std::uint32_t least_pages) {
  const QueueTable::Visit visit(queues_);
  flush_many_queues(least_pages);
  bool whole = commit_origins();
  queues_.for_each([&](ConsumeQueue& queue) {
    if (failed_.load(std::memory_order_acquire) != TENON_OK) {
      return;
    }
    const auto flushed = queue.flush(least_pages);
    if (!flushed) {
      fail(flushed.error());
    } else if (flushed.value() == Flushed::kAll) {
      flush_log_round(host_.mono_ns());  // many queues take long: nobody waits for all of them
    } else if (flushed.value() == Flushed::kPart) {
      whole = false;
      flush_is_late();
    }
  });
  return whole && failed_.load(std::memory_order_acquire) == TENON_OK;
}

void Store::flush_queues_round(std::uint64_t now_ns) {
  if (now_ns - queue_round_ns_ <
      static_cast<std::uint64_t>(options_.queue_flush_interval_ms) * kMs) {
    return;
  }
  queue_round_ns_ = now_ns;
  const std::uint64_t dispatched = dispatched_.load(std::memory_order_acquire);
  queue_thorough_phys_ = std::min(queue_thorough_phys_, dispatched);  // the log may have been cut
  const bool thorough = manifest_is_due_.exchange(false) ||
                        dispatched - queue_thorough_phys_ >= options_.checkpoint_bytes ||
                        now_ns - queue_thorough_ns_ >=
                            static_cast<std::uint64_t>(options_.queue_flush_thorough_ms) * kMs;
  // Sampled before the flush, which sees the entries up to it: what it says is on the disk then.
  const std::int64_t dispatched_ms = last_dispatch_ms_.load(std::memory_order_acquire);
  const QueueTable::Visit visit(queues_);
  auto draft = thorough ? draft_manifest() : std::nullopt;
  const bool flushed = flush_queues(thorough ? 0 : options_.queue_flush_least_pages);
  queue_rounds_.fetch_add(1, std::memory_order_relaxed);
  if (!flushed) {
    return;
  }
  if (thorough) {
    queue_thorough_ns_ = now_ns;
    queue_thorough_phys_ = dispatched;
    flush_late_ = false;
    {
      const std::scoped_lock lock(checkpoint_mutex_);
      checkpoint_.logics_ms = dispatched_ms;
    }
    const std::uint64_t position = draft ? draft->manifest.position : 0;
    write_back(position);
    sync_log(position);
    save_marks();
    if (log_.durable() >= position) {
      save_manifest(std::move(draft));
    }
  }
}

bool Store::commit_origins() {
  const auto committed = origins_.commit();
  if (!origins_error_.exchange(!committed) && !committed) {
    host_.log(LogLevel::kError,
              "deleted topics and seeded queues cannot be recorded, trying again: {}",
              committed.error().detail);
  }
  return committed.has_value();
}

/// Not after a failed sync: the next one succeeds without the pages that were lost.
void Store::save_marks() {
  if (failed_.load(std::memory_order_acquire) != TENON_OK) {
    return;
  }
  const std::scoped_lock writing(marks_mutex_);  // else an older one may come last
  Checkpoint c;
  {
    const std::scoped_lock lock(checkpoint_mutex_);
    c = checkpoint_;
  }
  c.checksums = !integrity_.sums().is_stale();
  if (const auto saved = save_checkpoint(options_.root, c); !saved) {
    host_.log(LogLevel::kWarn, "checkpoint cannot be written: {}", saved.error().detail);
  }
}

void Store::run_flusher() {
  store::prepare_thread("store-flush");
  log_round_ns_ = log_thorough_ns_ = queue_round_ns_ = queue_thorough_ns_ = host_.mono_ns();
  const auto pause = std::chrono::milliseconds(
      std::min(options_.flush_interval_ms, options_.queue_flush_interval_ms));
  while (!stop_others_.load(std::memory_order_acquire)) {
    const std::uint64_t now = host_.mono_ns();
    const std::uint64_t durable = log_.durable();
    flush_log_round(now);
    flush_queues_round(now);
    if (wanted_.load(std::memory_order_acquire) <= log_.durable() || log_.durable() == durable ||
        failed_.load(std::memory_order_acquire) != TENON_OK) {
      flusher_waker_.wait_for(pause);
    }
  }
}

tenon_status Store::request_flush(std::uint64_t upto) {
  if (!is_active()) {
    return TENON_CLOSED;
  }
  upto = std::min(upto, log_.end());
  if (upto <= log_.durable()) {
    return TENON_OK;
  }
  std::uint64_t seen = wanted_.load(std::memory_order_relaxed);
  while (seen < upto && !wanted_.compare_exchange_weak(seen, upto, std::memory_order_acq_rel)) {
  }
  flusher_waker_.wake();
  return TENON_OK;
}

tenon_status Store::flush_now(std::uint64_t upto, std::uint32_t timeout_ms, tenon_error* err) {
  upto = std::min(upto, log_.end());
  if (const tenon_status asked = request_flush(upto); asked < 0) {
    return plugin::fail(err, asked, "the store is not active");
  }
  if (const auto committed = origins_.commit(); !committed) {
    return plugin::fail(err, TENON_IO, committed.error().detail, committed.error().os_errno);
  }
  std::unique_lock lock(durable_mutex_);
  const bool done = durable_cv_.wait_for(lock, std::chrono::milliseconds(timeout_ms), [&] {
    return log_.durable() >= upto || fault_told_;
  });
  if (log_.durable() >= upto) {
    return TENON_OK;
  }
  if (!done) {
    return plugin::fail(err, TENON_TIMEOUT, "the disk did not take the log in time");
  }
  return plugin::fail(err, TENON_IO, "an earlier sync of the log failed");
}

/// Everything to the disk, at a stop. False: not all of it is there.
bool Store::flush_everything() {
  const std::int64_t dispatched_ms = last_dispatch_ms_.load(std::memory_order_relaxed);
  sync_log(log_.end());
  if (log_.durable() < log_.end() || !flush_queues(0)) {
    return false;
  }
  if (const auto synced = index_.sync(); !synced) {
    if (!was_not_tried(synced.error())) {
      fail(synced.error());
    }
    return false;
  }
  const std::uint64_t index_last = index_.last_phys();
  const std::scoped_lock lock(checkpoint_mutex_);
  checkpoint_.physic_ms = last_append_ms_.load(std::memory_order_relaxed);
  checkpoint_.logics_ms = dispatched_ms;
  checkpoint_.indexed = options_.key_index ? indexed_.load(std::memory_order_acquire) : 0;
  checkpoint_.index_last = index_last;
  checkpoint_.queue_units = queues_.units();
  return true;
}

/// Mapped pages behind the end go back to the page cache, so that the resident size stays bounded.
void Store::give_back_pages() {
  const std::uint64_t end = log_.end();
  if (given_back_ > end) {
    given_back_ = 0;  // truncated
  }
  const std::uint64_t upto = end > kKeepBehind ? end - kKeepBehind : 0;
  std::uint64_t from = std::max(given_back_.load(), log_.min());
  if (upto < from + kGiveBackStep) {
    return;
  }
  while (from < upto) {
    const FilePin pin = log_.files().pin(from);
    if (!pin) {
      break;
    }
    const std::uint64_t stop = std::min(upto, pin->end());
    pin->forget(from, stop);
    if (stop == pin->end()) {
      pin->expect_reads();
    }
    from = stop;
  }
  if (given_back_.exchange(upto) / kIndexSweepEvery != upto / kIndexSweepEvery) {
    index_.forget_pages();
  }
  flusher_waker_.wake();
}

/// One step of taking back the pages that readers of old messages have mapped. Trap: they may be
/// gigabytes, so the log is not locked meanwhile, and space ahead of it is made between two steps.
/// @return whether another step is due
bool Store::sweep_pages(std::uint64_t now_ns) {
  if (now_ns < sweep_due_ns_) {
    return false;
  }
  const std::uint64_t upto = std::max(log_.end(), kKeepBehind) - kKeepBehind;
  const std::uint64_t from = std::max(swept_, log_.min());
  if (const FilePin pin = from < upto ? log_.files().pin(from) : FilePin{}) {
    swept_ = std::min({upto, from + kGiveBackStep, pin->end()});
    pin->forget(from, swept_);
    if (swept_ < upto) {
      return true;
    }
  }
  index_.forget_pages();
  swept_ = 0;
  sweep_due_ns_ = now_ns + kSweepPauseNs;
  return false;
}

/// A few queues at a time: the appender leaves its units to the follower meanwhile.
void Store::unmap_queues() {
  while (queues_.has_many_mappings() && !stop_others_.load(std::memory_order_acquire)) {
    if (!take_dispatch_role()) {
      // Not wait_dispatch_role(): a follower that catches up keeps the role for long.
      std::this_thread::sleep_for(std::chrono::microseconds(50));
      continue;
    }
    queues_.reclaim();
    queues_.unmap_some(kUnmapStep);
    give_dispatch_role();
  }
  if (queues_.retired() > 0 && take_dispatch_role()) {
    queues_.reclaim();
    give_dispatch_role();
  }
}

void Store::wake_helper_if_due() {
  const bool for_log =
      log_.writes_prevail()
          ? log_.end() >= given_back_.load(std::memory_order_relaxed) + kKeepBehind + kGiveBackStep
          : log_.reserved() < log_.end() + window_.load(std::memory_order_relaxed) / 2;
  if (for_log || queues_.page_orders().has_new() || queues_.has_many_mappings()) {
    helper_waker_.wake();
  }
}

void Store::run_helper() {
  store::prepare_thread("store-ahead");
  wake_up_gently();
  sweep_due_ns_ = host_.mono_ns() + kSweepPauseNs;
  Window<kWindowMin, kWindowMax, kWindowLastsMs> window(log_.end(), host_.mono_ns());
  bool reported = false;
  while (!stop_others_.load(std::memory_order_acquire)) {
    for (Turn turn; !stop_others_.load(std::memory_order_acquire); turn.end_if_long()) {
      const std::uint64_t now_ns = host_.mono_ns();
      const std::uint64_t bytes = window.follow(log_.end(), now_ns);
      window_.store(bytes, std::memory_order_relaxed);
      const std::uint64_t ahead =
          log_.writes_prevail() ? 0 : std::min(bytes, log_.file_bytes() / 2);
      // Trap: each sync of a few records would write their whole folio again.
      const bool in_bulk = bytes >= kWindowBulk && wanted_.load() + kWindowMax < log_.end();
      const auto moved = [&] {
        const std::scoped_lock lock(ahead_mutex_);
        return log_.reserve_ahead(log_.end() + ahead, kReserveStep, in_bulk);
      }();
      if (!moved && !reported) {
        host_.log(LogLevel::kError,
                  "no space ahead of the log, messages will be refused when it is reached: {}",
                  moved.error().detail);
      }
      reported = !moved;
      const bool served = [&] {
        const QueueTable::Visit visit(queues_);
        return queues_.page_orders().serve_one(now_ns);
      }();
      give_back_pages();
      if (served) {
        unmap_queues();  // it may have mapped one more
      } else if (!moved || !moved.value()) {
        break;
      }
    }
    unmap_queues();
    if (sweep_pages(host_.mono_ns())) {
      std::this_thread::yield();
      continue;
    }
    helper_waker_.wait_for(kHelperPause);
  }
}

}  // namespace tenon::store_file

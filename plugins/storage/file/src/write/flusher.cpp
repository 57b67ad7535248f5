#include "write/flusher.h"

#include "base/turn.h"

#include <algorithm>
#include <chrono>

namespace tenon::store_file {

namespace {
constexpr std::uint64_t kMs = 1'000'000;
constexpr std::uint64_t kWritebackStep = 512u * 1024;
}  // namespace

/// Trap: too many connections leave no descriptor, which must not end the store.
void Flusher::flush_is_late(std::string_view cause) {
  if (!flush_late_.exchange(true)) {
    host_.log(LogLevel::kError,
              "what is written cannot be brought to the disk now, trying again: {}",
              cause);
  }
}

/// For a log that grows fast. Not by the helper: it would wait for the disk behind a sync.
void Flusher::allocate_ahead() {
  if (const std::uint64_t bytes = allocated_ahead_.load(std::memory_order_relaxed); bytes > 0) {
    const std::scoped_lock lock(sync_mutex_);
    log_.allocate_ahead(bytes);
  }
}

/// Trap: one sync of all that an interval has brought is a single call that keeps its core, and then
/// the disk, for tens of milliseconds. So the pages go in steps before it, unless somebody waits.
void Flusher::write_back(std::uint64_t upto) {
  if (stopping_.load(std::memory_order_acquire)) {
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
void Flusher::sync_log(std::uint64_t target) {
  {
    const std::scoped_lock lock(sync_mutex_);
    if (status_.failure() != TENON_OK) {
      return;
    }
    target = std::min(target, log_.end());
    if (log_.durable() >= target) {
      return;
    }
    const std::int64_t newest_ms = log_.newest_ms();
    // A file system that copies on write can be full although the blocks are allocated.
    const Result<> written = log_.write_up_to(target);
    if (!written && written.error().code == Errc::kFull) {
      flush_is_late(written.error().detail);
      return;
    }
    const auto synced = written ? log_.sync_to(target) : written.error();
    if (!synced) {
      status_.fail(synced.error());
      return;
    }
    TENON_CHECK(log_.durable() <= synced.value() && synced.value() <= target,
                "a sync from {} to {} came to {}",
                log_.durable(),
                target,
                synced.value());
    dispatcher_.set_synced(synced.value());
    if (dispatcher_.shows_only_synced()) {
      dispatcher_.dispatch_synced();
    }
    log_.set_durable(synced.value());
    if (synced.value() < target) {
      flush_is_late();
      return;
    }
    checkpoint_.update([&](Checkpoint& c) { c.physic_ms = newest_ms; });
  }
  status_.wake_waiters();
  dispatcher_.publish(TENON_CHANGED_DURABLE);
}

void Flusher::sync_for_waiters(std::uint64_t now_ns) {
  const std::uint64_t end = log_.end();
  delay_.began(now_ns);
  sync_log(end);
  const bool more = wanted() > log_.durable();
  delay_.ended(log_.durable() >= end, more);
  {
    const std::scoped_lock lock(sync_mutex_);
    log_.zero_ahead();
  }
  const std::uint64_t synced_ns = host_.mono_ns();
  if (const std::uint64_t pause_ns = pace_.pause_ns(now_ns, synced_ns, more); pause_ns > 0) {
    std::this_thread::sleep_for(std::chrono::nanoseconds(pause_ns));
    pace_.paused(synced_ns, host_.mono_ns());
  }
}

void Flusher::flush_log_round(std::uint64_t now_ns) {
  const std::uint64_t end = log_.end();
  const std::uint64_t durable = log_.durable();
  if (wanted_.load(std::memory_order_acquire) > durable) {
    sync_for_waiters(now_ns);
    return;
  }
  if (now_ns - log_round_ns_ < static_cast<std::uint64_t>(options_.flush_interval_ms) * kMs) {
    // Pages that are not mapped any more cost a third, and no interrupt of the appender's core.
    write_back(unmapped_.load(std::memory_order_relaxed));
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

void Flusher::flush_queues_round(std::uint64_t now_ns) {
  if (now_ns - queue_round_ns_ <
      static_cast<std::uint64_t>(options_.queue_flush_interval_ms) * kMs) {
    return;
  }
  queue_round_ns_ = now_ns;
  const std::uint64_t dispatched = dispatcher_.dispatched();
  queue_thorough_phys_ = std::min(queue_thorough_phys_, dispatched);  // the log may have been cut
  const bool thorough = manifest_.take_due() ||
                        dispatched - queue_thorough_phys_ >= options_.checkpoint_bytes ||
                        now_ns - queue_thorough_ns_ >=
                            static_cast<std::uint64_t>(options_.queue_flush_thorough_ms) * kMs;
  // Sampled before the flush, which sees the entries up to it: what it says is on the disk then.
  const std::int64_t dispatched_ms = dispatcher_.newest_ms();
  const QueueTable::Visit visit(queues_);
  auto draft = thorough ? draft_manifest() : std::nullopt;
  if (!(thorough ? flush_queues() : keeper_.commit_origins())) {
    return;
  }
  if (thorough) {
    queue_thorough_ns_ = now_ns;
    queue_thorough_phys_ = dispatched;
    flush_late_ = false;
    checkpoint_.update([&](Checkpoint& c) { c.logics_ms = dispatched_ms; });
    indexer_.mark();
    const std::uint64_t position = draft ? draft->manifest.position : 0;
    write_back(position);
    sync_log(position);
    checkpoint_.save();
    if (log_.durable() >= position) {
      save_manifest(std::move(draft));
    }
  }
}

void Flusher::opened(std::uint64_t manifest_position) {
  queue_thorough_phys_ = manifest_position;
  wanted_ = 0;
  queue_error_ = false;
}

void Flusher::start() {
  TENON_CHECK(!thread_.joinable(), "the flusher runs already");
  stopping_.store(false);
  thread_ = std::thread([this] { run(); });
  queue_thread_ = std::thread([this] { run_queues(); });
}

void Flusher::stop() {
  stopping_.store(true, std::memory_order_release);
  if (thread_.joinable()) {
    waker_.wake();
    thread_.join();
  }
  if (queue_thread_.joinable()) {
    queues_.write_behind().waker().wake();
    queue_thread_.join();
  }
}

void Flusher::cut_to(std::uint64_t phys) {
  log_.set_durable(std::min(log_.durable(), phys));
  dispatcher_.set_synced(log_.durable());
  wanted_.store(std::min(wanted_.load(), phys), std::memory_order_release);
}

void Flusher::run() {
  store::prepare_thread("store-flush");
  log_round_ns_ = log_thorough_ns_ = host_.mono_ns();
  const auto pause = std::chrono::milliseconds(options_.flush_interval_ms);
  while (!stopping_.load(std::memory_order_acquire)) {
    const std::uint64_t now = host_.mono_ns();
    const std::uint64_t durable = log_.durable();
    flush_log_round(now);
    if (wanted_.load(std::memory_order_acquire) <= log_.durable() || log_.durable() == durable ||
        status_.failure() != TENON_OK) {
      waker_.wait_for(pause);
    }
  }
}

tenon_status Flusher::request_flush(std::uint64_t upto) {
  if (!status_.is_active()) {
    return TENON_CLOSED;
  }
  upto = std::min(upto, log_.end());
  if (upto <= log_.durable()) {
    return TENON_OK;
  }
  std::uint64_t seen = wanted_.load(std::memory_order_relaxed);
  while (seen < upto && !wanted_.compare_exchange_weak(seen, upto, std::memory_order_acq_rel)) {
  }
  pace_.requested(host_.mono_ns());
  waker_.wake();
  return TENON_OK;
}

tenon_status Flusher::flush_now(std::uint64_t upto, std::uint32_t timeout_ms, tenon_error* err) {
  upto = std::min(upto, log_.end());
  if (const tenon_status asked = request_flush(upto); asked < 0) {
    return plugin::fail(err, asked, "the store is not active");
  }
  if (const auto committed = origins_.commit(); !committed) {
    return plugin::fail(err, TENON_IO, committed.error().detail, committed.error().os_errno);
  }
  const bool done = status_.wait_for(std::chrono::milliseconds(timeout_ms),
                                     [&] { return log_.durable() >= upto; });
  if (log_.durable() >= upto) {
    return TENON_OK;
  }
  if (!done) {
    return plugin::fail(err, TENON_TIMEOUT, "the disk did not take the log in time");
  }
  return plugin::fail(err, TENON_IO, "an earlier sync of the log failed");
}

/// Everything to the disk, at a stop. False: not all of it is there.
bool Flusher::flush_everything(std::uint64_t indexed) {
  TENON_CHECK(!thread_.joinable(), "the last flush comes after the flusher's stop");
  const std::int64_t dispatched_ms = dispatcher_.newest_ms();
  sync_log(log_.end());
  if (log_.durable() < log_.end() || !flush_queues()) {
    return false;
  }
  if (const auto synced = index_.sync(); !synced) {
    if (!was_not_tried(synced.error())) {
      status_.fail(synced.error());
    }
    return false;
  }
  const std::uint64_t index_last = index_.last_phys();
  checkpoint_.update([&](Checkpoint& c) {
    c.physic_ms = log_.newest_ms();
    c.logics_ms = dispatched_ms;
    c.indexed = options_.key_index ? indexed : 0;
    c.index_last = index_last;
    c.queue_units = queues_.units();
  });
  return true;
}

}  // namespace tenon::store_file

// Life cycle of the store.
#include "store.h"

#include "tenon/base/memory.h"

#include <algorithm>

namespace tenon::store_file {

Store::Store(plugin::Host& host)
    : StoreState(host) {
  memory_bytes_ = usable_memory() / 100 * options_.memory_percent;
  segment_bytes_ = find_log_file_bytes(options_);
  index_.on_complete = [this](const IndexFile& full) {
    if (const auto synced = full.sync(); !synced) {
      fail(synced.error());
      return;
    }
    {
      const std::scoped_lock lock(checkpoint_mutex_);
      checkpoint_.index_ms = full.header().end_ms;
      checkpoint_.index_done = full.header().end_phys;
    }
    save_marks();
  };
}

Store::~Store() {
  if (is_active()) {
    deactivate();
  }
}

void Store::activate() {
  if (is_active()) {
    return;
  }
  if (phase_.load() != Phase::kRecovered) {
    throw plugin::Failure(TENON_NOT_READY, "the store has to be recovered before it is activated");
  }
  // From here on a death is a crash. Created before the first change, unlike Java's.
  if (const auto created = create_abort(options_.root); !created) {
    store::raise(created.error());
  }
  if (log_.end() == 0 && manifest_is_due_.exchange(false)) {
    save_marks();
    save_manifest(draft_manifest());
  }
  stop_follower_.store(false);
  stop_others_.store(false);
  phase_.store(Phase::kActive, std::memory_order_release);
  try {
    follower_ = std::thread([this] { run_follower(); });
    flusher_ = std::thread([this] { run_flusher(); });
    helper_ = std::thread([this] { run_helper(); });
    start_scrubber();
    // A segment that was lost is fetched before somebody needs it.
    for (std::uint64_t at = log_.min(); at + log_.file_bytes() <= log_.end();
         at += log_.file_bytes()) {
      if (const FilePin file = log_.files().pin(at); file && is_hole_from(file->fd(), 0)) {
        scrubber_.revisit(at);
      }
    }
  } catch (...) {
    deactivate();
    throw plugin::Failure(TENON_NOMEM, "the store's threads cannot be started");
  }
}

void Store::deactivate() {
  if (!is_active()) {
    return;
  }
  phase_.store(Phase::kClosing, std::memory_order_release);
  const auto join = [](std::thread& t, Waker& waker) {
    if (t.joinable()) {
      waker.wake();
      t.join();
    }
  };
  scrubber_.stop();
  if (shows_only_synced()) {
    sync_log(log_.end());
  }
  stop_follower_.store(true, std::memory_order_release);
  join(follower_, follower_waker_);
  stop_others_.store(true, std::memory_order_release);
  join(flusher_, flusher_waker_);
  join(helper_, helper_waker_);
  {
    const std::scoped_lock lock(durable_mutex_, indexed_mutex_);
    durable_cv_.notify_all();
    indexed_cv_.notify_all();
  }
  const bool flushed = flush_everything();
  const bool clean = flushed && failed_.load() == TENON_OK && is_drained();
  // Files made ahead do not survive a clean stop (spec: store §2.5); the first one does when its
  // name carries the start of the log.
  const std::uint64_t first = log_.files().first_base();
  log_.files().remove_from(first == 0 ? log_.end() : std::max(log_.end(), first + 1));
  if (clean) {
    scrubber_.seal_rest();
    save_marks();
    save_manifest(draft_manifest());
    remove_abort(options_.root);
  } else {
    host_.log(LogLevel::kWarn, "store stops with the abort marker: the next start recovers");
  }
  lock_.unlock();
  phase_.store(Phase::kIdle, std::memory_order_release);
}

tenon_status Store::describe(tenon_storage_info* out) {
  out->flags = TENON_INFO_READS_DELETIONS |
               (options_.sync_flush ? std::uint32_t{TENON_INFO_SYNC_FLUSH} : 0u);
  out->segment_bytes = segment_bytes_.load();
  out->lmq_max = options_.multi_dispatch ? options_.light_queues_max : 0;
  return TENON_OK;
}

}  // namespace tenon::store_file

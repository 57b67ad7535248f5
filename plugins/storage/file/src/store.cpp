// Life cycle of the store.
#include "store.h"

#include "recovery/recovery.h"

#include "tenon/base/memory.h"

#include <algorithm>
#include <cstring>

namespace tenon::store_file {

Store::Store(plugin::Host& host)
    : host_(host),
      options_(read_options(host)) {
  memory_bytes_ = usable_memory() / 100 * options_.memory_percent;
  segment_bytes_ = find_log_file_bytes(options_);
}

Store::~Store() {
  if (is_active()) {
    deactivate();
  }
}

bool Store::forget_all() {
  if (!log_.files().clear()) {
    return false;
  }
  queues_.clear();
  index_.clear(false);
  const std::scoped_lock index(indexer_.step_mutex());
  const std::scoped_lock sync(flusher_.sync_mutex());
  set_positions(0);
  status_.forget_failure();
  full_at_log_bytes_.reset();
  appender_.set_copy_limit(TENON_NO_LIMIT);
  appender_.expect_room();
  lock_.unlock();
  return true;
}

tenon_status Store::recover(const tenon_recover_opts* o,
                            tenon_recover_result* r,
                            tenon_error* err) {
  if (is_active()) {
    return plugin::fail(err, TENON_INVALID, "the store is active");
  }
  status_.enter(Phase::kIdle);
  assume_dispatch_role();  // nobody dispatches in that phase
  if (!forget_all()) {
    return plugin::fail(err, TENON_BUSY, "views of the earlier activation are still held");
  }
  auto result = Recovery(parts_, lock_, keeper_, indexer_, dispatcher_).run(o);
  if (!result) {
    forget_all();
    return store::report(err, result.error());
  }
  segment_bytes_.store(log_.file_bytes());
  flusher_.opened(manifest_.opened_position());
  status_.enter(Phase::kRecovered);
  if (r != nullptr) {
    result.value().size = std::min<std::uint32_t>(r->size, sizeof *r);
    std::memcpy(r, &result.value(), result.value().size);
  }
  return TENON_OK;
}

void Store::activate() {
  if (is_active()) {
    return;
  }
  if (status_.phase() != Phase::kRecovered) {
    throw plugin::Failure(TENON_NOT_READY, "the store has to be recovered before it is activated");
  }
  // From here on a death is a crash. Created before the first change, unlike Java's.
  if (const auto created = create_abort(options_.root); !created) {
    store::raise(created.error());
  }
  if (log_.end() == 0 && manifest_.take_due()) {
    checkpoint_.save();
    flusher_.save_manifest();
  }
  status_.enter(Phase::kActive);
  try {
    dispatcher_.start();
    flusher_.start();
    helper_.start();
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
  status_.enter(Phase::kClosing);
  scrubber_.stop();
  if (options_.sync_flush) {
    flusher_.sync_log(log_.end());
  }
  dispatcher_.stop();
  helper_.stop();
  flusher_.stop();
  status_.wake_waiters();
  indexer_.wake_waiters();
  indexer_.mark();
  const bool flushed = flusher_.flush_everything(indexer_.indexed());
  const bool clean = flushed && status_.failure() == TENON_OK && dispatcher_.is_drained();
  // Files made ahead do not survive a clean stop (spec: store §2.5); the first one does when its
  // name carries the start of the log.
  const std::uint64_t first = log_.files().first_base();
  log_.files().remove_from(first == 0 ? log_.end() : std::max(log_.end(), first + 1));
  if (clean) {
    scrubber_.seal_rest();
    checkpoint_.save();
    flusher_.save_manifest();
    remove_abort(options_.root);
  } else {
    host_.log(LogLevel::kWarn, "store stops with the abort marker: the next start recovers");
  }
  lock_.unlock();
  status_.enter(Phase::kIdle);
}

tenon_status Store::describe(tenon_storage_info* out) {
  out->flags = TENON_INFO_READS_DELETIONS |
               (options_.sync_flush ? std::uint32_t{TENON_INFO_SYNC_FLUSH} : 0u);
  out->segment_bytes = segment_bytes_.load();
  out->lmq_max = options_.multi_dispatch ? options_.light_queues_max : 0;
  return TENON_OK;
}

}  // namespace tenon::store_file

// The thread that writes the buffers of the queues to their files, and syncs these for a checkpoint.
#include "base/layout.h"
#include "base/turn.h"
#include "write/flusher.h"

#include <algorithm>
#include <array>
#include <chrono>

namespace tenon::store_file {

namespace {
using std::chrono::nanoseconds;

constexpr std::chrono::milliseconds kWritePause{100};
constexpr std::size_t kQueuesPerStep = 32;
/// If more queues than this have new entries, they wait for the checkpoint or until memory is short.
constexpr std::size_t kPromptQueuesMax = 256;
/// A checkpoint gives the disk a queue at least this often.
constexpr nanoseconds kQueuePauseMax{500'000};
constexpr std::chrono::seconds kMappingSweepPause{5};
}  // namespace

bool Flusher::note_queue_write(const Result<>& written) {
  if (!written && was_not_tried(written.error())) {
    flush_is_late();
  } else if (!written && !queue_error_.exchange(true)) {
    host_.log(LogLevel::kError,
              "consume queue cannot be written, keeping its entries in memory and trying again: {}",
              written.error().detail);
  }
  if (!written) {
    manifest_.set_due();  // a checkpoint tells when all is written again
  }
  return written.has_value();
}

/// Writes the queues that cannot wait, and at least that many.
void Flusher::write_queues(std::size_t unhurried) {
  WriteBehind& behind = queues_.write_behind();
  const std::uint64_t now_ns = host_.mono_ns();
  std::uint32_t writeback_pages = QueueFiles::kNoWriteback;
  if (nanoseconds(now_ns - writeback_ns_) >=
      std::chrono::milliseconds(options_.queue_flush_interval_ms)) {
    writeback_ns_ = now_ns;
    writeback_pages = options_.queue_flush_least_pages;
  }
  Turn turn;
  for (std::size_t i = 0, most = behind.waiting();
       i < most && (i < unhurried || behind.is_pressing());
       ++i) {
    turn.end_if_long();
    const QueueTable::Visit visit(queues_);
    if (!note_queue_write(behind.write_first(writeback_pages))) {
      break;
    }
  }
  if (nanoseconds(now_ns - sweep_ns_) >= kMappingSweepPause) {
    sweep_ns_ = now_ns;
    queues_.mappings().sweep();
  }
}

/// Trap: thousands of small writes at once fill the disk's queue, and a sync of the log waits behind them. So
/// they are spread over up to half the time between two checkpoints, unless the log grows too fast for that.
/// @param of_all  how many the checkpoint has
bool Flusher::write_gradually(const std::vector<QueueFiles*>& dirty, std::size_t of_all) {
  const auto began = std::chrono::steady_clock::now();
  const std::uint64_t hurry_at = log_.end() + options_.checkpoint_bytes / 4;
  const nanoseconds pause =
      std::min(kQueuePauseMax,
               nanoseconds(std::chrono::milliseconds(options_.queue_flush_thorough_ms)) /
                   static_cast<std::int64_t>(2 * of_all + 1));
  bool whole = true;
  std::size_t done = 0;
  Turn turn;
  for (QueueFiles* files : dirty) {
    const bool stops = stopping_.load(std::memory_order_acquire);
    whole = note_queue_write(files->write(stops ? QueueFiles::kNoWriteback : 0)) && whole;
    if (stops) {
      continue;
    }
    turn.end_if_long();
    if (++done % kQueuesPerStep == 0) {
      write_queues(0);
      keeper_.commit_origins();
      if (log_.end() < hurry_at) {
        std::this_thread::sleep_until(began + pause * static_cast<std::int64_t>(done));
      }
    }
  }
  return whole;
}

/// One sync of the file system takes the place of very many of single files, which take milliseconds each.
bool Flusher::sync_queues(const std::string& folder, const std::vector<QueueFiles*>& dirty) {
  if (dirty.size() >= kManyQueues) {
    std::vector<Extent> written(dirty.size());
    std::ranges::transform(dirty, written.begin(), &QueueFiles::written);
    // Else one after another, and an error there counts. They have little left to write then.
    if (sync_file_system(folder) && io().syncfs_reports_errors) {
      for (std::size_t i = 0; i < dirty.size(); ++i) {
        dirty[i]->mark_synced(written[i]);
      }
      return true;
    }
  }
  return std::ranges::all_of(dirty, [this](QueueFiles* files) {
    const auto synced = files->sync();
    if (!synced) {
      status_.fail(synced.error());
    } else if (!synced.value()) {
      flush_is_late();
    }
    return synced && synced.value();
  });
}

/// @return whether the disk has all that the queues had before the call
bool Flusher::flush_queues() {
  if (status_.failure() != TENON_OK) {
    return false;
  }
  const QueueTable::Visit visit(queues_);
  // Each of these may be on a disk of its own.
  const std::array folders{queues_folder(options_.root, QueueType::kSimple),
                           options_.root + "/consumequeue_ext",
                           queues_folder(options_.root, QueueType::kBatch)};
  std::array<std::vector<QueueFiles*>, 3> dirty;
  queues_.for_each([&](ConsumeQueue& queue) {
    if (queue.ext() != nullptr && !queue.ext()->files().is_synced()) {
      dirty[1].push_back(&queue.ext()->files());
    }
    if (!queue.files().is_synced()) {
      dirty[queue.type() == QueueType::kSimple ? 0 : 2].push_back(&queue.files());
    }
  });
  bool whole = true;
  for (const auto& some : dirty) {
    whole = write_gradually(some, dirty[0].size() + dirty[1].size() + dirty[2].size()) && whole;
  }
  if (whole) {
    queue_error_ = false;
  }
  for (std::size_t i = 0; whole && i < dirty.size(); ++i) {
    whole = sync_queues(folders[i], dirty[i]);
  }
  return keeper_.commit_origins() && whole && status_.failure() == TENON_OK;
}

bool Flusher::flush_expiring_queues(std::uint64_t log_min) {
  const QueueTable::Visit visit(queues_);
  bool whole = queues_.write_before(log_min);
  for (const QueueType type : {QueueType::kSimple, QueueType::kBatch}) {
    std::vector<QueueFiles*> dirty;
    queues_.for_each([&](ConsumeQueue& queue) {
      if (queue.type() == type && queue.max_phys() <= log_min && !queue.files().is_synced()) {
        dirty.push_back(&queue.files());
      }
    });
    whole = sync_queues(queues_folder(options_.root, type), dirty) && whole;
  }
  return whole && status_.failure() == TENON_OK;
}

void Flusher::run_queues() {
  store::prepare_thread("store-queues");
  wake_up_gently();
  WriteBehind& behind = queues_.write_behind();
  queue_round_ns_ = queue_thorough_ns_ = writeback_ns_ = sweep_ns_ = host_.mono_ns();
  const std::chrono::milliseconds pause =
      std::min(kWritePause, std::chrono::milliseconds(options_.queue_flush_interval_ms));
  auto step_due = std::chrono::steady_clock::now();
  while (!stopping_.load(std::memory_order_acquire)) {
    const auto now = std::chrono::steady_clock::now();
    const bool is_due = now >= step_due;
    step_due = is_due ? now + pause : step_due;
    write_queues(is_due && behind.waiting() <= kPromptQueuesMax ? kQueuesPerStep : 0);
    flush_queues_round(host_.mono_ns());
    behind.waker().wait_for(step_due - now);
  }
}

}  // namespace tenon::store_file

// The thread that brings log and queues to the disk, moves the durable position, and writes checkpoint and
// manifest.
#pragma once

#include "dispatcher.h"
#include "parts.h"
#include "queue_keeper.h"
#include "waker.h"

#include <atomic>
#include <cstdint>
#include <optional>
#include <thread>
#include <vector>

namespace tenon::store_file {

/// Thread: start(), stop() and flush_everything() control, the rest any.
class Flusher {
 public:
  Flusher(const Parts& parts, QueueKeeper& keeper, Dispatcher& dispatcher)
      : host_(parts.host),
        options_(parts.options),
        status_(parts.status),
        log_(parts.log),
        queues_(parts.queues),
        index_(parts.index),
        origins_(parts.origins),
        checkpoint_(parts.checkpoint),
        manifest_(parts.manifest),
        keeper_(keeper),
        dispatcher_(dispatcher) {}

  /// After recovery, which has found a manifest of that position.
  void opened(std::uint64_t manifest_position);
  void start();
  void stop();
  [[nodiscard]] bool flush_everything(std::uint64_t indexed);

  /// One sync of the log, or a cut of it.
  Mutex& sync_mutex() noexcept TENON_RETURNS_LOCK(sync_mutex_) { return sync_mutex_; }
  /// Nobody waits any more for what lies behind phys.
  void cut_to(std::uint64_t phys) TENON_REQUIRES(sync_mutex_);

  tenon_status request_flush(std::uint64_t upto);
  tenon_status flush_now(std::uint64_t upto, std::uint32_t timeout_ms, tenon_error* err);
  /// A failure stops the store or is tried again; CommitLog::durable() tells how far it came.
  void sync_log(std::uint64_t target) TENON_EXCLUDES(sync_mutex_, dispatch_role);
  /// Of queues that are on the disk. The caller has a Visit, unless no thread runs.
  void save_manifest() TENON_EXCLUDES(dispatch_role) { save_manifest(draft_manifest()); }

  /// Somebody waits for this durable position.
  std::uint64_t wanted() const noexcept { return wanted_.load(); }
  /// How often the queues were written, which protects their pages again.
  std::uint32_t queue_rounds() const noexcept {
    return queue_rounds_.load(std::memory_order_relaxed);
  }
  /// Has so many bytes of blocks allocated ahead of the log.
  void keep_allocated(std::uint64_t bytes) noexcept {
    allocated_ahead_.store(bytes, std::memory_order_relaxed);
  }
  /// Below this no page of the log is mapped, so they are cheap to write.
  void set_unmapped(std::uint64_t phys) {
    unmapped_ = phys;
    waker_.wake();
  }

 private:
  /// A manifest without its checksums, and what they are to cover for each of its queues.
  struct ManifestDraft {
    struct Source {
      ConsumeQueue* queue = nullptr;
      Unflushed entries{};
      Unflushed extension{};
    };
    Manifest manifest{};
    std::vector<Source> sources{};
    std::uint64_t withdrawals = 0;
  };

  void run();
  void flush_log_round(std::uint64_t now_ns);
  void flush_queues_round(std::uint64_t now_ns);
  void flush_many_queues(std::uint32_t least_pages);
  [[nodiscard]] bool flush_queues(std::uint32_t least_pages);
  void allocate_ahead() TENON_EXCLUDES(sync_mutex_);
  void write_back(std::uint64_t upto) TENON_EXCLUDES(sync_mutex_);
  void flush_is_late();

  // flusher_manifest.cpp
  std::optional<ManifestDraft> draft_manifest() TENON_EXCLUDES(dispatch_role);
  Result<> write_manifest(ManifestDraft draft);
  void save_manifest(std::optional<ManifestDraft> draft);

  const store::HostServices host_;
  const Options& options_;
  StoreStatus& status_;
  CommitLog& log_;
  QueueTable& queues_;
  KeyIndex& index_;
  OriginJournal& origins_;
  CheckpointFile& checkpoint_;
  ManifestFile& manifest_;
  QueueKeeper& keeper_;
  Dispatcher& dispatcher_;

  Mutex sync_mutex_{};
  std::atomic<std::uint64_t> wanted_{0};
  std::atomic<std::uint64_t> allocated_ahead_{0};
  std::atomic<std::uint64_t> unmapped_{0};
  std::atomic<std::uint32_t> queue_rounds_{0};
  std::atomic<bool> flush_late_{false};  ///< told that something cannot be brought to the disk now

  // The thread's.
  std::uint64_t log_thorough_ns_ = 0;
  std::uint64_t log_round_ns_ = 0;
  std::uint64_t queue_thorough_ns_ = 0;
  std::uint64_t queue_thorough_phys_ = 0;  ///< how far the log was dispatched then
  std::uint64_t queue_round_ns_ = 0;

  Waker waker_{};
  std::atomic<bool> stopping_{false};
  std::thread thread_{};
};

}  // namespace tenon::store_file

// Two threads. One syncs the log and moves the durable position, and never waits for a queue. The other writes
// the queues, the checkpoint and the manifest.
#pragma once

#include "base/waker.h"
#include "write/dispatcher.h"
#include "write/parts.h"
#include "write/queue_keeper.h"
#include "write/sync_delay.h"
#include "write/sync_pace.h"

#include <atomic>
#include <cstdint>
#include <optional>
#include <string_view>
#include <thread>
#include <vector>

namespace tenon::store_file {

/// Thread: start(), stop() and flush_everything() control, the rest any.
class Flusher {
 public:
  Flusher(const Parts& parts, QueueKeeper& keeper, Indexer& indexer, Dispatcher& dispatcher)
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
        indexer_(indexer),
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
  /// Writes the entries of the records before log_min, and syncs the queues that have no later ones.
  [[nodiscard]] bool flush_expiring_queues(std::uint64_t log_min);
  /// Of queues that are on the disk. The caller has a Visit, unless no thread runs.
  void save_manifest() TENON_EXCLUDES(dispatch_role) { save_manifest(draft_manifest()); }

  /// Somebody waits for this durable position.
  std::uint64_t wanted() const noexcept { return wanted_.load(); }
  SyncDelay& delay() noexcept { return delay_; }
  /// Whether entries stay in memory because the disk does not take them.
  bool cannot_write_queues() const noexcept { return queue_error_.load(std::memory_order_relaxed); }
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
  static constexpr std::string_view kCannotOpen =
      "a file or directory cannot be opened or mapped; see ulimit -n and vm.max_map_count";

  /// A manifest without its checksums, and what they are to cover for each of its queues.
  struct ManifestDraft {
    struct Source {
      ConsumeQueue* queue = nullptr;
      Extent entries{};
      Extent extension{};
    };
    Manifest manifest{};
    std::vector<Source> sources{};
    std::uint64_t withdrawals = 0;
  };

  void run();
  void flush_log_round(std::uint64_t now_ns);
  void flush_queues_round(std::uint64_t now_ns);
  void allocate_ahead() TENON_EXCLUDES(sync_mutex_);
  void write_back(std::uint64_t upto) TENON_EXCLUDES(sync_mutex_);
  void sync_for_waiters(std::uint64_t now_ns) TENON_EXCLUDES(sync_mutex_, dispatch_role);
  void flush_is_late(std::string_view cause = kCannotOpen);

  // flusher_queues.cpp
  void run_queues();
  void write_queues(std::size_t unhurried);
  bool note_queue_write(const Result<>& written);
  [[nodiscard]] bool flush_queues();
  [[nodiscard]] bool write_gradually(const std::vector<QueueFiles*>& dirty, std::size_t of_all);
  [[nodiscard]] bool sync_queues(const std::string& folder, const std::vector<QueueFiles*>& dirty);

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
  Indexer& indexer_;
  Dispatcher& dispatcher_;

  SyncDelay delay_{host_};
  SyncPace pace_{};
  Mutex sync_mutex_{};
  std::atomic<std::uint64_t> wanted_{0};
  std::atomic<std::uint64_t> allocated_ahead_{0};
  std::atomic<std::uint64_t> unmapped_{0};
  std::atomic<bool> queue_error_{false};
  std::atomic<bool> flush_late_{false};  ///< told that something cannot be brought to the disk now

  // The log thread's.
  std::uint64_t log_thorough_ns_ = 0;
  std::uint64_t log_round_ns_ = 0;

  // The queue thread's.
  std::uint64_t writeback_ns_ = 0;
  std::uint64_t sweep_ns_ = 0;
  std::uint64_t queue_thorough_ns_ = 0;
  std::uint64_t queue_thorough_phys_ = 0;  ///< how far the log was dispatched then
  std::uint64_t queue_round_ns_ = 0;

  Waker waker_{};
  std::atomic<bool> stopping_{false};
  std::thread thread_{};
  std::thread queue_thread_{};
};

}  // namespace tenon::store_file

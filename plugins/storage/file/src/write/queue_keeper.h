// Empties and removes consume queues, as their origins say, and makes that durable.
#pragma once

#include "base/trash.h"
#include "queue/dispatch_role.h"
#include "write/parts.h"

#include <atomic>
#include <cstdint>
#include <string_view>
#include <vector>

namespace tenon::store_file {

/// From here on one sync of the file system is quicker than one of each queue.
inline constexpr std::size_t kManyQueues = 64;

class QueueKeeper {
 public:
  explicit QueueKeeper(const Parts& parts)
      : host_(parts.host),
        options_(parts.options),
        status_(parts.status),
        log_(parts.log),
        queues_(parts.queues),
        origins_(parts.origins) {}

  /// One removes files of a queue or moves its minimum. After the dispatch role.
  Mutex& trim_mutex() noexcept TENON_RETURNS_LOCK(trim_mutex_) { return trim_mutex_; }

  void open_origins(store_format::OriginsFile file);
  void forget_removed_queues(std::uint64_t log_min) TENON_REQUIRES(dispatch_role);
  Result<> apply_origins() TENON_REQUIRES(dispatch_role);
  Result<> apply_origin(ConsumeQueue& queue, bool sound) TENON_REQUIRES(dispatch_role)
      TENON_EXCLUDES(trim_mutex_);
  /// Logs a failure once. Thread: any.
  bool commit_origins();

  Result<> restart_queue(ConsumeQueue& queue, std::int64_t offset) TENON_REQUIRES(dispatch_role)
      TENON_EXCLUDES(trim_mutex_);
  std::uint32_t drop_queues_of(std::string_view topic, std::uint64_t phys)
      TENON_REQUIRES(dispatch_role) TENON_EXCLUDES(trim_mutex_);
  void drop_lmqs(const std::vector<ConsumeQueue*>& queues) TENON_REQUIRES(dispatch_role)
      TENON_EXCLUDES(trim_mutex_);
  /// Waits while too many files of those are not removed yet.
  void throttle() TENON_EXCLUDES(dispatch_role) { trash_.throttle(); }
  Result<> sync_erasures() TENON_REQUIRES(dispatch_role);

 private:
  void drop_queue(ConsumeQueue& queue) TENON_REQUIRES(dispatch_role) TENON_EXCLUDES(trim_mutex_);

  const store::HostServices host_;
  const Options& options_;
  const StoreStatus& status_;
  CommitLog& log_;
  QueueTable& queues_;
  OriginJournal& origins_;

  Mutex trim_mutex_{};
  Trash trash_{};
  std::atomic<bool> origins_error_{false};  ///< told that their file cannot be written
};

}  // namespace tenon::store_file

// Feeds the key index at its own pace, from the log or with keys that others have hashed already.
#pragma once

#include "index/key_handover.h"
#include "write/parts.h"

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <string>

namespace tenon::store_file {

/// Thread: any.
class Indexer {
 public:
  explicit Indexer(const Parts& parts);

  /// One step of the key index, or a cut of the log.
  Mutex& step_mutex() noexcept TENON_RETURNS_LOCK(step_mutex_) { return step_mutex_; }
  /// The append sequence offers to the one, the dispatch role to the other what append_raw() has brought.
  KeyHandover& appended_keys() noexcept { return appended_keys_; }
  KeyHandover& copied_keys() noexcept { return copied_keys_; }

  std::uint64_t indexed() const noexcept { return indexed_.load(std::memory_order_acquire); }
  bool has_error() const noexcept { return index_error_.load(std::memory_order_relaxed); }
  /// Whether keys below that position are missing because the index is being rebuilt.
  bool is_rebuilding(std::uint64_t phys) const noexcept;
  /// For a second at most.
  void wait_for(std::uint64_t phys);
  void wake_waiters();

  /// @param dispatched  is read with the lock, which keeps a cut away
  bool index_some(const std::atomic<std::uint64_t>& dispatched) TENON_EXCLUDES(step_mutex_);
  /// Removes that file and the later ones. Thread: scrubber. @return false: it was done too recently
  bool rebuild_from(const std::string& path, std::uint64_t dispatched) TENON_EXCLUDES(step_mutex_);

  /// Brings the index to the disk and marks it in the checkpoint, which the caller saves. Keys are added
  /// meanwhile. Thread: one at a time.
  void mark() TENON_EXCLUDES(step_mutex_);

  /// Removes the keys of the records from phys on.
  Result<> cut_index(std::uint64_t phys, bool durably) TENON_REQUIRES(step_mutex_);
  /// Goes on at `phys`; other records may have the positions behind it from now on.
  void begin_at(std::uint64_t phys) TENON_REQUIRES(step_mutex_);
  /// After recovery: the log between the two has to be indexed again.
  void opened(std::uint64_t indexed, std::uint64_t dispatched) TENON_REQUIRES(step_mutex_);

 private:
  std::uint64_t collect_keys(std::uint64_t pos, std::uint64_t limit) TENON_REQUIRES(step_mutex_);
  void withdraw_mark(std::uint64_t phys) TENON_REQUIRES(step_mutex_);

  const store::HostServices host_;
  const Options& options_;
  StoreStatus& status_;
  CommitLog& log_;
  KeyIndex& index_;
  CheckpointFile& checkpoint_;

  Mutex step_mutex_{};
  KeyGroup key_group_ TENON_GUARDED_BY(step_mutex_){};
  std::uint64_t cuts_ TENON_GUARDED_BY(step_mutex_) = 0;
  KeyHandover appended_keys_{};  ///< both are taken from with step_mutex_
  KeyHandover copied_keys_{};
  std::atomic<std::uint64_t> indexed_{0};
  std::atomic<std::uint64_t> reindex_to_{0};  ///< below this the index is being rebuilt
  std::atomic<bool> index_error_{false};
  std::uint64_t rebuild_due_ns_ = 0;  ///< scrubber
  Mutex indexed_mutex_{};
  std::condition_variable indexed_cv_{};
};

}  // namespace tenon::store_file

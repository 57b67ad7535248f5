// The origins of a store's queues in memory and in their file. A change is appended to the file,
// which is written anew when most of it is outdated.
#pragma once

#include "tenon/base/locks.h"
#include "tenon/base/result.h"
#include "tenon/store_format/queue_origins.h"

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace tenon::store_file {

using store_format::kWholeTopic;
using store_format::QueueOrigin;

/// A change counts at once and is durable after the next commit(). Thread: any; nothing else waits
/// for the disk.
class OriginJournal {
 public:
  /// Takes over what the file of that store has. No other call runs.
  void open(const std::string& root, store_format::OriginsFile file);

  void add(std::string_view topic, std::uint32_t queue_id, QueueOrigin origin);
  /// Notes under that name that a search at the start need not be repeated. No commit() fails for this
  /// alone, so that a store starts on a full disk.
  void note_searched(std::string_view name);
  /// See QueueOrigins::replace().
  void replace(std::string_view topic, std::uint64_t deleted_at);
  /// See QueueOrigins::reuses_zero().
  void add_reused_zero(std::uint64_t phys);
  bool reuses_zero(std::uint64_t phys) const;
  void delete_other_lmqs(std::uint64_t phys, std::span<const std::string_view> spared);
  /// Entries that have come since that, or were in the file.
  std::size_t unfolded() const;
  /// For a log that got shorter. Commits a change, as a deletion would hide the records that come next.
  Result<> follow_end(std::uint64_t end);
  void remove_expired(std::uint64_t log_min);
  void clear();
  /// After a failure the changes stay, for the next call.
  Result<> commit();

  std::optional<QueueOrigin> find(std::string_view topic, std::uint32_t queue_id) const;
  /// Whether a record at that position is of an earlier life of its queue. No lock for the newest ones.
  bool hides(std::string_view topic, std::uint32_t queue_id, std::uint64_t phys) const {
    return phys < highest_.load(std::memory_order_acquire) &&
           phys < find(topic, queue_id).value_or(QueueOrigin{}).phys;
  }
  store_format::QueueOrigins snapshot() const;
  /// Calls use(origins) with the lock, where a copy would cost more.
  template <class Use>
  auto read(const Use& use) const {
    const std::scoped_lock lock(mutex_);
    return use(origins_);
  }

 private:
  std::string root_{};
  std::atomic<std::uint64_t> highest_{0};

  Mutex file_mutex_{};  ///< before mutex_
  std::size_t file_bytes_ TENON_GUARDED_BY(file_mutex_) = 0;

  mutable Mutex mutex_{};
  store_format::QueueOrigins origins_ TENON_GUARDED_BY(mutex_){};
  std::string pending_ TENON_GUARDED_BY(mutex_){};    ///< entries that the file lacks
  std::size_t entries_ TENON_GUARDED_BY(mutex_) = 0;  ///< of the file and of pending_
  std::size_t unfolded_ TENON_GUARDED_BY(mutex_) = 0;
  bool outdated_ TENON_GUARDED_BY(mutex_) = false;  ///< the file has to be written anew
  bool noted_ TENON_GUARDED_BY(mutex_) = false;     ///< it should be, for note_searched()
};

}  // namespace tenon::store_file

// The mappings through which busy queue files are read. A store may have more queues than a process may map,
// and each mapping costs a page table. So only a few files get one, and the others are read with pread.
#pragma once

#include "tenon/base/result.h"

#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <unordered_set>

namespace tenon::store_file {

/// One whole file. It holds no descriptor.
class QueueMapping {
 public:
  static Result<std::shared_ptr<QueueMapping>> map(int fd,
                                                   const std::string& path,
                                                   std::uint64_t bytes);
  QueueMapping() = default;
  ~QueueMapping();
  QueueMapping(const QueueMapping&) = delete;
  QueueMapping& operator=(const QueueMapping&) = delete;

  std::uint8_t* data() const noexcept { return data_; }
  /// Only a complete file is read ahead. The rest of the last one is a hole, which would fill the page cache.
  void note_read(bool is_complete) noexcept;

 private:
  friend class QueueMappings;
  std::uint8_t* data_ = nullptr;
  std::uint64_t bytes_ = 0;
  std::atomic<bool> used_{true};
  std::atomic<bool> reads_ahead_{false};
};

/// Owns the mappings of a store. Thread: any.
class QueueMappings {
 public:
  /// So many files are mapped however seldom they are read. They stay readable when no descriptor is left.
  static constexpr std::size_t kFew = 256;
  static constexpr std::size_t kMost = 2048;
  /// A queue is busy after so many reads between two sweeps.
  static constexpr std::uint32_t kBusyReads = 16;

  /// Ends all mappings, and allows that many from now on.
  void reset(std::size_t most);
  bool has_room(bool for_busy) const noexcept {
    return count() < most_ && (for_busy || count() < kFew);
  }
  void add(const std::shared_ptr<QueueMapping>& mapping);
  void remove(const std::shared_ptr<QueueMapping>& mapping);
  /// Ends the mappings that nobody has read since the last sweep, until few are left.
  void sweep();

  std::uint32_t sweeps() const noexcept { return sweeps_.load(std::memory_order_relaxed); }
  std::size_t count() const noexcept { return count_.load(std::memory_order_relaxed); }
  std::uint64_t bytes() const noexcept { return bytes_.load(std::memory_order_relaxed); }

 private:
  std::mutex mutex_{};
  std::unordered_set<std::shared_ptr<QueueMapping>> all_{};
  std::atomic<std::size_t> most_{kMost};
  std::atomic<std::size_t> count_{0};
  std::atomic<std::uint64_t> bytes_{0};
  std::atomic<std::uint32_t> sweeps_{0};
};

}  // namespace tenon::store_file

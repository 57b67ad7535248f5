// Under synchronous flush, appends wait here for the flusher, which writes them together. That takes
// fewer system calls, and a disk that stalls or is frozen does not hold up the thread that appends.
#pragma once

#include "base/mapped_file.h"

#include "tenon/base/locks.h"

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <mutex>
#include <span>
#include <vector>

namespace tenon::store_file {

/// The last frames of the log, all of one segment, whose blocks are allocated. Thread: any.
class WriteBuffer {
 public:
  /// Is held for every write at or behind the end of the log.
  using WriteLock = std::unique_lock<std::mutex>;

  /// The position of the first byte that is not in its file yet, or UINT64_MAX.
  std::uint64_t first() const noexcept { return first_.load(std::memory_order_acquire); }
  bool is_full_at(std::uint64_t end) const noexcept {
    return end > kBytesMax + std::min(first(), end);
  }

  /// Calls fill(std::span<std::uint8_t>) for the frames at `pos`, the end of the log. [append]
  template <class Fill>
  void add(const MappedFile& file, std::uint64_t pos, std::size_t bytes, const Fill& fill) {
    const std::scoped_lock lock(mutex_);
    filling_.bytes.resize(filling_.bytes.size() + bytes);
    if (filling_.bytes.size() == bytes) {
      filling_.file = &file;
      filling_.pos = pos;
      first_.store(std::min(first(), pos), std::memory_order_release);
    }
    fill(std::span(filling_.bytes).last(bytes));
  }

  WriteLock lock() { return WriteLock(write_mutex_); }
  /// @return kBusy if a write does not end within a second; from then on at once, until it has ended
  Result<WriteLock> lock_unless_stalled();
  /// Writes all that was added. After a failure the frames stay here, and the next call tries again.
  Result<> write_out(const WriteLock& lock);
  /// For a log that is cut or begins anew.
  void clear();

 private:
  /// Beyond this, an append waits for the write.
  static constexpr std::size_t kBytesMax = std::size_t{4} << 20;

  struct Frames {
    const MappedFile* file = nullptr;
    std::uint64_t pos = 0;
    std::vector<std::uint8_t> bytes{};
  };

  Result<> write_taken();

  std::mutex write_mutex_{};  ///< before mutex_
  Frames taken_{};            ///< by write_mutex_
  std::atomic<bool> stalled_{false};
  Mutex mutex_{};
  Frames filling_ TENON_GUARDED_BY(mutex_){};
  std::atomic<std::uint64_t> first_{UINT64_MAX};
};

}  // namespace tenon::store_file

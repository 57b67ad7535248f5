// The bytes of one consume queue, or of its extension: files of equal size, and a buffer with the newest
// bytes, which WriteBehind has written later. A crash loses the buffer, and recovery takes it from the log.
#pragma once

#include "base/io.h"
#include "base/spin_lock.h"
#include "queue/queue_mappings.h"
#include "queue/write_behind.h"

#include "tenon/base/result.h"

#include <atomic>
#include <cstdint>
#include <cstring>
#include <forward_list>
#include <memory>
#include <mutex>
#include <span>
#include <string>

namespace tenon::store_file {

/// What all queues of a store share.
struct QueueShared {
  QueueMappings mappings{};
  WriteBehind behind{};
};

/// How far a sequence went at one time.
struct Extent {
  std::uint64_t end = 0;
  std::uint32_t changes = 0;  ///< differs once bytes before `end` may have been replaced
};

/// Threads: what adds, replaces or cuts bytes belongs to the dispatch role; the rest is for any thread.
class QueueFiles {
 public:
  static constexpr std::uint32_t kNoWriteback = ~std::uint32_t{0};

  QueueFiles(std::string folder, std::uint64_t file_bytes, QueueShared& shared)
      : shared_(shared),
        file_bytes_(file_bytes),
        folder_(std::move(folder)) {}
  ~QueueFiles();
  QueueFiles(const QueueFiles&) = delete;
  QueueFiles& operator=(const QueueFiles&) = delete;

  const std::string& folder() const noexcept { return folder_; }
  std::string path_of(std::uint64_t base) const;
  std::uint64_t file_bytes() const noexcept { return file_bytes_; }
  std::uint64_t base_of(std::uint64_t pos) const noexcept { return pos - pos % file_bytes_; }
  /// These two are 0 without files. The buffer may reach beyond the last file.
  std::uint64_t first_base() const noexcept { return first_base_.load(); }
  std::uint64_t last_end() const noexcept { return last_end_.load(); }
  bool empty() const noexcept { return last_end() == 0; }
  std::size_t count() const;
  /// These two say how far it goes with the buffer, and without.
  Extent extent() const;
  Extent written() const;

  /// Takes over an existing file as the last one. All of it counts, until cut() is called.
  void adopt(std::uint64_t base);
  /// The quick way of append(), for bytes that fill(std::uint8_t*) makes. @return false: take the other way
  template <std::uint32_t kBytes, class Fill>
  bool try_append(const Fill& fill) noexcept {
    const std::scoped_lock lock(lock_);
    const std::uint32_t at = buffered_;
    if (at + kBytes > quick_limit_) [[unlikely]] {
      return false;
    }
    buffered_ = at + kBytes;
    fill(buffer_.get() + at);
    return true;
  }
  /// Adds all the bytes or none. The first ones of a sequence go to their file at once. Others cost no system
  /// call unless the writer is far behind.
  Result<> append(std::span<const std::uint8_t> bytes);
  /// Goes on at the beginning of a later file. The bytes in between are zeros.
  Result<> skip_to(std::uint64_t base);
  /// Replaces bytes in their file. No reader sees a part of that.
  Result<> overwrite(std::uint64_t pos, std::span<const std::uint8_t> bytes);
  /// Goes on at `end`, and removes the files that begin at or behind `files_from`.
  void cut(std::uint64_t end, std::uint64_t files_from);
  /// Zeroes the rest of the last file. @param unless_zero  nothing is done if it begins with so many zeros
  Result<> erase_rest(std::size_t unless_zero = 0);
  /// Whether bytes were zeroed that a power cut could bring back.
  bool has_erasure() const noexcept { return erased_; }
  /// Makes that and the removals of cut() durable. @param synced  a sync of the file system took the zeros along
  Result<> sync_erasure(bool synced);
  /// Removes the first file unless it is the only one. @return whether its name is gone
  bool remove_first();
  void unmap() { unmap(0, ~std::uint64_t{0}); }

  /// Fills `out` with bytes that belong to one file.
  /// @return false if they are not all there; kIo if their file cannot be read now
  Result<bool> read(std::uint64_t pos, std::span<std::uint8_t> out);
  /// Whether a position near the end is in the buffer, or its file was written in the last seconds.
  bool is_recent(std::uint64_t pos) const {
    return shared_.mappings.sweeps() < recent_until_sweep_ || pos >= written().end;
  }
  /// Whether [from, to) can be read without the disk, as far as it lies in the file of `from`.
  bool is_in_memory(std::uint64_t from, std::uint64_t to);

  /// Writes the buffer to the files. After a failure it stays, and the call can be repeated.
  /// @param writeback_pages  once so many pages are dirty, the disk is told to take them
  Result<> write(std::uint32_t writeback_pages = kNoWriteback);
  /// Has that buffer written before this one, so that a killed process leaves no entry with half an extension.
  void write_after(QueueFiles& extension) noexcept { extension_ = &extension; }
  /// Whether the last attempt to write the buffer has failed.
  bool has_failed() const noexcept { return has_failed_; }
  /// Whether the disk has all of it.
  bool is_synced() const;
  /// Waits until the disk has what is written.
  /// @return false if a file cannot be opened now. An error is a failed sync, which cannot be repeated
  Result<bool> sync();
  /// For what written() said before a sync of the file system.
  void mark_synced(Extent extent);

 private:
  class Change;
  struct Mapped {
    std::uint64_t base = 0;
    std::weak_ptr<QueueMapping> mapping{};
  };
  /// A file is reached by its mapping, or else by a descriptor.
  struct Access {
    std::shared_ptr<QueueMapping> mapping{};
    Fd fd{};
  };

  Result<> make_way(std::size_t bytes);
  bool resize_buffer(std::size_t capacity);
  void keep_buffered(std::size_t from, std::size_t to);
  Result<> write_buffer(std::uint32_t writeback_pages);
  Result<> write_at(std::uint64_t pos, std::span<const std::uint8_t> bytes, bool starts_writeback);
  Result<Fd> open_or_create(std::uint64_t base);
  Result<bool> sync_file(std::uint64_t base, std::uint64_t from, std::uint64_t to);

  // queue_files_read.cpp
  Result<bool> read_once(std::uint64_t pos, std::span<std::uint8_t> out);
  Result<Access> access(std::uint64_t base);
  std::shared_ptr<QueueMapping> mapping_of(std::uint64_t base) const;
  std::shared_ptr<QueueMapping> map(int fd, std::uint64_t base, std::uint32_t changes);
  void unmap(std::uint64_t from, std::uint64_t to);

  /// It guards the members down to mapped_, and is never held while a file is used.
  mutable SpinLock lock_{};
  std::atomic<bool> has_failed_{false};
  std::uint32_t buffered_ = 0;
  std::uint32_t quick_limit_ =
      0;  ///< try_append() fills the buffer up to here; 0 while it is empty
  std::uint32_t capacity_ = 0;
  std::unique_ptr<std::uint8_t[]> buffer_{};
  std::uint64_t written_ = 0;  ///< where the buffer begins; it changes only with both locks
  std::uint64_t synced_ = 0;
  std::atomic<std::uint64_t> first_base_{0};
  std::atomic<std::uint64_t> last_end_{0};
  std::atomic<std::uint32_t> changes_{0};  ///< odd during a Change
  std::uint32_t unmapped_reads_ = 0;
  std::uint32_t counted_sweep_ = 0;  ///< the sweep of the mappings since which those are counted
  std::atomic<std::uint32_t> recent_until_sweep_{0};
  std::forward_list<Mapped> mapped_{};

  QueueShared& shared_;
  QueueFiles* extension_ = nullptr;
  WriteBehind::Link link_{this};
  const std::uint64_t file_bytes_;
  const std::string folder_;
  std::mutex writing_{};            ///< held while files are written, made or removed; before lock_
  std::uint64_t written_back_ = 0;  ///< the disk was told to take this much; by writing_

  // The dispatch role's.
  bool erased_ = false;
  bool has_removals_ = false;
  int removal_errno_ = 0;
};

}  // namespace tenon::store_file

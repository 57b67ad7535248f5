// Files of equal size that together form one sequence of bytes, each mapped whole and writable
// (spec: store §2).
#pragma once

#include "base/io.h"
#include "base/page_run.h"

#include "tenon/base/result.h"
#include "tenon/store_format/log_folders.h"
#include "tenon/store_format/names.h"

#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace tenon::store_file {

using store_format::file_name_of;

/// One file of a sequence. The mapping exists from map() to the destructor.
class MappedFile {
 public:
  MappedFile(std::string path, std::uint64_t base, std::uint64_t bytes)
      : path_(std::move(path)),
        base_(base),
        bytes_(bytes) {}
  ~MappedFile();
  MappedFile(const MappedFile&) = delete;
  MappedFile& operator=(const MappedFile&) = delete;

  /// Maps an existing file of exactly bytes() bytes, or creates a sparse one.
  Result<> map(bool create);

  std::uint8_t* data() const noexcept { return data_; }
  std::uint8_t* at(std::uint64_t pos) const noexcept { return data_ + (pos - base_); }
  std::uint64_t base() const noexcept { return base_; }
  std::uint64_t bytes() const noexcept { return bytes_; }
  std::uint64_t end() const noexcept { return base_ + bytes_; }
  const std::string& path() const noexcept { return path_; }
  int fd() const noexcept { return fd_.get(); }

  /// The file grows at its end. Trap: without this a fault on a new page reads ahead: the system
  /// fills and zeroes as much as the read-ahead of the disk, 8 MiB on many, with the pages locked,
  /// and an append waits for that (spec: store §2.1). A file that was made starts like this.
  void expect_appends() noexcept;
  /// The file is complete: readers profit from read-ahead. Thread: any, not the appender.
  void expect_reads() noexcept;
  bool reads_ahead() const noexcept { return !appending_.load(std::memory_order_relaxed); }

  /// By system calls, at a position in the sequence. @return how many; errno says why not all
  std::size_t write(std::uint64_t pos, std::span<const std::uint8_t> bytes) const noexcept;
  [[nodiscard]] bool write_zeros(std::uint64_t pos, std::size_t bytes) const noexcept;
  /// Hands the pages of [from, to) to the disk, and does not wait for it.
  void start_writeback(std::uint64_t from, std::uint64_t to) const noexcept;
  /// Writes the pages of [from, to) (positions in the sequence) to the disk.
  Result<> sync(std::uint64_t from, std::uint64_t to) const;
  /// Makes the pages of [from, to) writable without a fault; kFull when the disk is full.
  Result<> reserve(std::uint64_t from, std::uint64_t to) const;
  /// Returns once the file system is not frozen. Trap: reserve() would wait for that with the lock
  /// of the address space, and soon every thread of the process behind it.
  void await_thaw() const noexcept;
  /// As reserve(), by allocating blocks only: no page becomes resident. For random access.
  Result<> allocate(std::uint64_t from, std::uint64_t to) const;
  /// After a load of [from, to): kIo, with file and offset, for a page that cannot be read.
  Result<> check_loaded(std::uint64_t from, std::uint64_t to) const;
  /// Gives the pages of [from, to) back to the page cache; their content stays. Thread: any.
  void forget(std::uint64_t from, std::uint64_t to) const noexcept;

  DiskStream& stream() noexcept { return stream_; }

  /// Readers that use the mapping. Pins are taken under the lock of the FileSet.
  void pin() noexcept { pins_.fetch_add(1, std::memory_order_relaxed); }
  void unpin() noexcept { pins_.fetch_sub(1, std::memory_order_release); }
  bool is_pinned() const noexcept { return pins_.load(std::memory_order_acquire) != 0; }

 private:
  Result<bool> allocate_blocks(std::uint64_t begin, std::uint64_t stop) const;

  std::string path_;
  std::uint64_t base_;
  std::uint64_t bytes_;
  std::uint8_t* data_ = nullptr;
  Fd fd_{};
  std::atomic<std::uint32_t> pins_{0};
  std::atomic<bool> appending_{false};
  DiskStream stream_{};
};

/// Holds a file in its set for a scope.
class FilePin {
 public:
  explicit FilePin(MappedFile* file = nullptr) noexcept
      : file_(file) {}
  FilePin(FilePin&& other) noexcept
      : file_(std::exchange(other.file_, nullptr)) {}
  FilePin& operator=(FilePin&& other) noexcept {
    if (this != &other) {
      drop();
      file_ = std::exchange(other.file_, nullptr);
    }
    return *this;
  }
  FilePin(const FilePin&) = delete;
  FilePin& operator=(const FilePin&) = delete;
  ~FilePin() { drop(); }
  explicit operator bool() const noexcept { return file_ != nullptr; }
  MappedFile* operator->() const noexcept { return file_; }
  MappedFile* get() const noexcept { return file_; }
  /// Hands the pin over: somebody else calls unpin().
  MappedFile* release() noexcept { return std::exchange(file_, nullptr); }

 private:
  void drop() noexcept {
    if (file_ != nullptr) {
      file_->unpin();
    }
  }
  MappedFile* file_;
};

/// The files of one sequence in order, without holes. Thread: any; one small lock, never held over
/// a system call that waits for a disk.
class FileSet {
 public:
  void configure(std::string folder, std::uint64_t file_bytes) {
    folder_ = std::move(folder);
    file_bytes_ = file_bytes;
  }
  /// New files go where this says. Trap: disks do not keep names in one order, and a file without the
  /// one before it is a hole: each name reaches its disk before the next one is made or removed.
  void spread_over(const store_format::FolderSpread* spread) noexcept { spread_ = spread; }

  const std::string& folder() const noexcept { return folder_; }
  std::uint64_t file_bytes() const noexcept { return file_bytes_; }
  std::uint64_t base_of(std::uint64_t pos) const noexcept { return pos - pos % file_bytes_; }

  /// Takes over an existing file that follows the last one. It is mapped at first use.
  void adopt(std::uint64_t base) { adopt(base, folder_); }
  void adopt(std::uint64_t base, const std::string& folder);
  /// The file that starts at base: the existing one, or a new one after the last. Creates the
  /// folder with the first file.
  Result<MappedFile*> ensure(std::uint64_t base);
  /// The file that contains pos, pinned; empty if there is none or it cannot be mapped.
  FilePin pin(std::uint64_t pos);
  /// The same, but kIo for a file that is there and cannot be mapped now: no descriptor may be left.
  Result<FilePin> pin_readable(std::uint64_t pos);
  /// The same, but makes the file if it is the one after the last; never empty.
  Result<FilePin> pin_or_make(std::uint64_t pos);
  FilePin pin_first();
  /// Writes the pages of [from, to) to the disk, file after file.
  /// @return how far it came: less than `to` if a file cannot be mapped now; its pages are not lost. An
  /// error is a failed sync, which cannot be repeated
  Result<std::uint64_t> sync(std::uint64_t from, std::uint64_t to);
  /// Like pin, without pinning: for the thread that alone removes files.
  MappedFile* find(std::uint64_t pos);

  bool empty() const;
  std::size_t count() const;
  std::uint64_t first_base() const;                  ///< 0 without files
  std::uint64_t last_end() const;                    ///< end of the last file; 0 without files
  std::uint64_t next_base(std::uint64_t pos) const;  ///< start of the first file behind pos, or 0

  /// Removes and unlinks the first file unless it is the only one; false also if the system does
  /// not let go of the name. Thread: one at a time. One that readers hold loses its
  /// name too, so nobody else finds it; its memory and blocks stay until reap() after their release.
  /// Better than RocketMQ, where it stays as a hanging file and is unmapped under its readers after
  /// a while (redeleteHangedFileInterval, destroyMapedFileIntervalForcibly; spec: store §2.8, §11).
  bool remove_first();
  /// Unmaps removed files that no reader holds any more; how many are still held.
  std::size_t reap();
  /// Removes and unlinks all files that start at or behind pos. False if a reader holds one; then
  /// nothing is removed.
  bool remove_from(std::uint64_t pos);
  /// Makes what that has removed stay away after a power cut. Fails if a name could not be removed.
  Result<> sync_removals();
  /// Unmaps everything and forgets it; files stay on the disk. False while readers hold files.
  bool clear();
  /// Whether a reader holds the file that contains pos, or a later one.
  bool has_pins_from(std::uint64_t pos) const;

 private:
  const std::string& folder_of(std::uint64_t base) const noexcept {
    return spread_ == nullptr ? folder_ : spread_->folder_of(base / file_bytes_);
  }
  Result<> keep_name(const MappedFile& file) const;
  MappedFile* find_locked(std::uint64_t pos);
  static FilePin pin_locked(MappedFile* file);
  bool has_pins_locked() const;
  void unlink_last();

  std::string folder_{};
  std::uint64_t file_bytes_ = 0;
  const store_format::FolderSpread* spread_ = nullptr;  ///< null: all files lie in folder_
  std::atomic<bool> has_removals_{false};               ///< that are not synced
  std::atomic<int> removal_errno_{0};
  std::mutex making_{};  ///< held while a file is made; before mutex_
  mutable std::mutex mutex_{};
  std::vector<std::unique_ptr<MappedFile>> files_{};
  std::vector<std::unique_ptr<MappedFile>> removed_{};  ///< unlinked, a reader holds them
};

}  // namespace tenon::store_file

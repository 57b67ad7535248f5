// The commit log: one sequence of bytes in mapped files, and its positions (spec: store §2 to §4).
#pragma once

#include "base/mapped_file.h"
#include "log/pending_sums.h"
#include "log/write_buffer.h"

#include "tenon/abi/types.h"
#include "tenon/base/result.h"
#include "tenon/store_format/log_folders.h"

#include <algorithm>
#include <array>
#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <span>
#include <vector>

namespace tenon::store_file {

/// Positions are bytes from the beginning of time. min <= frame_end <= end; durable <= end.
/// Threads: "append" functions belong to the append sequence, reads are for any thread.
class CommitLog {
 public:
  /// @param buffered  appends reach their file only with a sync or write_up_to()
  void configure(const store_format::LogFolders& folders, std::uint64_t file_bytes, bool buffered);
  /// Where new files go; null if there is one folder.
  store_format::FolderSpread* spread() noexcept { return spread_.get(); }
  /// The names of files in all folders reach the disk.
  Result<> sync_folders() const;
  FileSet& files() noexcept { return files_; }
  std::uint64_t file_bytes() const noexcept { return files_.file_bytes(); }

  std::uint64_t min() const noexcept { return min_.load(std::memory_order_acquire); }
  std::uint64_t end() const noexcept { return end_.load(std::memory_order_acquire); }
  std::uint64_t frame_end() const noexcept { return frame_end_.load(std::memory_order_acquire); }
  /// The files have the frames below this.
  std::uint64_t written() const noexcept {
    const std::uint64_t appended = frame_end();  // first: the buffer may get more meanwhile
    return std::min(appended, buffer_.first());
  }
  std::uint64_t durable() const noexcept { return durable_.load(std::memory_order_acquire); }
  std::uint64_t reserved() const noexcept { return reserved_.load(std::memory_order_acquire); }

  /// Until it is lifted, pin_range() refuses the file of that position and later ones. [append]
  void set_fence(std::uint64_t pos) noexcept { fence_.store(pos); }
  void lift_fence() noexcept { fence_.store(UINT64_MAX); }

  /// Up to here append_raw() may have written.
  std::uint64_t raw_end() const noexcept { return raw_end_.load(); }
  void set_raw_end(std::uint64_t pos) noexcept { raw_end_.store(pos); }
  /// Store time of the last append.
  std::int64_t newest_ms() const noexcept { return newest_ms_.load(std::memory_order_relaxed); }
  void set_newest_ms(std::int64_t ms) noexcept { newest_ms_.store(ms, std::memory_order_relaxed); }

  /// Sets all positions after recovery, truncate or reset. No other call runs.
  void set_positions(std::uint64_t min, std::uint64_t end, std::uint64_t durable);
  void set_min(std::uint64_t min) noexcept { min_.store(min, std::memory_order_release); }
  /// Positions after truncate. [append]
  void set_end(std::uint64_t end);

  /// Adds `bytes` of whole frames in one file, closing the one before with a filler if need be. [append]
  /// @param fill  (out, position) writes all of them, the first length word last; may be called twice
  /// @param buffer  if given, `fill` gets that instead of a buffer of the log's own
  /// @param singles  how many single sends share this append
  /// @return where readers find them once they are written; kFull if the disk has no space, kBusy if
  /// it has stalled, and nothing was moved then
  template <class Fill>
  Result<std::uint8_t*> append(std::size_t bytes,
                               const Fill& fill,
                               std::uint8_t* buffer = nullptr,
                               std::size_t singles = 1) {
    if (buffered_) {
      if (!has_room(bytes) || buffer_.is_full_at(end())) [[unlikely]] {
        TENON_TRY(make_buffer_room(bytes));
      }
      std::uint8_t* at = nullptr;
      buffer_.add(*file_, end(), bytes, [&](std::span<std::uint8_t> frames) {
        fill(frames.data(), end());
        at = commit(frames);
      });
      return at;
    }
    if (takes_write(bytes, singles)) {
      const std::span frames = buffer != nullptr ? std::span(buffer, bytes) : stage(bytes);
      fill(frames.data(), end());
      TENON_TRY(const bool written, write_frames(frames));
      if (written) {
        return commit(frames);
      }
    }
    TENON_TRY(std::uint8_t* const at, room(bytes));
    fill(at, end());
    return commit({at, bytes});
  }
  /// Somebody will wait for a sync of the next append, which is slowest through the mapping. [append]
  void expect_sync() noexcept;
  /// Makes written() reach pos. May wait for the disk.
  Result<> write_up_to(std::uint64_t pos);
  /// How many bytes append() takes without beginning a segment. [append]
  std::uint64_t room_in_segment() const noexcept {
    return file_ == nullptr ? 0 : file_->end() - std::min(file_->end(), end() + 8);
  }
  PendingSums& pending_sums() noexcept { return pending_sums_; }
  /// Whether most bytes come in large appends, for which no pages are to be prepared.
  bool writes_prevail() const noexcept { return writes_prevail_.load(std::memory_order_relaxed); }
  /// A write has failed, and what it left behind end() could not be erased. [append]
  bool has_debris() const noexcept { return has_debris_; }
  /// Copies bytes to end() as they are, over file boundaries. Trap: properties have no checksum, so
  /// recovery would take a record whose last bytes are missing. The length word of a frame goes into
  /// the file only when all of it is there. [append]
  /// @return and nothing has moved: kFull; kIncompatible for a log with files of another size; kCorrupt
  /// for what is no frame
  Result<> append_raw(std::span<const tenon_bytes> pieces);
  /// Bytes from phys on of the frame that is not whole yet; none if phys is not in such a one.
  std::vector<std::uint8_t> copy_open_frame(std::uint64_t phys, std::size_t max_bytes);

  /// Makes [reserved, upto) writable in advance, at most `step` bytes per call, creating the next
  /// file when it comes near. True if something was done. Thread: helper.
  /// @param in_bulk  the pages may come as large folios, each of which goes to the disk as a whole
  Result<bool> reserve_ahead(std::uint64_t upto, std::uint64_t step, bool in_bulk);

  /// Has blocks allocated for `bytes` behind end(), and for a file more if the disk has plenty of room, as
  /// far as the next file goes. May wait for the disk. A full one is left to who reserves. Thread: as sync_to().
  void allocate_ahead(std::uint64_t bytes);

  /// Writes zeros ahead of a buffered log whose syncs are small. A sync into blocks that were written
  /// before changes no metadata, so it need not wait for the file system's journal. Thread: as sync_to().
  void zero_ahead();

  /// Hands the next `step` bytes below `upto` to the disk, so that a sync finds little left to do.
  /// Promises nothing. False: less than a step is left. Thread: as sync_to().
  bool start_writeback(std::uint64_t upto, std::uint64_t step);
  /// Brings everything up to `target` to the disk. Thread: one flusher at a time.
  /// @return how far the disk has it: less than `target` if a folder cannot be opened now. An error
  /// is a failed sync, after which nobody knows
  Result<std::uint64_t> sync_to(std::uint64_t target);
  void set_durable(std::uint64_t pos) noexcept { durable_.store(pos, std::memory_order_release); }

  /// The bytes [phys, phys + bytes) if they are inside the log and inside one file.
  /// kIo behind the fence of a cut: they may stay, so they must not be taken for expired.
  Result<FilePin> pin_range(std::uint64_t phys, std::uint64_t bytes, const std::uint8_t*& at);

 private:
  using LengthWord = std::array<std::uint8_t, 4>;
  /// From here on a write costs less than mapping, zeroing and unmapping fresh pages.
  static constexpr std::size_t kWriteFromBytes = std::size_t{16} << 10;
  /// Single sends keep their I/O thread busy, and a write would have it allocate the pages too, which
  /// the helper does for the mapping. So they count one by one, up to this many.
  static constexpr std::size_t kSinglesCounted = 16;

  /// Zeroed, writable room at end(), with space for the filler behind it.
  Result<std::uint8_t*> room(std::size_t bytes) {
    if (has_room(bytes)) [[likely]] {
      return file_->at(end_.load(std::memory_order_relaxed));
    }
    return room_slow(bytes);
  }
  bool has_room(std::size_t bytes) const noexcept {
    const std::uint64_t pos = end_.load(std::memory_order_relaxed);
    return file_ != nullptr && pos + bytes + 8 <= file_->end() &&
           pos + bytes <= reserved_.load(std::memory_order_acquire);
  }
  /// A buffered log needs only blocks, and no pages.
  Result<> reserve(const MappedFile& file, std::uint64_t from, std::uint64_t to) const {
    return buffered_ ? file.allocate(from, to) : file.reserve(from, to);
  }
  void sum_up(std::uint64_t pos, std::span<const std::uint8_t> bytes) noexcept {
    if (file_bytes() % kBlockBytes == 0) {
      pending_sums_.add(pos, bytes);
    }
  }
  /// The frames at end() are complete: readers may see them.
  std::uint8_t* commit(std::span<const std::uint8_t> frames) noexcept {
    const std::uint64_t pos = end_.load(std::memory_order_relaxed);
    const std::size_t bytes = frames.size();
    sum_up(pos, frames);
    end_.store(pos + bytes, std::memory_order_release);
    frame_end_.store(pos + bytes, std::memory_order_release);
    return file_->at(pos);
  }

  // commit_log_buffered.cpp
  Result<> make_buffer_room(std::size_t bytes);

  // commit_log_write.cpp
  bool takes_write(std::size_t bytes, std::size_t singles = 1) noexcept {
    const bool large = bytes >= kWriteFromBytes * std::min(singles, kSinglesCounted);
    return (large || write_credit_ > 0) && weigh_write(bytes, large);
  }
  bool weigh_write(std::size_t bytes, bool large) noexcept;
  bool can_write(std::size_t bytes) const noexcept;
  std::span<std::uint8_t> stage(std::size_t bytes);
  Result<bool> write_frames(std::span<std::uint8_t> frames);
  /// Writes the parts to end(), and then `length`, if any, to frame_end().
  /// @return false: it has failed and left nothing; the mapping will name the cause
  Result<bool> write_parts(std::span<const tenon_bytes> parts, const LengthWord* length);

  Result<bool> write_raw(std::span<const tenon_bytes> pieces,
                         std::uint64_t stop,
                         std::uint64_t open,
                         const LengthWord& first_length);
  Result<> map_raw(std::span<const tenon_bytes> pieces,
                   std::uint64_t stop,
                   std::uint64_t open,
                   const LengthWord& first_length);
  Result<std::uint8_t*> room_slow(std::size_t bytes);
  Result<MappedFile*> begin_file(std::uint64_t base, std::size_t bytes);
  Result<> roll(std::size_t bytes);
  Result<> reserve_here(std::uint64_t upto);
  void raise_reserved(std::uint64_t pos) noexcept;
  Result<> reserve_raw(std::size_t bytes);
  void copy_raw(std::uint64_t pos, std::span<const std::uint8_t> bytes);
  std::vector<std::uint8_t> open_frame_locked(std::uint64_t phys, std::size_t max_bytes);

  FileSet files_;
  std::unique_ptr<store_format::FolderSpread> spread_{};
  MappedFile* file_ = nullptr;  ///< file of end(); append sequence
  bool buffered_ = false;
  WriteBuffer buffer_{};
  std::uint64_t zeroed_ = 0;    ///< end of what zero_ahead() has written
  std::uint64_t zero_due_ = 0;  ///< it has nothing to do while the log ends before this
  std::uint64_t syncs_of_step_ = 0;
  std::vector<std::uint8_t> stage_{};
  std::vector<tenon_bytes> raw_parts_{};
  PendingSums pending_sums_{};
  std::size_t write_credit_ = 0;  ///< large appends add to it, small ones use it up
  bool has_debris_ = false;
  bool open_frame_written_ = false;  ///< the page of its length word may not be reserved
  std::uint64_t synced_base_ = ~std::uint64_t{0};
  std::uint64_t synced_frames_ = 0;  ///< frames from here on may have got their length since
  std::mutex open_mutex_{};
  std::array<std::uint8_t, 4>
      open_length_{};                       ///< of the frame at frame_end(), as far as it has come
  std::vector<std::uint8_t> read_ahead_{};  ///< helper; nobody looks at its bytes
  std::atomic<std::uint64_t> written_back_{0};  ///< end of what start_writeback() has handed on
  std::atomic<std::uint64_t> allocated_{0};     ///< end of what allocate_ahead() has asked for

  // Written by the appender on every frame: its own cache line.
  alignas(64) std::atomic<std::uint64_t> end_{0};
  std::atomic<std::uint64_t> frame_end_{0};
  std::atomic<std::int64_t> newest_ms_{0};
  alignas(64) std::atomic<std::uint64_t> durable_{0};
  std::atomic<std::uint64_t> min_{0};
  std::atomic<std::uint64_t> fence_{UINT64_MAX};
  std::atomic<std::uint64_t> raw_end_{0};
  alignas(64) std::atomic<std::uint64_t> reserved_{0};
  std::atomic<bool> writes_prevail_{false};
};

}  // namespace tenon::store_file

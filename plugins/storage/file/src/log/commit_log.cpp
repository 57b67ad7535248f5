#include "log/commit_log.h"

#include "tenon/base/endian.h"
#include "tenon/proto/message.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstring>
#include <thread>

namespace tenon::store_file {

namespace {
/// The appender reserves in steps of this size when the helper was too slow.
constexpr std::uint64_t kInlineStep = 256u * 1024;
/// How long a file is tried on other disks while who reserves ahead is in the way.
constexpr int kMoveRounds = 1'000;
constexpr std::chrono::microseconds kMovePause{100};
/// Trap: on a disk with less room, blocks that hold nothing yet would have messages deleted by force.
constexpr std::uint64_t kFreePerAllocated = 16;

std::uint64_t free_bytes(const std::string& path) {
  struct statvfs disk{};
  return io().statvfs(path.c_str(), &disk) == 0 ? std::uint64_t{disk.f_bavail} * disk.f_frsize : 0;
}
}  // namespace

void CommitLog::configure(const store_format::LogFolders& folders,
                          std::uint64_t file_bytes,
                          bool buffered) {
  buffered_ = buffered;
  spread_ =
      folders.several() ? std::make_unique<store_format::FolderSpread>(folders.growing) : nullptr;
  files_.configure(folders.growing.front(), file_bytes);
  files_.spread_over(spread_.get());
}

Result<> CommitLog::sync_folders() const {
  if (spread_ == nullptr) {
    return sync_directory(files_.folder());
  }
  for (const std::string& folder : spread_->folders()) {
    TENON_TRY(sync_directory(folder));
  }
  return ok();
}

void CommitLog::set_positions(std::uint64_t min, std::uint64_t end, std::uint64_t durable) {
  min_.store(min, std::memory_order_release);
  durable_.store(durable, std::memory_order_release);
  synced_frames_ = durable;
  set_end(end);
}

void CommitLog::set_end(std::uint64_t end) {
  file_ = files_.find(end);
  if (file_ != nullptr) {
    file_->expect_appends();
  }
  reserved_.store(end, std::memory_order_release);
  allocated_ = written_back_ = zeroed_ = zero_due_ = 0;
  buffer_.clear();
  pending_sums_.clear();
  synced_frames_ = std::min(synced_frames_, end);
  const std::scoped_lock lock(open_mutex_);
  end_.store(end, std::memory_order_release);
  frame_end_.store(end, std::memory_order_release);
}

void CommitLog::raise_reserved(std::uint64_t pos) noexcept {
  std::uint64_t seen = reserved_.load(std::memory_order_relaxed);
  while (seen < pos && !reserved_.compare_exchange_weak(seen, pos, std::memory_order_release)) {
  }
}

/// Pages of file_ up to `upto`, which lies inside it.
Result<> CommitLog::reserve_here(std::uint64_t upto) {
  const std::uint64_t from =
      std::max(reserved_.load(std::memory_order_relaxed), end_.load(std::memory_order_relaxed));
  if (upto <= from) {
    return ok();
  }
  // Trap: a store to a page without a block on a full disk is a SIGBUS (spec: store §2.1).
  const std::uint64_t stop = std::min(std::max(upto, from + kInlineStep), file_->end());
  if (reserve(*file_, from, stop)) {
    raise_reserved(stop);
    return ok();
  }
  TENON_TRY(reserve(*file_, from, upto));
  raise_reserved(std::min(page_up(upto - file_->base()) + file_->base(), file_->end()));
  return ok();
}

Result<std::uint8_t*> CommitLog::room_slow(std::size_t bytes) {
  if (bytes + 8 > file_bytes()) {
    return Error{
        Errc::kInvalid,
        fmt::format(
            "a record of {} bytes does not fit into a log file of {} bytes (commitlog_file)",
            bytes,
            file_bytes())};
  }
  const std::uint64_t pos = end_.load(std::memory_order_relaxed);
  if (file_ == nullptr || pos == file_->end()) {
    TENON_TRY(file_, begin_file(files_.base_of(pos), bytes));
  } else if (pos + bytes + 8 > file_->end()) {
    TENON_TRY(roll(bytes));
  }
  const std::uint64_t at = end_.load(std::memory_order_relaxed);
  if (const auto reserved = reserve_here(at + bytes); !reserved) {
    // This disk is full; another one may not be. What was reserved has room for the filler mostly.
    if (reserved.error().code != Errc::kFull || spread_ == nullptr ||
        !spread_->mark_full(file_->path())) {
      return reserved.error();
    }
    TENON_TRY(roll(bytes));
    TENON_TRY(reserve_here(file_->base() + bytes));
    return file_->at(file_->base());
  }
  return file_->at(at);
}

/// The file that starts there, with space for its first bytes. On a full disk that is not the only one
/// it is made once more on another one.
Result<MappedFile*> CommitLog::begin_file(std::uint64_t base, std::size_t bytes) {
  TENON_TRY(MappedFile * file, files_.ensure(base));
  if (reserved() >= base + bytes) {
    return file;
  }
  Result<> got = reserve(*file, base, base + bytes);
  for (int round = 0; got.has_error() && round < kMoveRounds; ++round) {
    if (got.error().code != Errc::kFull || spread_ == nullptr ||
        !spread_->mark_full(file->path())) {
      break;
    }
    // Trap: who reserves ahead may hold the file, or just make it again on the full disk.
    if (!files_.remove_from(base)) {
      std::this_thread::sleep_for(kMovePause);
      continue;
    }
    reserved_.store(std::min(reserved(), base), std::memory_order_release);
    TENON_TRY(file, files_.ensure(base));
    got = reserve(*file, base, base + bytes);
  }
  TENON_TRY(std::move(got));
  return file;
}

/// Closes the current file with a filler: its length counts what is left including itself. All
/// space that is needed, also for the `bytes` behind it, is there before anything moves.
Result<> CommitLog::roll(std::size_t bytes) {
  const std::uint64_t pos = end_.load(std::memory_order_relaxed);
  TENON_TRY(MappedFile * next, begin_file(file_->end(), bytes));
  const auto put_filler = [&](std::uint8_t* at) {
    store_be(at + 4, proto::kBlankMagic);
    std::atomic_signal_fence(std::memory_order_seq_cst);
    store_be(at, static_cast<std::uint32_t>(file_->end() - pos));
  };
  if (const auto reserved = reserve_here(pos + 8)) {
    put_filler(file_->at(pos));
  } else {  // a written append has left a block with room, in a page that cannot be reserved
    put_filler(stage(8).data());
    TENON_TRY(const bool written, write_frames(stage(8)));
    if (!written) {
      return reserved.error();
    }
  }
  sum_up(pos, {file_->at(pos), kBlockBytes - pos % kBlockBytes});
  end_.store(next->base(), std::memory_order_release);
  frame_end_.store(next->base(), std::memory_order_release);
  file_ = next;
  return ok();
}

Result<bool> CommitLog::reserve_ahead(std::uint64_t upto, std::uint64_t step, bool in_bulk) {
  const std::uint64_t pos = std::max(reserved(), end());
  if (pos >= upto) {
    return false;
  }
  TENON_TRY(const FilePin pin, files_.pin_or_make(pos));
  const std::uint64_t stop = std::min({upto, pos + step, pin->end()});
  if (in_bulk) {
    // Faults bring pages one by one. Sequential reads have the system's read-ahead bring large folios,
    // which cost a third to map, dirty and write. What fails here fails again in reserve().
    read_ahead_.resize(stop - pos);
    static_cast<void>(io().pread(
        pin->fd(), read_ahead_.data(), read_ahead_.size(), static_cast<off_t>(pos - pin->base())));
  }
  pin->await_thaw();
  TENON_TRY(reserve(*pin.get(), pos, stop));
  raise_reserved(stop);
  return true;
}

/// Trap: a page without a block is reserved under a lock of the file, which ext4 holds for writeback
/// while it waits for the disk: 100 ms and more. A page that has its block mostly needs no lock. To allocate
/// holds that lock, too: so it is done a file ahead, where nobody reserves yet.
void CommitLog::allocate_ahead(std::uint64_t bytes) {
  const std::uint64_t pos = end();
  // Trap: one empty file at most. Java recovers from the third last, which must not be one.
  const std::uint64_t limit = files_.base_of(pos == 0 ? 0 : pos - 1) + 2 * file_bytes();
  std::uint64_t from = std::max(allocated_.load(), pos);
  while (from < std::min(pos + bytes + file_bytes(), limit)) {
    const auto pin = files_.pin_or_make(from);
    if (!pin) {
      return;
    }
    const MappedFile& file = *pin.value().get();
    const std::uint64_t spare = free_bytes(file.path()) / kFreePerAllocated;
    if (from >= pos + bytes && spare < bytes + file_bytes()) {
      return;
    }
    const std::uint64_t stop = std::min(from + bytes / 2, file.end());
    if (spare >= bytes) {
      static_cast<void>(io().fallocate(
          file.fd(), 0, static_cast<off_t>(from - file.base()), static_cast<off_t>(stop - from)));
    }
    allocated_ = from = stop;
  }
}

bool CommitLog::start_writeback(std::uint64_t upto, std::uint64_t step) {
  const std::uint64_t from = std::max({written_back_.load(), durable(), min()});
  const FilePin pin = from + step <= std::min(upto, end()) ? files_.pin(from) : FilePin{};
  if (!pin) {
    return false;
  }
  const std::uint64_t stop = std::min(from + step, pin->end());
  written_back_ = stop;
  pin->start_writeback(from, stop);
  return true;
}

Result<std::uint64_t> CommitLog::sync_to(std::uint64_t target) {
  const std::uint64_t whole = std::min(frame_end(), target);
  std::uint64_t from = std::min(durable(), synced_frames_);
  while (from < target) {
    const FilePin pin = files_.pin(from);
    if (!pin) {
      from = files_.next_base(from);
      if (from == 0) {
        break;
      }
      continue;
    }
    const std::uint64_t stop = std::min(target, pin->end());
    TENON_TRY(pin->sync(from, stop));
    if (pin->base() != synced_base_) {  // a new name, once
      auto named = sync_directory(store_format::folder_of_file(pin->path()));
      if (!named && was_not_tried(named.error())) {
        return std::max(from, durable());
      }
      TENON_TRY(std::move(named));
      synced_base_ = pin->base();
    }
    from = stop;
  }
  synced_frames_ = whole;
  return target;
}

Result<FilePin> CommitLog::pin_range(std::uint64_t phys,
                                     std::uint64_t bytes,
                                     const std::uint8_t*& at) {
  if (phys < min() || phys + bytes < phys) {
    return FilePin{};
  }
  FilePin pin = files_.pin(phys);
  // Trap: in this order. A cut sets the fence, waits for the pins, moves the end, and lifts it.
  // It may have removed the file by now.
  if ((pin ? pin->end() : phys + 1) > fence_.load()) {
    return Error{Errc::kIo, "the log is being truncated there"};
  }
  if (!pin || phys + bytes > std::min({pin->end(), end(), buffer_.first()})) {
    return FilePin{};
  }
  at = pin->at(phys);
  return pin;
}

}  // namespace tenon::store_file

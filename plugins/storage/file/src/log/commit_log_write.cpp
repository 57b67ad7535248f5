// Large appends go into the file by a system call. Through the mapping each fresh page is zeroed,
// faulted in, filled and unmapped again, which costs several times as much. Readers keep the mapping.
#include "log/commit_log.h"

#include <algorithm>
#include <cerrno>

namespace tenon::store_file {
namespace {

/// A larger append is rare, and not worth keeping a buffer for.
constexpr std::size_t kStageMaxBytes = std::size_t{5} << 20;
constexpr std::size_t kWriteCreditMax = std::size_t{1} << 20;
/// The two calls for a small append cost as much as mapping this many bytes.
constexpr std::size_t kSmallWriteCost = std::size_t{4} << 10;

}  // namespace

/// Small appends among large ones are written too: each would have pages reserved far ahead.
bool CommitLog::weigh_write(std::size_t bytes, bool large) noexcept {
  write_credit_ = large ? std::min(write_credit_ + bytes, kWriteCreditMax)
                        : write_credit_ - std::min(write_credit_, kSmallWriteCost);
  const bool prevail = write_credit_ > kWriteCreditMax / 2;
  if (prevail != writes_prevail()) {
    writes_prevail_.store(prevail, std::memory_order_relaxed);
  }
  return (large || prevail) && end() + bytes > reserved() && can_write(bytes);
}

bool CommitLog::can_write(std::size_t bytes) const noexcept {
  return bytes > 0 && bytes <= kStageMaxBytes && bytes <= room_in_segment();
}

void CommitLog::expect_sync() noexcept {
  write_credit_ = kWriteCreditMax;
}

std::span<std::uint8_t> CommitLog::stage(std::size_t bytes) {
  if (stage_.size() < bytes) {
    stage_.resize(bytes);
  }
  return std::span(stage_).first(bytes);
}

Result<bool> CommitLog::write_frames(std::span<std::uint8_t> frames) {
  LengthWord length{};
  std::swap_ranges(length.begin(), length.end(), frames.begin());
  const tenon_bytes all{frames.data(), frames.size()};
  Result<bool> written = write_parts({&all, 1}, &length);
  std::ranges::copy(length, frames.begin());
  return written;
}

/// Trap: a killed process leaves any prefix of a write, so the length word has a call of its own.
/// Trap: what a failed write leaves holds sound records, and a later append might end where one begins.
Result<bool> CommitLog::write_parts(std::span<const tenon_bytes> parts, const LengthWord* length) {
  std::size_t bytes = 0;
  std::size_t done = 0;
  for (auto part = parts.begin(); part != parts.end() && done == bytes; ++part) {
    done += file_->write(end() + done, {part->ptr, part->len});
    bytes += part->len;
  }
  const std::size_t of_length =
      done == bytes && length != nullptr ? file_->write(frame_end(), *length) : 0;
  if (done == bytes && (length == nullptr || of_length == length->size())) {
    return true;
  }
  const int error = errno;
  if (file_->write_zeros(frame_end(), of_length) && file_->write_zeros(end(), done)) {
    return false;
  }
  has_debris_ = true;
  return os_error("write " + file_->path(), error, Errc::kIo);
}

}  // namespace tenon::store_file

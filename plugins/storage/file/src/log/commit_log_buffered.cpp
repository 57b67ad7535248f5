// The log under synchronous flush, where the time of a sync is the time of a send.
#include "log/commit_log.h"

#include <algorithm>
#include <utility>

namespace tenon::store_file {
namespace {

constexpr std::uint64_t kZeroStep = std::uint64_t{256} << 10;
/// Larger syncs gain less than it costs to write twice. A disk that is short of bandwidth has those.
constexpr std::uint64_t kZeroedSyncMaxBytes = std::uint64_t{64} << 10;

}  // namespace

/// The file system is called only if it has just taken a write, since it may be frozen.
Result<> CommitLog::make_buffer_room(std::size_t bytes) {
  TENON_TRY(const WriteBuffer::WriteLock lock, buffer_.lock_unless_stalled());
  TENON_TRY(buffer_.write_out(lock));
  TENON_TRY(room(bytes));
  return ok();
}

Result<> CommitLog::write_up_to(std::uint64_t pos) {
  if (pos <= buffer_.first()) {
    return ok();
  }
  const WriteBuffer::WriteLock lock = buffer_.lock();
  return pos <= buffer_.first() ? ok() : buffer_.write_out(lock);
}

void CommitLog::zero_ahead() {
  ++syncs_of_step_;
  if (!buffered_ || end() < zero_due_) {
    return;
  }
  const WriteBuffer::WriteLock lock = buffer_.lock();
  const std::uint64_t pos = end();
  const std::uint64_t grown = pos + kZeroStep - std::exchange(zero_due_, pos + kZeroStep);
  if (grown > std::exchange(syncs_of_step_, 0) * kZeroedSyncMaxBytes) {
    return;
  }
  const std::uint64_t from = std::max(zeroed_, pos);
  const FilePin file = from < reserved() ? files_.pin(from) : FilePin{};
  if (!file) {
    return;
  }
  zeroed_ = std::max(from, std::min({(pos / kZeroStep + 3) * kZeroStep, reserved(), file->end()}));
  if (from < zeroed_ && file->write_zeros(from, zeroed_ - from)) {
    file->start_writeback(from, zeroed_);
  }
}

}  // namespace tenon::store_file

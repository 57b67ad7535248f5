// Bytes of another broker's log, in pieces that need not end with a frame.
#include "log/commit_log.h"

#include "tenon/base/endian.h"
#include "tenon/proto/message.h"
#include "tenon/store/record.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <utility>

namespace tenon::store_file {

namespace {

constexpr std::size_t kLengthWordBytes = 4;
/// Of a record: up to the end of the position that it says it has.
constexpr std::size_t kCheckedHeadBytes = proto::kRecordPhysOffsetAt + 8;

/// Pieces that lie one after the other in the log, read from front to back.
class RawPieces {
 public:
  RawPieces(std::uint64_t begin, std::span<const tenon_bytes> pieces) noexcept
      : begin_(begin),
        pieces_(pieces) {}

  /// Fills what the pieces have of [pos, pos + out.size()); pos never falls from call to call.
  void read(std::uint64_t pos, std::span<std::uint8_t> out) noexcept {
    while (!pieces_.empty() && begin_ + pieces_.front().len <= pos) {
      begin_ += pieces_.front().len;
      pieces_ = pieces_.subspan(1);
    }
    std::uint64_t at = begin_;
    for (auto piece = pieces_.begin(); piece != pieces_.end() && at < pos + out.size(); ++piece) {
      const std::uint64_t from = std::max(at, pos);
      const std::uint64_t to = std::min<std::uint64_t>(at + piece->len, pos + out.size());
      if (from < to) {
        std::memcpy(&out[from - pos], piece->ptr + (from - at), to - from);
      }
      at += piece->len;
    }
  }

 private:
  std::uint64_t begin_;
  std::span<const tenon_bytes> pieces_;
};

/// The length of the frame at pos, if a log with files of that size can have it there.
/// @param head  at least its length and magic
Result<std::uint64_t> check_raw_head(std::span<const std::uint8_t> head,
                                     std::uint64_t pos,
                                     std::uint64_t file_bytes) {
  const std::uint64_t bytes = load_be<std::uint32_t>(head.data());
  const auto magic = load_be<std::int32_t>(&head[kLengthWordBytes]);
  const std::uint64_t room = file_bytes - pos % file_bytes;
  const bool blank = magic == proto::kBlankMagic;
  const bool record = (magic == proto::kMessageMagicV1 || magic == proto::kMessageMagicV2) &&
                      bytes >= store::kRecordMinBytes - 1;
  if (!blank && !record) {
    return Error{Errc::kCorrupt,
                 fmt::format("no record begins at position {} of the replicated log (length {}, "
                             "magic {:#010x}): it is damaged, or not the log that this one copies",
                             pos,
                             bytes,
                             static_cast<std::uint32_t>(magic))};
  }
  if (record && head.size() == kCheckedHeadBytes) {
    if (const auto own = load_be<std::uint64_t>(&head[proto::kRecordPhysOffsetAt]); own != pos) {
      return Error{
          Errc::kCorrupt,
          fmt::format("the replicated record at position {} says that it lies at {}", pos, own)};
    }
  }
  if (blank ? bytes != room : bytes + store::kBlankBytes > room) {
    return Error{
        Errc::kIncompatible,
        fmt::format(
            "the replicated log has segments of another size than the {} bytes "
            "here: {} at position {} ends at {}, the segment at {}; set "
            "commitlog_file to the size of the master's files "
            "(mappedFileSizeCommitLog), move this store aside, and begin with an empty store",
            file_bytes,
            blank ? "the filler" : "the record",
            pos,
            pos + bytes,
            pos + room)};
  }
  return bytes;
}

}  // namespace

/// So that the copy cannot fail half-way.
Result<> CommitLog::reserve_raw(std::size_t bytes) {
  const std::uint64_t stop = end() + bytes;
  for (std::uint64_t pos = end(); pos < stop;) {
    TENON_TRY(const MappedFile* file, files_.ensure(files_.base_of(pos)));
    const std::uint64_t here = std::min(stop, file->end());
    if (here > reserved()) {
      TENON_TRY(reserve(*file, pos, here));
    }
    pos = here;
  }
  raise_reserved(stop);
  return ok();
}

/// Into what is reserved.
void CommitLog::copy_raw(std::uint64_t pos, std::span<const std::uint8_t> bytes) {
  while (!bytes.empty()) {
    const MappedFile* file = files_.find(pos);
    const auto here = std::min<std::size_t>(bytes.size(), file->end() - pos);
    std::memcpy(file->at(pos), bytes.data(), here);
    pos += here;
    bytes = bytes.subspan(here);
  }
}

/// @param open  where the frame begins that stays incomplete, or `stop`
Result<bool> CommitLog::write_raw(std::span<const tenon_bytes> pieces,
                                  std::uint64_t stop,
                                  std::uint64_t open,
                                  const LengthWord& first_length) {
  const std::uint64_t begin = end();
  if (!(buffered_ ? can_write(stop - begin) : takes_write(stop - begin))) {
    return false;
  }
  static constexpr LengthWord kNoLength{};
  raw_parts_.clear();
  std::uint64_t pos = begin;
  for (const tenon_bytes& piece : pieces) {
    const std::uint64_t piece_end = pos + piece.len;
    const auto take_until = [&](std::uint64_t until, bool is_length) {
      if (until = std::min(until, piece_end); pos < until) {
        raw_parts_.push_back(
            {is_length ? kNoLength.data() : piece.ptr + piece.len - (piece_end - pos),
             until - pos});
        pos = until;
      }
    };
    take_until(frame_end() + kLengthWordBytes, true);
    take_until(open, false);
    take_until(open + kLengthWordBytes, true);
    take_until(stop, false);
  }
  if (stop - begin < raw_parts_.size() * kWriteFromBytes) {  // a copy is cheaper than the calls
    const std::span<std::uint8_t> staged = stage(stop - begin);
    RawPieces(begin, raw_parts_).read(begin, staged);
    raw_parts_.assign(1, {staged.data(), staged.size()});
  }
  return write_parts(raw_parts_, open > frame_end() ? &first_length : nullptr);
}

Result<> CommitLog::map_raw(std::span<const tenon_bytes> pieces,
                            std::uint64_t stop,
                            std::uint64_t open,
                            const LengthWord& first_length) {
  const std::uint64_t first = frame_end();
  if (open_frame_written_ && first < end()) {
    TENON_TRY(file_->reserve(first, first + kLengthWordBytes));
  }
  TENON_TRY(reserve_raw(stop - end()));
  std::uint64_t at = end();
  for (const tenon_bytes& piece : pieces) {
    const auto copy = [&](std::uint64_t from, std::uint64_t to) {
      from = std::max(from, at);
      to = std::min<std::uint64_t>(to, at + piece.len);
      if (from < to) {
        copy_raw(from, {piece.ptr + (from - at), to - from});
      }
    };
    copy(first + kLengthWordBytes, open);
    copy(open + kLengthWordBytes, stop);
    at += piece.len;
  }
  if (open > first) {
    std::atomic_signal_fence(std::memory_order_seq_cst);
    copy_raw(first, first_length);
  }
  return ok();
}

Result<> CommitLog::append_raw(std::span<const tenon_bytes> pieces) {
  const WriteBuffer::WriteLock writing = buffer_.lock();
  TENON_TRY(buffer_.write_out(writing));
  const std::scoped_lock lock(open_mutex_);
  const std::uint64_t begin = end();
  const std::uint64_t first = frame_end();
  std::uint64_t stop = begin;
  for (const tenon_bytes& piece : pieces) {
    stop += piece.len;
  }

  std::array<std::uint8_t, kCheckedHeadBytes> head{};
  std::ranges::copy(open_frame_locked(first, head.size()), head.begin());
  RawPieces incoming(begin, pieces);
  std::array<std::uint8_t, kLengthWordBytes> first_length{};
  std::uint64_t open = first;  // the frame that is not whole
  while (true) {
    const auto have = std::span(head).first(std::min<std::size_t>(head.size(), stop - open));
    incoming.read(open, have);
    if (open == first) {
      std::copy_n(head.begin(), first_length.size(), first_length.begin());
    }
    if (have.size() < store::kBlankBytes) {
      break;
    }
    TENON_TRY(const std::uint64_t bytes, check_raw_head(have, open, file_bytes()));
    if (open + bytes > stop) {
      break;
    }
    open += bytes;
  }
  TENON_TRY(const bool written, write_raw(pieces, stop, open, first_length));
  if (!written) {
    TENON_TRY(map_raw(pieces, stop, open, first_length));
  }
  for (std::uint64_t pos = begin; const tenon_bytes& piece : pieces) {
    sum_up(std::exchange(pos, pos + piece.len), {piece.ptr, piece.len});
  }
  open_frame_written_ = written || (open_frame_written_ && open == first);
  std::copy_n(head.begin(), open_length_.size(), open_length_.begin());
  file_ = files_.find(stop);
  end_.store(stop, std::memory_order_release);
  frame_end_.store(open, std::memory_order_release);
  return ok();
}

std::vector<std::uint8_t> CommitLog::copy_open_frame(std::uint64_t phys, std::size_t max_bytes) {
  const std::scoped_lock lock(open_mutex_);
  return open_frame_locked(phys, max_bytes);
}

std::vector<std::uint8_t> CommitLog::open_frame_locked(std::uint64_t phys, std::size_t max_bytes) {
  const std::uint64_t stop = std::min<std::uint64_t>(end(), phys + max_bytes);
  const std::uint64_t open = frame_end();
  const FilePin file = phys >= open && phys < stop ? files_.pin(phys) : FilePin{};
  if (!file) {
    return {};
  }
  std::vector<std::uint8_t> bytes(file->at(phys), file->at(stop));
  if (load_be<std::uint32_t>(file->at(open)) == 0) {  // else commit() is between its two steps
    for (std::uint64_t pos = phys; pos < std::min(stop, open + kLengthWordBytes); ++pos) {
      bytes[pos - phys] = open_length_[pos - open];
    }
  }
  return bytes;
}

}  // namespace tenon::store_file

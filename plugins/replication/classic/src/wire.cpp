#include "wire.h"

#include "tenon/base/check.h"
#include "tenon/base/endian.h"
#include "tenon/proto/message.h"

#include <algorithm>
#include <cstring>

namespace tenon::classic {
namespace {

constexpr std::size_t kEntryHeadBytes = 8;  // length and magic; all that a filler needs
constexpr std::size_t kRecordMinBytes = 91;
constexpr std::size_t kRecordOffsetAt = 28;
constexpr std::size_t kReceiveBytes = std::size_t{256} << 10;
constexpr std::uint64_t kWindowBytes = std::uint64_t{1} << 20;

Header encode_header(std::uint64_t offset, std::size_t bytes) noexcept {
  Header header;
  store_be(header.data(), offset);
  store_be(header.data() + 8, static_cast<std::uint32_t>(bytes));
  return header;
}

std::size_t body_bytes_of(const Header& header) noexcept {
  return load_be<std::uint32_t>(header.data() + 8);
}

}  // namespace

Report encode_report(std::uint64_t end) noexcept {
  Report report;
  store_be(report.data(), end);
  return report;
}

Entry peek_entry(Bytes in) noexcept {
  if (in.size() < kEntryHeadBytes) {
    return {};
  }
  const auto bytes = load_be<std::uint32_t>(in.data());
  const auto magic = load_be<std::int32_t>(in.data() + 4);
  if (magic == proto::kBlankMagic && bytes >= kEntryHeadBytes) {
    return {Entry::kFiller, bytes};
  }
  const bool known = magic == proto::kMessageMagicV1 || magic == proto::kMessageMagicV2;
  return known && bytes >= kRecordMinBytes ? Entry{Entry::kRecord, bytes} : Entry{};
}

std::optional<std::uint64_t> ReportReader::feed(Bytes in) noexcept {
  std::optional<std::uint64_t> last;
  for (const std::uint8_t byte : in) {
    partial_[filled_++] = byte;
    if (filled_ == kReportBytes) {
      if (const auto word = load_be<std::uint64_t>(partial_.data()); word == kAccessControlMark) {
        saw_mark_ = true;
      } else if (word == kCompressedBatchesMark) {
        saw_batches_mark_ = true;
      } else {
        last = word;
      }
      filled_ = 0;
    }
  }
  return last;
}

std::uint32_t FrameWriter::window() const noexcept {
  const std::uint64_t frames =
      std::clamp<std::uint64_t>(kWindowBytes / frame_bytes_, 1, kFramesPerWrite);
  return static_cast<std::uint32_t>(frames * frame_bytes_);
}

void FrameWriter::add_heartbeat() noexcept {
  TENON_CHECK(!in_frame(), "a heartbeat would land in the replica's log");
  header_ = encode_header(next_, 0);
  header_left_ = kHeaderBytes;
}

std::span<iovec> FrameWriter::plan(Bytes log) noexcept {
  std::size_t count = 0;
  const auto add = [&](Bytes piece) {
    if (!piece.empty()) {
      pieces_[count++] = {const_cast<std::uint8_t*>(piece.data()), piece.size()};
    }
  };
  add(Bytes(header_).last(header_left_));
  std::size_t at = std::min(body_left_, log.size());
  add(log.first(at));
  for (std::size_t i = 0; i < kFramesPerWrite && at < log.size(); ++i) {
    const std::size_t bytes = std::min<std::size_t>(frame_bytes_, log.size() - at);
    planned_[i] = encode_header(next_ + at, bytes);
    add(planned_[i]);
    add(log.subspan(at, bytes));
    at += bytes;
  }
  return {pieces_.data(), count};
}

void FrameWriter::written(std::size_t bytes) noexcept {
  for (std::size_t i = 0;; ++i) {
    const std::size_t of_header = std::min(bytes, header_left_);
    const std::size_t of_body = std::min(bytes - of_header, body_left_);
    header_left_ -= of_header;
    body_left_ -= of_body;
    next_ += of_body;
    bytes -= of_header + of_body;
    if (bytes == 0) {
      return;
    }
    TENON_CHECK(i < kFramesPerWrite, "more frames were written than planned");
    header_ = planned_[i];
    header_left_ = kHeaderBytes;
    body_left_ = body_bytes_of(header_);
  }
}

std::span<std::uint8_t> FrameReader::room() {
  if (buffer_.size() < filled_ + kReceiveBytes) {
    buffer_.resize(filled_ + 2 * kReceiveBytes);
  }
  return {buffer_.data() + filled_, kReceiveBytes};
}

StreamFault FrameReader::received(std::size_t bytes) noexcept {
  TENON_CHECK(filled_ + bytes <= buffer_.size(), "more was received than room() has offered");
  const StreamFault of_frames = strip_headers(bytes);
  const StreamFault of_records = find_whole();
  return of_records != StreamFault::kNone ? of_records : of_frames;
}

StreamFault FrameReader::strip_headers(std::size_t bytes) noexcept {
  const std::uint8_t* in = buffer_.data() + filled_;
  while (bytes > 0) {
    std::size_t taken = std::min(bytes, body_left_);
    if (taken > 0) {
      std::memmove(buffer_.data() + filled_, in, taken);
      filled_ += taken;
      body_left_ -= taken;
    } else {
      taken = std::min(bytes, kHeaderBytes - header_filled_);
      std::memcpy(header_.data() + header_filled_, in, taken);
      header_filled_ += taken;
    }
    in += taken;
    bytes -= taken;
    if (header_filled_ == kHeaderBytes) {
      if (const StreamFault fault = begin_frame(); fault != StreamFault::kNone) {
        return fault;
      }
    }
  }
  return StreamFault::kNone;
}

StreamFault FrameReader::begin_frame() noexcept {
  const auto offset = load_be<std::uint64_t>(header_.data());
  if (offset > INT64_MAX / 2 || (placed_ && offset != end())) {
    return StreamFault::kOffset;
  }
  if (!placed_) {
    if (offset % segment_bytes_ != 0) {
      return StreamFault::kSegmentSize;
    }
    begin_ = offset;
    placed_ = true;
  }
  header_filled_ = 0;
  body_left_ = body_bytes_of(header_);
  return StreamFault::kNone;
}

StreamFault FrameReader::find_whole() noexcept {
  while (filled_ - whole_ >= kEntryHeadBytes) {
    const Bytes rest(buffer_.data() + whole_, filled_ - whole_);
    const std::uint64_t offset = begin_ + whole_;
    const std::uint64_t in_segment = segment_bytes_ - offset % segment_bytes_;
    const Entry entry = peek_entry(rest);
    if (entry.kind == Entry::kNone) {
      return StreamFault::kNoRecord;
    }
    if (entry.kind == Entry::kFiller ? entry.bytes != in_segment
                                     : entry.bytes + kEntryHeadBytes > in_segment) {
      return StreamFault::kSegmentSize;
    }
    if (entry.bytes > rest.size()) {
      break;
    }
    if (entry.kind == Entry::kRecord) {
      if (load_be<std::uint64_t>(rest.data() + kRecordOffsetAt) != offset) {
        return StreamFault::kNoRecord;
      }
      last_record_ = offset;
    }
    whole_ += entry.bytes;
  }
  return StreamFault::kNone;
}

void FrameReader::consume() noexcept {
  if (whole_ > 0) {
    TENON_CHECK(placed_ && whole_ <= filled_, "the replica would skip bytes");
    std::memmove(buffer_.data(), buffer_.data() + whole_, filled_ - whole_);
    begin_ += whole_;
    filled_ -= whole_;
    whole_ = 0;
  }
}

}  // namespace tenon::classic

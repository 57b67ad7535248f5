// The bytes on the HA port, without sockets. All numbers are big-endian.
//
//   replica to master, a report:  u64 end of the replica's log
//   master to replica, a frame:   u64 log offset, u32 size (0: a heartbeat), so many bytes of the log
//
// A replica with access control says so in its first write: a report, the mark, and the report again.
// A master that does not know the mark reads only the last report of a write. A replica that cannot
// follow for lack of access control sends only the other mark, and leaves. A third mark, sent the same
// way to a Tenon master, says that the replica reads compressed batches.
//
// Frames are cut by size, not between records, and carry the filler at the end of a segment too.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include <sys/uio.h>

namespace tenon::classic {

using Bytes = std::span<const std::uint8_t>;

inline constexpr std::size_t kReportBytes = 8;
inline constexpr std::size_t kHeaderBytes = 12;
using Report = std::array<std::uint8_t, kReportBytes>;
using Header = std::array<std::uint8_t, kHeaderBytes>;

/// No log is that long, and to RocketMQ they are negative.
inline constexpr std::uint64_t kAccessControlMark = 0xff54'454e'4143'4c31;
inline constexpr std::uint64_t kNoAccessControlMark = kAccessControlMark - 1;
inline constexpr std::uint64_t kCompressedBatchesMark = 0xff54'454e'4241'5431;

Report encode_report(std::uint64_t end) noexcept;

/// What starts at a place of the log.
struct Entry {
  enum Kind : std::uint8_t { kNone, kRecord, kFiller };
  Kind kind = kNone;
  std::uint32_t bytes = 0;
};
/// Judges by length and magic, the first 8 bytes; kNone if there are fewer.
Entry peek_entry(Bytes in) noexcept;

/// The master's reader.
class ReportReader {
 public:
  /// The last report that these bytes complete; earlier ones are outdated.
  std::optional<std::uint64_t> feed(Bytes in) noexcept;
  bool saw_mark() const noexcept { return saw_mark_; }
  bool saw_batches_mark() const noexcept { return saw_batches_mark_; }

 private:
  bool saw_mark_ = false;
  bool saw_batches_mark_ = false;
  Report partial_{};
  std::size_t filled_ = 0;
};

/// The master's writer. It keeps no pointer into the log between two writes.
class FrameWriter {
 public:
  FrameWriter(std::uint64_t start, std::uint32_t frame_bytes) noexcept
      : next_(start),
        frame_bytes_(frame_bytes) {}

  /// Offset of the first byte of the log that is not written yet.
  std::uint64_t next() const noexcept { return next_; }
  bool in_frame() const noexcept { return header_left_ > 0 || body_left_ > 0; }
  /// How much of the log one write can use.
  std::uint32_t window() const noexcept;
  /// Only between frames.
  void add_heartbeat() noexcept;
  /// What to write, given the log from next() on. Valid until the next call.
  std::span<iovec> plan(Bytes log) noexcept;
  /// So many bytes of the last plan went out.
  void written(std::size_t bytes) noexcept;

 private:
  static constexpr std::size_t kFramesPerWrite = 32;

  std::uint64_t next_;
  std::uint32_t frame_bytes_;
  Header header_{};  ///< of the frame that is being written
  std::size_t header_left_ = 0;
  std::size_t body_left_ = 0;
  std::array<Header, kFramesPerWrite> planned_{};
  std::array<iovec, 2 * kFramesPerWrite + 2> pieces_{};
};

enum class StreamFault : std::uint8_t {
  kNone,
  kOffset,       ///< a frame does not continue the one before
  kNoRecord,     ///< the bytes are no record of this place
  kSegmentSize,  ///< they come from a log with segments of another size
};

/// The replica's reader. It hands out whole records only, so the replica's log never ends inside one,
/// and it checks each of them before it is appended.
class FrameReader {
 public:
  /// @param start  where the stream must begin; without it, at the start of any segment
  FrameReader(std::optional<std::uint64_t> start, std::uint64_t segment_bytes)
      : segment_bytes_(segment_bytes),
        begin_(start.value_or(0)),
        placed_(start.has_value()) {}

  /// Where to receive into.
  std::span<std::uint8_t> room();
  /// So many bytes were put into room(). After a fault, whole() has what came before it and the
  /// reader is of no further use.
  StreamFault received(std::size_t bytes) noexcept;

  /// Whether it is known where the stream begins.
  bool placed() const noexcept { return placed_; }
  /// Whole records and fillers, and their offset.
  Bytes whole() const noexcept { return {buffer_.data(), whole_}; }
  std::uint64_t begin() const noexcept { return begin_; }
  /// Offset of the last whole record so far.
  std::optional<std::uint64_t> last_record() const noexcept { return last_record_; }
  /// Offset behind the last byte that came, also of an incomplete record.
  std::uint64_t end() const noexcept { return begin_ + filled_; }
  /// Forgets whole().
  void consume() noexcept;

 private:
  StreamFault strip_headers(std::size_t bytes) noexcept;
  StreamFault begin_frame() noexcept;
  StreamFault find_whole() noexcept;

  std::uint64_t segment_bytes_;
  std::uint64_t begin_;  ///< log offset of buffer_[0]
  bool placed_;
  std::vector<std::uint8_t> buffer_;  ///< bytes of the log, without frame headers
  std::size_t filled_ = 0;
  std::size_t whole_ = 0;
  std::optional<std::uint64_t> last_record_;
  Header header_{};
  std::size_t header_filled_ = 0;
  std::size_t body_left_ = 0;
};

}  // namespace tenon::classic

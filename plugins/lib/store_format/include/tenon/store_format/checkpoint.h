// The file `checkpoint`: three times in Java's part, and in its unused end where Tenon's key index
// had got to (spec: store §7).
//
//    0  8  store time up to which the log is on the disk
//    8  8  the same for the queues
//   16  8  end time of the last complete index file
// 3984  4  version (1) of the index's mark, or 0 without one
// 3988 52  the members of IndexMark in their order
// 4040  4  CRC-32 of the first two times and of the mark, so that another program's run voids it
// 4048  8  the first two times, mixed: whoever wrote them keeps the directory `checksums`
// 4056  8  entries of all queues at a clean stop, those that have expired included
// 4064  8  record of the last entry of the newest full index file
// 4072  8  record of the newest entry of the index
// 4080  8  mark that this and the next are there
// 4088  8  position up to which the log is indexed
#pragma once

#include "tenon/store_format/index.h"

#include <cstdint>
#include <optional>
#include <span>

namespace tenon::store_format {

inline constexpr std::size_t kCheckpointBytes = 4096;

/// Describes a state of the newest index file that has reached the disk.
struct IndexMark {
  IndexHeader header{};       ///< has no item if the index had no file
  std::uint64_t indexed = 0;  ///< the index had all keys of the log before this position
  std::uint32_t crc = 0;      ///< covers the newest items, and then all slots
};

struct Checkpoint {
  std::int64_t physic_ms = 0;
  std::int64_t logics_ms = 0;
  std::int64_t index_ms = 0;
  std::uint64_t indexed = 0;      ///< 0 = not known
  std::uint64_t index_done = 0;   ///< full index files up to this record are whole; 0 = not known
  std::uint64_t index_last = 0;   ///< record of the newest entry of the index then; 0 = none
  std::uint64_t queue_units = 0;  ///< sum of the ends of all queues at a clean stop; 0 = not known
  bool checksums = false;         ///< no program that does not keep them has changed the log since
  std::optional<IndexMark> index_mark{};
};

/// A short file is all zero; what is missing behind the three times counts as zero.
Checkpoint parse_checkpoint(std::span<const std::uint8_t> in) noexcept;
/// Writes the fields; other bytes, which newer versions may have written, stay.
void write_checkpoint(const Checkpoint& c, std::span<std::uint8_t, kCheckpointBytes> out) noexcept;

}  // namespace tenon::store_format

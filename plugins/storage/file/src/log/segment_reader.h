// Reads a segment that may be damaged. It does not use the mapping: a page that the disk cannot read
// is a signal there, and zeros here.
#pragma once

#include "base/mapped_file.h"

#include "tenon/store_format/log_judge.h"

#include <cstdint>
#include <span>
#include <vector>

namespace tenon::store_file {

/// Thread: one. The caller keeps the file pinned.
class SegmentReader {
 public:
  /// kDisk passes the page cache where the file system can: it shows what the disk has, and evicts
  /// nothing that consumers need.
  enum class From : std::uint8_t { kCache, kDisk };

  SegmentReader(const MappedFile& file, From from);

  const MappedFile& file() const noexcept { return file_; }
  /// The bytes [pos, pos + bytes), as far as the segment has them. The 4 KiB pages that they touch
  /// can be read whole. Valid until the next call.
  std::span<const std::uint8_t> at(std::uint64_t pos, std::uint64_t bytes);
  /// Where the next frame begins after the damaged one at pos; `limit` if none does before it.
  std::uint64_t next_frame(std::uint64_t pos, std::uint64_t limit);

 private:
  void load(std::uint64_t from, std::uint64_t to);

  const MappedFile& file_;
  Fd direct_{};
  std::vector<std::uint8_t> buffer_{};
  std::uint8_t* data_ = nullptr;  ///< aligned, in buffer_
  std::uint64_t from_ = 0;        ///< offsets in the file of what is loaded
  std::uint64_t to_ = 0;
};

/// A log that is read in that way, while none of its files is removed.
store_format::Segments segments_of(FileSet& files);

}  // namespace tenon::store_file

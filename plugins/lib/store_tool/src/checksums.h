// The checksums of a folder's log. There are none if another broker has written since.
#pragma once

#include "tenon/base/result.h"
#include "tenon/store_format/block_sum.h"
#include "tenon/store_tool/folder.h"

#include <cstdint>
#include <memory>

namespace tenon::store_tool {

/// Thread: as the Folder.
class Checksums {
 public:
  explicit Checksums(const Folder& folder)
      : folder_(folder) {}

  /// The end of the last byte that has one; 0 if none has.
  std::uint64_t end();
  /// The first byte of [from, to), within one segment, whose block differs; `to` if none does.
  std::uint64_t sound_until(std::uint64_t from, std::uint64_t to);
  /// Durably removes those that cover a byte from `end` on.
  Result<> cut(std::uint64_t end);
  /// Writes the checksum of the block before `end`, which tells a start that the log was on the disk up to
  /// there. If another broker has written since, the stale checksums are removed first.
  Result<> prove(std::uint64_t end);

 private:
  std::vector<std::uint64_t> segments() const;
  std::string path_of(std::uint64_t segment) const;
  std::span<const std::uint8_t> entries_of(std::uint64_t segment);
  store_format::BlockSum sum_of(std::uint64_t block);

  const Folder& folder_;
  std::uint64_t segment_ = UINT64_MAX;  ///< of file_
  std::unique_ptr<ReadFile> file_{};
  std::uint64_t last_sound_ = UINT64_MAX;
};

}  // namespace tenon::store_tool

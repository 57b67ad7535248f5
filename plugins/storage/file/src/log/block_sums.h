// The files of the log's checksums; see store_format/block_sum.h.
#pragma once

#include "base/io.h"

#include "tenon/base/result.h"
#include "tenon/store_format/block_sum.h"

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <span>
#include <string>

namespace tenon::store_file {

using store_format::BlockSum;
using store_format::kBlockBytes;

/// Thread: read() any; the others one at a time.
class BlockSums {
 public:
  static constexpr std::size_t kPerCall = 256;

  /// @param stale  the files are not read until clear()
  void configure(const std::string& root, std::uint64_t segment_bytes, bool stale);
  bool is_stale() const noexcept { return stale_; }
  const std::string& directory() const noexcept { return directory_; }
  /// Where the block of a log position begins.
  std::uint64_t block_of(std::uint64_t pos) const noexcept {
    return pos - pos % segment_bytes_ % kBlockBytes;
  }
  std::uint64_t segment_end(std::uint64_t pos) const noexcept {
    return pos - pos % segment_bytes_ + segment_bytes_;
  }

  /// The entries from that of `block` on, at most kPerCall.
  /// @return false, unless may_wait: they are not in memory
  bool read(std::uint64_t block, std::span<BlockSum> out, bool may_wait);
  Result<> write(std::uint64_t block, std::span<const BlockSum> sums);
  /// The end of the last byte that has a checksum; 0 if none has.
  std::uint64_t end();
  /// Durably removes the entries that cover a byte from `end` on.
  Result<> cut(std::uint64_t end);
  Result<> clear();
  void remove_below(std::uint64_t log_min);

 private:
  std::string path_of(std::uint64_t pos) const;
  std::shared_ptr<const Fd> open_file(std::uint64_t pos, bool create);
  Result<> remove_file(std::uint64_t base);

  std::string directory_{};
  std::uint64_t segment_bytes_ = 1;
  bool stale_ = false;
  std::mutex mutex_{};
  std::map<std::uint64_t, std::shared_ptr<const Fd>> open_{};
};

}  // namespace tenon::store_file

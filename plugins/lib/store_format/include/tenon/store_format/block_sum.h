// Checksums of the commit log. A record's own CRC covers only its body, so the directory `checksums`
// has a file for each segment, of the same name, with an entry for each KiB:
//
//   0  4  CRC-32 of the block
//   4  2  bytes that it covers: fewer than 1024 at the end of the log or the segment
//   6  2  check of the entry and its position
//
// An entry is written only for bytes that are on the disk, so the files need no sync. One that is
// zero or fails its check is absent, and is computed again.
#pragma once

#include "tenon/base/crc32.h"
#include "tenon/base/endian.h"

#include <algorithm>
#include <cstdint>
#include <span>
#include <string>

namespace tenon::store_format {

inline constexpr std::uint64_t kBlockBytes = 1024;
inline constexpr std::size_t kSumBytes = 8;

inline std::string sums_folder(const std::string& root) {
  return root + "/checksums";
}

struct BlockSum {
  std::uint32_t crc = 0;
  std::uint32_t bytes = 0;  ///< 0 = absent

  static BlockSum of(const std::uint8_t* block, std::uint64_t bytes) noexcept {
    return {crc32(std::as_bytes(std::span(block, bytes))), static_cast<std::uint32_t>(bytes)};
  }
  bool fits(const std::uint8_t* block) const noexcept {
    return bytes == 0 || of(block, bytes).crc == crc;
  }
  /// Linear, so that no single flipped bit passes. @param block  its position in the log
  std::uint16_t check(std::uint64_t block) const noexcept {
    std::uint64_t bits = (std::uint64_t{bytes} << 32 | crc) ^ block / kBlockBytes;
    bits ^= bits >> 32;
    return static_cast<std::uint16_t>(bits ^ bits >> 16 ^ 0x5a5a);
  }
};

inline BlockSum load_block_sum(const std::uint8_t* entry,
                               std::uint64_t block,
                               std::uint64_t segment_end) noexcept {
  const BlockSum sum{load_be<std::uint32_t>(entry), load_be<std::uint16_t>(entry + 4)};
  const bool sound = sum.bytes <= std::min(kBlockBytes, segment_end - block) &&
                     load_be<std::uint16_t>(entry + 6) == sum.check(block);
  return sound ? sum : BlockSum{};
}

inline void store_block_sum(std::uint8_t* entry,
                            std::uint64_t block,
                            const BlockSum& sum) noexcept {
  store_be(entry, sum.crc);
  store_be(entry + 4, static_cast<std::uint16_t>(sum.bytes));
  store_be(entry + 6, sum.check(block));
}

}  // namespace tenon::store_format

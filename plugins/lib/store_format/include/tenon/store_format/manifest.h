// The file `manifest`: what consume queues and key index held when the log ended at one position.
// All of that was on the disk before the file was written. It stays true while the log keeps those
// bytes, so an older copy is as good as the newest. RocketMQ ignores it.
//
// "TNMF", the version (1) in 4 bytes, the members of Manifest in their order, and a CRC-32 of all
// before it. Numbers are big-endian; a text or list begins with its length in 4 bytes.
#pragma once

#include "tenon/base/result.h"

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::store_format {

/// Checksums of the newest files of a sequence.
struct FileSums {
  std::uint64_t end = 0;              ///< position in the sequence up to which they count
  std::vector<std::uint32_t> crcs{};  ///< the last is of the file that has the byte before `end`

  bool operator==(const FileSums&) const = default;
};

struct ManifestQueue {
  std::string topic{};
  std::uint32_t id = 0;
  std::uint64_t begin = 0;     ///< position in its files of the first entry that has not expired
  std::uint64_t min_phys = 0;  ///< of that entry's record; 0 = not known
  std::uint64_t max_phys = 0;  ///< end of the last record; 0 = it has none
  std::int64_t next_offset = 0;
  FileSums entries{};
  FileSums extension{};

  bool operator==(const ManifestQueue&) const = default;
};

struct ManifestIndexFile {
  std::string name{};
  std::uint64_t last_phys = 0;
  std::uint32_t crc = 0;

  bool operator==(const ManifestIndexFile&) const = default;
};

struct Manifest {
  std::uint64_t position = 0;
  std::uint32_t log_crc = 0;  ///< of the last bytes before the position
  std::uint64_t queue_file_bytes = 0;
  std::uint64_t ext_file_bytes = 0;
  std::uint64_t batch_file_bytes = 0;
  std::uint64_t index_file_bytes = 0;
  std::string origins{};  ///< a copy of `queue_origins`
  std::vector<ManifestQueue> queues{};
  std::vector<ManifestIndexFile> index{};

  bool operator==(const Manifest&) const = default;
};

/// Where the bytes of Manifest::log_crc begin, for a position above 0.
inline std::uint64_t log_crc_begin(std::uint64_t position, std::uint64_t segment_bytes) noexcept {
  return position - std::min<std::uint64_t>((position - 1) % segment_bytes + 1, 1024);
}

std::string manifest_path(const std::string& root);
std::string encode_manifest(const Manifest& manifest);
/// @return kCorrupt; kIncompatible for a later version
Result<Manifest> parse_manifest(std::string_view bytes);

}  // namespace tenon::store_format

// The end of the log that is not known to be on the disk: which records there are torn, and how the
// others get there for sure.
#pragma once

#include "mapped_file.h"

#include "tenon/base/result.h"
#include "tenon/proto/message.h"

#include <cstdint>
#include <string>
#include <string_view>

namespace tenon::store_file {

inline constexpr std::size_t kSectorBytes = 512;

bool has_zero_sector(std::string_view text) noexcept;

/// A sector that a power cut takes reads as zeros. In a record's head or body that breaks a length or
/// the CRC; of the properties nothing tells but the zeros themselves.
inline bool looks_torn(std::string_view properties) noexcept {
  return properties.ends_with('\0') ||
         (properties.size() > kSectorBytes && has_zero_sector(properties));
}

/// For properties that look torn as a producer sent them: with a last one that counts their zero bytes.
std::string with_zeros_counted(std::string_view properties);

/// Of a record that is otherwise sound.
bool is_torn(const MappedFile& file, const proto::MessageView& record);

/// Writes [from, to) again, for the next sync. Linux marks a page clean when its write fails, so the
/// page cache may hold what no sync would bring to the disk.
Result<> write_again(const MappedFile& file, std::uint64_t from, std::uint64_t to);

}  // namespace tenon::store_file

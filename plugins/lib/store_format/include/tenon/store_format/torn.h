// Records of which a power cut has taken a sector. It reads as zeros. In a record's head or body that
// breaks a length or the CRC; of the properties nothing tells but the zeros themselves.
#pragma once

#include "tenon/proto/message.h"

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

namespace tenon::store_format {

inline constexpr std::size_t kSectorBytes = 512;

bool has_zero_sector(std::string_view text) noexcept;

inline bool looks_torn(std::string_view properties) noexcept {
  return properties.ends_with('\0') ||
         (properties.size() > kSectorBytes && has_zero_sector(properties));
}

/// For properties that look torn as a producer sent them: with a last one that counts their zero bytes.
std::string with_zeros_counted(std::string_view properties);

/// Of a record that is otherwise sound. @param behind  the bytes after it, to the end of its sector
bool is_torn(const proto::MessageView& record, std::span<const std::uint8_t> behind);

bool is_zero(std::span<const std::uint8_t> bytes) noexcept;

}  // namespace tenon::store_format

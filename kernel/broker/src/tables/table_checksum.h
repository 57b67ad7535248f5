// The checksum of a table's file: a first member "tenonChecksum":"1 <CRC-32 of the text without it>".
//
// Operators edit these files, and RocketMQ and earlier releases rewrite them, so a checksum that is
// missing or differs is no error. Only a difference of exactly one bit points to the hardware.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

namespace tenon::broker {

inline constexpr const char* kChecksumMember = "tenonChecksum";

/// @param json  an object that has members, but not that one
std::string with_checksum(std::string json);

struct FlippedBit {
  std::size_t at = 0;  ///< the byte of the text
  char written = 0;    ///< what that byte was
};
std::optional<FlippedBit> find_flipped_bit(std::string_view text);

}  // namespace tenon::broker

#include "tables/table_checksum.h"

#include "tenon/base/check.h"
#include "tenon/base/crc32.h"
#include "tenon/base/endian.h"

#include <fmt/format.h>

#include <charconv>
#include <cstdint>

namespace tenon::broker {
namespace {

constexpr std::string_view kChecksumHead = "{\n\t\"tenonChecksum\":\"1 ";
constexpr std::size_t kChecksumDigits = 8;
constexpr std::size_t kChecksumEnd = kChecksumHead.size() + kChecksumDigits + 2;
constexpr std::uint32_t kCrcPolynomial = 0xEDB8'8320;

}  // namespace

std::string with_checksum(std::string json) {
  TENON_CHECK(json.starts_with('{'), "a table is an object");
  json.replace(0, 1, fmt::format("{}{:08x}\",", kChecksumHead, crc32(as_bytes(json))));
  return json;
}

std::optional<FlippedBit> find_flipped_bit(std::string_view text) {
  if (!text.starts_with(kChecksumHead) || text.size() < kChecksumEnd) {
    return std::nullopt;
  }
  std::uint32_t stored = 0;
  const char* const digits = text.data() + kChecksumHead.size();
  std::from_chars(digits, digits + kChecksumDigits, stored, 16);
  const std::string covered = std::string(1, '{').append(text.substr(kChecksumEnd));
  const std::uint32_t difference = stored ^ crc32(as_bytes(covered));
  // What a bit changes in a CRC depends only on its distance from the end.
  std::uint32_t effect = 1;
  for (std::size_t at = text.size() - 1; difference != 0 && at >= kChecksumEnd; --at) {
    for (int bit = 7; bit >= 0; --bit) {
      effect = (effect >> 1U) ^ ((effect & 1U) != 0 ? kCrcPolynomial : 0);
      if (effect == difference) {
        return FlippedBit{at, static_cast<char>(text[at] ^ (1 << bit))};
      }
    }
  }
  return std::nullopt;
}

}  // namespace tenon::broker

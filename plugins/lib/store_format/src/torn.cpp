#include "tenon/store_format/torn.h"

#include "tenon/proto/properties.h"

#include <algorithm>
#include <array>
#include <cstring>

namespace tenon::store_format {

namespace {
constexpr std::string_view kZeroCountProperty = "TENON_ZERO_BYTES";

std::string zero_count_of(std::string_view text) {
  return std::to_string(std::ranges::count(text, '\0'));
}
}  // namespace

bool is_zero(std::span<const std::uint8_t> bytes) noexcept {
  // Each byte equals the one before it: the library compares many at a time.
  return bytes.empty() ||
         (bytes[0] == 0 && std::memcmp(bytes.data(), bytes.data() + 1, bytes.size() - 1) == 0);
}

bool has_zero_sector(std::string_view text) noexcept {
  static constexpr std::array<char, kSectorBytes> kZeros{};
  return text.find('\0') != std::string_view::npos &&
         ::memmem(text.data(), text.size(), kZeros.data(), kZeros.size()) != nullptr;
}

std::string with_zeros_counted(std::string_view properties) {
  std::string text = proto::without_property(properties, kZeroCountProperty);
  proto::append_property(text, kZeroCountProperty, zero_count_of(text));
  return text;
}

bool is_torn(const proto::MessageView& record, std::span<const std::uint8_t> behind) {
  if (record.properties.empty() ? record.topic.ends_with('\0')
                                : record.properties.ends_with('\0')) {
    // Other brokers store such properties as they come. The next record in the sector shows that it is there.
    return is_zero(behind);
  }
  return has_zero_sector(record.properties) &&
         proto::find_property(record.properties, kZeroCountProperty) !=
             zero_count_of(record.properties);
}

}  // namespace tenon::store_format

// A truth value for which leaving it out means a third thing.
#pragma once

#include <fmt/format.h>

#include <cstdint>
#include <string_view>

namespace tenon::config {

enum class OptionalFlag : std::uint8_t { kUnset, kFalse, kTrue };

constexpr OptionalFlag written_flag(bool value) noexcept {
  return value ? OptionalFlag::kTrue : OptionalFlag::kFalse;
}

}  // namespace tenon::config

/// As "true", "false" or no text.
template <>
struct fmt::formatter<tenon::config::OptionalFlag> : fmt::formatter<std::string_view> {
  template <class Context>
  auto format(tenon::config::OptionalFlag flag, Context& context) const {
    using enum tenon::config::OptionalFlag;
    const std::string_view written = flag == kTrue ? "true" : "false";
    return fmt::formatter<std::string_view>::format(flag == kUnset ? "" : written, context);
  }
};

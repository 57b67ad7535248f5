#pragma once

#include <fmt/format.h>

#include <string>

namespace tenon::broker {

/// With a fraction, as Java's tools show it: "0.0". What fmt's `#` writes depends on its version.
inline std::string java_double(double value) {
  const std::string text = fmt::format("{}", value);
  return text.find_first_not_of("-0123456789") == std::string::npos ? text + ".0" : text;
}

}  // namespace tenon::broker

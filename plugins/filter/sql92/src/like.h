// Patterns of LIKE: % stands for any text, and _ for one character of UTF-8.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

namespace tenon::filter_sql92 {

/// The form of a pattern that the functions below take. Throws SyntaxError.
std::string like_pattern(std::string_view source, std::optional<std::string_view> escape);
/// The most bytes of the pattern that are tried at each byte of a text: those behind its first %.
std::size_t like_cost(std::string_view pattern) noexcept;
bool is_like(std::string_view text, std::string_view pattern) noexcept;

}  // namespace tenon::filter_sql92

#include "like.h"

#include "token.h"

namespace tenon::filter_sql92 {
namespace {

// UTF-8 has no use for these two bytes.
constexpr char kAnyText = '\xff';
constexpr char kAnyCharacter = '\xfe';

std::size_t behind_character(std::string_view text, std::size_t at) noexcept {
  const std::size_t end = at + 4;
  do {
    ++at;
  } while (at < end && at < text.size() && (static_cast<unsigned char>(text[at]) & 0xc0) == 0x80);
  return at;
}

}  // namespace

std::string like_pattern(std::string_view source, std::optional<std::string_view> escape) {
  if (escape && behind_character(*escape, 0) != escape->size()) {
    throw SyntaxError{"ESCAPE needs exactly one character"};
  }
  std::string pattern;
  for (; !source.empty(); source.remove_prefix(1)) {
    const bool literal = escape && source.starts_with(*escape);
    source.remove_prefix(literal ? escape->size() : 0);
    if (source.empty()) {
      throw SyntaxError{"the pattern of LIKE ends with its escape character"};
    }
    const char c = source.front();
    if (c == kAnyText || c == kAnyCharacter) {
      throw SyntaxError{"the pattern of LIKE is not UTF-8"};
    }
    pattern.push_back(!literal && c == '%' ? kAnyText : !literal && c == '_' ? kAnyCharacter : c);
  }
  return pattern;
}

std::size_t like_cost(std::string_view pattern) noexcept {
  const std::size_t first = pattern.find(kAnyText);
  return first == std::string_view::npos ? 0 : pattern.size() - first - 1;
}

bool is_like(std::string_view text, std::string_view pattern) noexcept {
  // After a mismatch, only the last % needs to take one more character.
  std::string_view behind_last;
  std::size_t taken_until = 0;
  for (std::size_t at = 0; at < text.size();) {
    if (pattern.starts_with(kAnyText)) {
      pattern.remove_prefix(1);
      if (pattern.empty()) {
        return true;
      }
      behind_last = pattern;
      taken_until = at;
    } else if (pattern.starts_with(kAnyCharacter) || pattern.starts_with(text[at])) {
      at = pattern.front() == kAnyCharacter ? behind_character(text, at) : at + 1;
      pattern.remove_prefix(1);
    } else if (behind_last.empty()) {
      return false;
    } else {
      at = taken_until = behind_character(text, taken_until);
      pattern = behind_last;
    }
  }
  return pattern.find_first_not_of(kAnyText) == std::string_view::npos;
}

}  // namespace tenon::filter_sql92

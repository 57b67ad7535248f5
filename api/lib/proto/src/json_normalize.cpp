#include "json_escape.h"
#include "json_scan.h"

#include "tenon/base/escape.h"
#include "tenon/proto/json_dialect.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <set>

namespace tenon::proto::detail {
namespace {

bool is_name_char(char c) noexcept {
  return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || is_digit(c) || c == '_' || c == '$' ||
         (static_cast<unsigned char>(c) & 0x80) != 0;
}

/// Of a key without quotes, which may be a number too.
bool is_key_char(char c) noexcept {
  return static_cast<unsigned char>(c) > ' ' &&
         std::string_view("{}[],:\"'").find(c) == std::string_view::npos;
}

bool is_type_suffix(char c) noexcept {
  return std::string_view("LSBFD").find(c) != std::string_view::npos;
}

constexpr std::string_view kDate = "new Date(";
constexpr std::array<std::string_view, 6> kValueKeyStarts{
    "{", "[", "Set[", "TreeSet[", "x'", kDate};

class Normalizer {
 public:
  /// @param exact  see check_unambiguous_json()
  Normalizer(std::string_view text, const JsonDialect& dialect, bool exact) noexcept
      : begin_(text.data()),
        p_(text.data()),
        end_(text.data() + text.size()),
        dialect_(dialect),
        exact_(exact) {}

  bool document(std::string& out) {
    if (!value(out, 0)) {
      return false;
    }
    skip_space();
    return p_ == end_ || fail("data after the document");
  }
  Error error() const {
    const std::string near = member_.empty() ? "" : ", near the member " + member_;
    return Error{
        code_,
        fmt::format("{}{} at byte {}{}", exact_ ? "" : "JSON: ", reason_, p_ - begin_, near)};
  }

 private:
  bool fail(const char* reason) noexcept {
    reason_ = reason;
    return false;
  }

  bool too_deep() noexcept {
    code_ = Errc::kLimit;
    return fail("nesting too deep");
  }

  std::string_view rest() const noexcept { return {p_, end_}; }
  bool accept(std::string_view text) noexcept {
    const bool found = rest().starts_with(text);
    p_ += found ? text.size() : 0;
    return found;
  }

  void skip_space() noexcept {
    for (;;) {
      while (p_ != end_ && (*p_ == ' ' || *p_ == '\t' || *p_ == '\n' || *p_ == '\r' ||
                            *p_ == '\f' || *p_ == '\b')) {
        ++p_;
      }
      if (end_ - p_ < 2 || *p_ != '/') {
        return;
      }
      if (p_[1] == '/') {
        const std::size_t stop = rest().find('\n');
        p_ = stop == std::string_view::npos ? end_ : p_ + stop;
      } else if (p_[1] == '*') {
        const std::size_t stop = rest().find("*/", 2);
        p_ = stop == std::string_view::npos ? end_ : p_ + stop + 2;
      } else {
        return;
      }
    }
  }
  void skip_space_and_commas() noexcept {
    for (skip_space(); p_ != end_ && *p_ == ','; skip_space()) {
      ++p_;
    }
  }
  char peek() noexcept {
    skip_space();
    return p_ != end_ ? *p_ : '\0';
  }

  bool value(std::string& out, std::size_t depth) {
    if (depth > dialect_.depth_max) {
      return too_deep();
    }
    const char c = peek();
    switch (c) {
      case '{':
        return object(out, depth + 1);
      case '[':
        return array(out, depth + 1);
      case '"':
      case '\'':
        return string(out);
      default:
        break;
    }
    if (dialect_.non_finite && (accept("Infinity") || accept("-Infinity"))) {
      out.append(c == '-' ? "-1e999" : "1e999");
      return true;
    }
    if (is_digit(c) || c == '-' || c == '+') {
      return number(out);
    }
    return word(out, depth);
  }

  bool word(std::string& out, std::size_t depth) {
    if (!exact_ && accept(kDate)) {
      return (p_ != end_ && number(out) && accept(")")) || fail("malformed date");
    }
    const std::string_view name = take_name();
    if (name == "true" || name == "false" || name == "null") {
      out.append(name);
      return true;
    }
    if (name == "NaN" || name == "undefined") {
      out.append(dialect_.non_finite && name == "NaN" ? "[]" : "null");
      return !exact_ || fail("NaN or undefined in place of a value");
    }
    if ((name == "Set" || name == "TreeSet") && peek() == '[') {
      return array(out, depth + 1);
    }
    if (!exact_ && name == "x" && rest().starts_with('\'')) {
      return string(out);
    }
    return fail("value expected");
  }

  std::string_view take_name() noexcept {
    const char* start = p_;
    while (p_ != end_ && is_name_char(*p_)) {
      ++p_;
    }
    return {start, static_cast<std::size_t>(p_ - start)};
  }

  bool array(std::string& out, std::size_t depth) {
    ++p_;
    out.push_back('[');
    bool first = true;
    for (;;) {
      skip_space_and_commas();
      if (p_ == end_) {
        return fail("array without end");
      }
      if (*p_ == ']') {
        ++p_;
        out.push_back(']');
        return true;
      }
      if (!first) {
        out.push_back(',');
      }
      first = false;
      if (!value(out, depth)) {
        return false;
      }
      const char c = peek();
      if (c != ',' && c != ']') {
        return fail("comma or bracket expected");
      }
    }
  }

  bool object(std::string& out, std::size_t depth) {
    ++p_;
    out.push_back('{');
    std::set<std::string> names;
    bool first = true;
    for (;;) {
      skip_space_and_commas();
      if (p_ == end_) {
        return fail("object without end");
      }
      if (*p_ == '}') {
        ++p_;
        out.push_back('}');
        return true;
      }
      if (!first) {
        out.push_back(',');
      }
      first = false;
      const std::size_t key_at = out.size();
      if (!key(out, depth)) {
        return false;
      }
      if (exact_) {
        const auto [name, added] = names.insert(out.substr(key_at));
        member_ = excerpt(*name);
        if (!added) {
          return fail("repeated name");
        }
      }
      if (peek() != ':') {
        return fail("colon expected");
      }
      ++p_;
      out.push_back(':');
      if (!value(out, depth)) {
        return false;
      }
      const char c = peek();
      if (c != ',' && c != '}') {
        return fail("comma or brace expected");
      }
    }
  }

  bool key(std::string& out, std::size_t depth) {
    const char c = *p_;
    if (c == '"' || c == '\'') {
      return string(out);
    }
    const auto begins = [this](std::string_view start) { return rest().starts_with(start); };
    if (std::ranges::any_of(kValueKeyStarts, begins)) {
      return value_key(out, depth);
    }
    std::string_view name(p_, std::find_if_not(p_, end_, is_key_char));
    name = name.substr(0, std::min(name.find("//"), name.find("/*")));
    if (name.empty()) {
      return fail("member name expected");
    }
    p_ += name.size();
    if (!exact_ && name.size() > 1 && is_type_suffix(name.back()) && (is_digit(c) || c == '-') &&
        name.find_first_not_of("+-.0123456789Ee") == name.size() - 1) {
      name.remove_suffix(1);
    }
    out.push_back('"');
    append_json_escaped(out, name);
    out.push_back('"');
    return true;
  }

  bool value_key(std::string& out, std::size_t depth) {
    if (depth >= dialect_.depth_max) {
      return too_deep();
    }
    std::string text;
    ++key_nesting_;
    const bool good = value(text, depth);
    --key_nesting_;
    if (!good) {
      return false;
    }
    out.push_back('"');
    // A key inside a key stays empty, because its escapes would grow exponentially.
    append_json_escaped(out, key_nesting_ == 0 ? std::string_view(text) : "");
    out.push_back('"');
    return true;
  }

  bool number(std::string& out) {
    if (*p_ == '+') {
      ++p_;
    } else if (*p_ == '-') {
      out.push_back(*p_++);
    }
    const char* start = p_;
    while (p_ != end_ && is_digit(*p_)) {
      ++p_;
    }
    if (p_ == start) {
      return fail("digit expected");
    }
    while (p_ - start > 1 && *start == '0') {
      ++start;
    }
    out.append(start, p_);
    if (p_ != end_ && *p_ == '.') {
      start = p_++;
      while (p_ != end_ && is_digit(*p_)) {
        ++p_;
      }
      if (p_ - start > 1) {
        out.append(start, p_);
      }
    }
    return exponent(out);
  }

  bool exponent(std::string& out) {
    if (p_ != end_ && (*p_ == 'e' || *p_ == 'E')) {
      const char* start = p_++;
      if (p_ != end_ && (*p_ == '+' || *p_ == '-')) {
        ++p_;
      }
      if (p_ == end_ || !is_digit(*p_)) {
        return fail("digit expected");
      }
      while (p_ != end_ && is_digit(*p_)) {
        ++p_;
      }
      out.append(start, p_);
    }
    if (!exact_ && p_ != end_ && is_type_suffix(*p_)) {
      ++p_;
    }
    return p_ == end_ || !is_name_char(*p_) || fail("character in a number");
  }

  bool string(std::string& out) {
    const char quote = *p_++;
    out.push_back('"');
    for (;;) {
      const char* start = p_;
      while (p_ != end_ && *p_ != quote && *p_ != '\\') {
        ++p_;
      }
      append_json_escaped(out, {start, static_cast<std::size_t>(p_ - start)});
      if (p_ == end_) {
        return fail("string without end");
      }
      if (*p_ == quote) {
        ++p_;
        out.push_back('"');
        return true;
      }
      ++p_;
      if (!escape(out)) {
        return false;
      }
    }
  }

  /// p_ is behind the backslash.
  bool escape(std::string& out) {
    if (p_ == end_) {
      return fail("string without end");
    }
    const char c = *p_++;
    char text[4];
    std::size_t n = 1;
    if (c == 'u') {
      std::uint32_t code_point = 0;
      const char* next = read_unicode_escape(p_, end_, code_point);
      if (next == nullptr) {
        return fail("malformed \\u escape");
      }
      p_ = next;
      n = static_cast<std::size_t>(write_utf8(text, code_point) - text);
    } else if (std::uint8_t byte = 0; !exact_ && c == 'x' && end_ - p_ >= 2 &&
                                      std::from_chars(p_, p_ + 2, byte, 16).ptr == p_ + 2) {
      p_ += 2;
      n = static_cast<std::size_t>(write_utf8(text, byte) - text);
    } else if (!exact_ && c >= '0' && c <= '7') {
      text[0] = static_cast<char>(c - '0');
    } else {
      constexpr std::string_view kLetters = "\"'\\/bfFnrtv";
      constexpr std::string_view kMeaning = "\"'\\/\b\f\f\n\r\t\v";
      const std::size_t at = kLetters.find(c);
      if (at == std::string_view::npos) {
        return fail("unknown escape");
      }
      text[0] = kMeaning[at];
    }
    append_json_escaped(out, {text, n});
    return true;
  }

  const char* begin_;
  const char* p_;
  const char* end_;
  const JsonDialect dialect_;
  const bool exact_;
  std::string member_{};  ///< if exact: the last name, in quotes
  const char* reason_ = "";
  Errc code_ = Errc::kInvalid;
  int key_nesting_ = 0;
};

}  // namespace
}  // namespace tenon::proto::detail

namespace tenon::proto {

Result<std::string> normalize_json(std::string_view text, const JsonDialect& dialect) {
  std::string out;
  out.reserve(text.size() + text.size() / 8);
  detail::Normalizer normalizer(text, dialect, false);
  if (!normalizer.document(out)) {
    return normalizer.error();
  }
  return out;
}

Result<> check_unambiguous_json(std::string_view text) {
  std::string out;
  detail::Normalizer normalizer(text, {}, true);
  return normalizer.document(out) ? Result<>(ok()) : normalizer.error();
}

}  // namespace tenon::proto

#include "tenon/base/escape.h"

#include <boost/locale/utf.hpp>
#include <fmt/format.h>

namespace tenon {
namespace {

namespace utf = boost::locale::utf;

bool steers_display(utf::code_point c) {
  return c < 0x20 || (c >= 0x7f && c <= 0x9f) || (c >= 0x2028 && c <= 0x202e) ||
         (c >= 0x2066 && c <= 0x2069);
}

/// @param is_escaped  takes a code point
/// @param marked      characters that get a backslash
std::string with_escapes(std::string_view text, const auto& is_escaped, std::string_view marked) {
  std::string out;
  out.reserve(text.size());
  for (auto at = text.begin(); at != text.end();) {
    const auto first = at;
    const utf::code_point c = utf::utf_traits<char>::decode(at, text.end());
    if (c == utf::illegal || c == utf::incomplete) {
      out += fmt::format("\\x{:02x}", static_cast<unsigned char>(*first));
      at = first + 1;
    } else if (!is_escaped(c)) {
      if (marked.find(*first) != std::string_view::npos) {
        out += '\\';
      }
      out.append(first, at);
    } else {
      out += c == '\n'   ? "\\n"
             : c == '\r' ? "\\r"
             : c == '\t' ? "\\t"
                         : fmt::format("\\u{:04x}", c);
    }
  }
  return out;
}

}  // namespace

std::string escape_controls(std::string_view text, std::string_view keep) {
  const auto is_escaped = [keep](utf::code_point c) {
    return steers_display(c) &&
           (c > 0x7f || keep.find(static_cast<char>(c)) == std::string_view::npos);
  };
  return with_escapes(text, is_escaped, {});
}

std::string escape_non_utf8(std::string_view text) {
  return with_escapes(text, [](utf::code_point) { return false; }, {});
}

std::string quote_text(std::string_view text) {
  return '"' + with_escapes(text, steers_display, "\"\\") + '"';
}

std::string quote_if_needed(std::string_view text) {
  std::string in_quotes = quote_text(text);
  const bool plain = !text.empty() && in_quotes.size() == text.size() + 2 &&
                     text.find_first_of(" =") == std::string_view::npos;
  return plain ? std::string(text) : in_quotes;
}

std::string quote_for_shell(std::string_view text) {
  constexpr std::string_view kPlain =
      "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-+%@:,./";
  if (!text.empty() && text.find_first_not_of(kPlain) == std::string_view::npos) {
    return std::string(text);
  }
  std::string out = "'";
  for (const char c : escape_controls(text)) {
    out += c == '\'' ? std::string_view(R"('\'')") : std::string_view(&c, 1);
  }
  return out + "'";
}

std::string excerpt(std::string_view text, std::size_t max_bytes) {
  const bool cut = text.size() > max_bytes;
  if (cut) {
    while (max_bytes > 0 && (static_cast<unsigned char>(text[max_bytes]) & 0xc0U) == 0x80U) {
      --max_bytes;  // not inside of a UTF-8 sequence
    }
  }
  std::string out(text.substr(0, max_bytes));
  for (char& c : out) {
    c = static_cast<unsigned char>(c) < ' ' ? ' ' : c;
  }
  return cut ? out.append("...") : out;
}

}  // namespace tenon

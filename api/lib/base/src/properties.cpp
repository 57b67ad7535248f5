#include "tenon/base/properties.h"

#include "tenon/base/text.h"

#include <boost/locale/encoding_utf.hpp>

#include <algorithm>
#include <charconv>
#include <utility>

namespace tenon {
namespace {

constexpr std::string_view kJavaBlanks = " \t\f";

std::string_view skip_java_blanks(std::string_view text) {
  return text.substr(std::min(text.find_first_not_of(kJavaBlanks), text.size()));
}

/// Removes a line from the text and returns it without its leading blanks.
std::string_view take_line(std::string_view& text) {
  const std::size_t end = std::min(text.find_first_of("\r\n"), text.size());
  const std::string_view line = text.substr(0, end);
  text.remove_prefix(end);
  text.remove_prefix(text.starts_with("\r\n") ? 2 : std::min<std::size_t>(text.size(), 1));
  return skip_java_blanks(line);
}

bool is_continued(std::string_view line) {
  return (line.size() - (line.find_last_not_of('\\') + 1)) % 2 == 1;
}

/// Removes a run of Unicode escapes, since two of them may form one character. False if there is none.
bool take_unicode_escapes(std::string_view& text, std::string& out) {
  constexpr std::size_t kEscapeBytes = 6;
  std::u16string units;
  for (; text.starts_with("\\u") && text.size() >= kEscapeBytes; text.remove_prefix(kEscapeBytes)) {
    std::uint16_t unit = 0;
    const char* end = text.data() + kEscapeBytes;
    if (std::from_chars(text.data() + 2, end, unit, 16).ptr != end) {
      break;
    }
    units.push_back(unit);
  }
  out += boost::locale::conv::utf_to_utf<char>(units);
  return !units.empty();
}

std::string unescape_property(std::string_view text, bool& bad_escape) {
  constexpr std::string_view kLetters = "tnrf";
  constexpr std::string_view kControls = "\t\n\r\f";
  std::string out;
  while (!text.empty()) {
    if (text.front() != '\\' || text.size() == 1) {
      out.push_back(text.front());
      text.remove_prefix(1);
    } else if (!take_unicode_escapes(text, out)) {
      bad_escape = bad_escape || text[1] == 'u';
      const std::size_t letter = kLetters.find(text[1]);
      out.push_back(letter == std::string_view::npos ? text[1] : kControls[letter]);
      text.remove_prefix(2);
    }
  }
  return std::string(trim_blanks(out));
}

Property split_property(std::string_view line, std::uint32_t number) {
  std::size_t end = 0;
  while (end < line.size() && line[end] != '=' && line[end] != ':' &&
         kJavaBlanks.find(line[end]) == std::string_view::npos) {
    end = std::min(end + (line[end] == '\\' ? 2 : 1), line.size());
  }
  std::string_view value = skip_java_blanks(line.substr(end));
  value.remove_prefix(value.starts_with('=') || value.starts_with(':') ? 1 : 0);
  Property out{.line = number};
  out.name = unescape_property(line.substr(0, end), out.bad_escape);
  out.value = unescape_property(value, out.bad_escape);
  out.written = trim_blanks(value);
  return out;
}

}  // namespace

std::vector<Property> parse_java_properties(std::string_view text) {
  std::vector<Property> out;
  for (std::uint32_t number = 0; !text.empty();) {
    std::string_view part = take_line(text);
    const std::uint32_t first = ++number;
    if (const std::string_view visible = trim_blanks(part);
        visible.empty() || visible.front() == '#' || visible.front() == '!') {
      continue;
    }
    std::string line;
    for (; is_continued(part); part = take_line(text), ++number) {
      line += part.substr(0, part.size() - 1);
    }
    line += part;
    if (Property property = split_property(trim_blanks(line), first); !property.name.empty()) {
      out.push_back(std::move(property));
    }
  }
  return out;
}

std::string latin1_value(const Property& property) {
  // The bytes of ISO 8859-1 are the first 256 code points.
  const auto* bytes = reinterpret_cast<const unsigned char*>(property.written.data());
  const std::u32string letters(bytes, bytes + property.written.size());
  bool ignored = false;
  return unescape_property(boost::locale::conv::utf_to_utf<char>(letters), ignored);
}

}  // namespace tenon

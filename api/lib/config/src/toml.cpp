#include "tenon/config/toml.h"

// Trap: the parser asserts what some malformed files break ("[" and a byte order mark), and without assertions reads on
// where it must not. Here an assertion is an exception in every kind of build.
#include <stdexcept>
#undef NDEBUG
#define TOML_MAX_NESTED_VALUES 64
#define TOML_ASSERT(expr) ((expr) ? static_cast<void>(0) : throw std::logic_error(#expr))

#if defined(__GNUC__) && !defined(__clang__)
// Accessors that do not throw have assertions too; those are about our own calls, and end the program as before.
#pragma GCC diagnostic ignored "-Wterminate"
#endif

#include "tenon/base/text.h"

#include <boost/locale/utf.hpp>
#include <fmt/format.h>
#include <toml++/toml.h>

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace tenon::config {
namespace {

std::string position(std::string_view name, const toml::source_region& at) {
  return fmt::format("{}:{}:{}", name, at.begin.line, at.begin.column);
}

void place(ConfigNode& node, const toml::source_region& at, std::string_view name) {
  node.file = name;
  node.line = at.begin.line;
  node.column = at.begin.column;
}

/// The end of the string or comment that begins at `at`; nullopt if the string has none.
std::optional<std::size_t> skip_text(std::string_view text, std::size_t at) {
  if (text[at] == '#') {
    return text.find('\n', at);
  }
  const char quote = text[at];
  const std::string end(text.substr(at, 3) == std::string(3, quote) ? 3 : 1, quote);
  bool escaped = false;
  for (at += end.size(); at < text.size() && (end.size() > 1 || text[at] != '\n'); ++at) {
    if (!escaped && text.substr(at, end.size()) == end) {
      // Up to two quotes before the closing three belong to the string.
      return end.size() == 1 ? at + 1 : text.find_first_not_of(quote, at);
    }
    escaped = !escaped && quote == '"' && text[at] == '\\';
  }
  return std::nullopt;
}

constexpr std::size_t kKeyPartsMax = 16;

struct Letter {
  std::uint32_t code;
  std::size_t bytes;
};

/// The character at `at`, if it is valid UTF-8 and not ASCII.
std::optional<Letter> letter_at(std::string_view text, std::size_t at) {
  const std::string_view rest = text.substr(std::min(at, text.size()));
  auto end = rest.begin();
  const std::uint32_t code = boost::locale::utf::utf_traits<char>::decode(end, rest.end());
  if (code < 0x80 || !boost::locale::utf::is_valid_codepoint(code)) {
    return std::nullopt;
  }
  return Letter{code, static_cast<std::size_t>(end - rest.begin())};
}

/// Appends a multi-line string, with an escape for each letter that is the first after a backslash.
void append_escaped(std::string_view string, std::string& out) {
  for (std::size_t at = 0; at < string.size();) {
    if (string[at] != '\\') {
      out += string[at++];
      continue;
    }
    const std::size_t next = string.find_first_not_of(" \t\r\n", at + 1);
    const auto letter = letter_at(string, next);
    const std::size_t kept = letter ? next - at : 2;
    out += string.substr(at, kept);
    at += kept;
    if (letter) {
      // Right after the backslash it is no escape sequence, and must not become one.
      out += fmt::format("{}\\U{:08X}", kept == 1 ? "?" : "", letter->code);
      at += letter->bytes;
    }
  }
}

/// Whether the parser, looking for the end of a number in `before`, might come to a letter of the string.
bool is_scanned_as_number(std::string_view before, std::string_view string) {
  constexpr std::size_t kScanMax = 256;
  before.remove_prefix(before.size() - std::min(before.size(), kScanMax));
  return std::ranges::any_of(string, [](char c) { return (c & 0x80) != 0; }) &&
         before.find_first_of("+-0123456789", before.find_last_of(" \t\n,") + 1) !=
             std::string_view::npos;
}

/// What the parser may be given of a file.
struct SafeText {
  std::string text;
  std::size_t
      cut;  ///< where the file has a dot too many, an open quote or a bare letter; else its size
};

/// Traps: the parser bounds the nesting of values but not the parts of a key, and its tables recurse.
/// Its test for a blank is undefined for letters like U+00EC. It makes that test outside of strings
/// and comments, where TOML has only ASCII, after a backslash in a multi-line string, and in whatever
/// follows a number without a blank.
SafeText safe_text(std::string_view text) {
  std::size_t at = 0;
  std::string safe;
  for (std::size_t parts = 1; at < text.size();) {
    const char c = text[at];
    const auto next = c == '#' || c == '"' || c == '\'' ? skip_text(text, at) : at + 1;
    if (!next || (c == '.' && ++parts > kKeyPartsMax) || letter_at(text, at)) {
      break;
    }
    parts = c == '\n' || c == '=' || c == ',' ? 1 : parts;
    const std::string_view token = text.substr(at, *next - at);
    if (c != '#' && is_scanned_as_number(safe, token)) {
      safe += ' ';
    }
    if (token.starts_with(R"(""")")) {
      append_escaped(token, safe);
    } else {
      safe += token;
    }
    at += token.size();
  }
  return {std::move(safe), at};
}

/// Reports the first mistake: many dots may also be addresses that lack their quotes.
Result<toml::table> parse_bounded(std::string_view text, std::string_view name) {
  const auto [safe, cut] = safe_text(text);
  const bool whole = cut == text.size();
  const bool dots = !whole && text[cut] == '.';
  const auto line = static_cast<std::size_t>(std::ranges::count(safe, '\n')) + 1;
  try {
    toml::table root = toml::parse(safe, name);
    if (whole) {
      return root;
    }
  } catch (const toml::parse_error& error) {
    std::string reason(error.description());
    std::replace(reason.begin(), reason.end(), '\n', ' ');
    if (reason.find("utf-8") != std::string::npos) {
      reason += "; save the file as UTF-8";
    }
    const bool at_the_cut = reason.ends_with("end-of-file");
    if (whole || (!at_the_cut && (dots || error.source().begin.line < line))) {
      return Error{Errc::kInvalid, fmt::format("{}: {}", position(name, error.source()), reason)};
    }
  } catch (const std::logic_error& error) {
    if (whole) {
      return Error{
          Errc::kInvalid,
          fmt::format("{}: not TOML, and the parser cannot say where ({})", name, error.what())};
    }
  }
  if (const auto letter = letter_at(text, cut)) {
    return Error{Errc::kInvalid,
                 fmt::format("{}:{}: '{}' (U+{:04X}) may stand only in a string or a comment; "
                             "strings have straight quotes",
                             name,
                             line,
                             text.substr(cut, letter->bytes),
                             letter->code)};
  }
  return Error{
      Errc::kInvalid,
      dots ? fmt::format("{}:{}: a key has more than {} dotted parts", name, line, kKeyPartsMax)
           : fmt::format("{}:{}: a quote ({}) in this line is not closed", name, line, text[cut])};
}

/// Depth is bounded by safe_text() and TOML_MAX_NESTED_VALUES.
Result<ConfigNode> convert(const toml::node& in,
                           const toml::source_region& at,
                           std::string_view name);

Result<ConfigNode::Table> convert_table(const toml::table& in, std::string_view name) {
  std::vector<std::pair<const toml::key*, const toml::node*>> members;
  members.reserve(in.size());
  for (const auto& [key, value] : in) {
    members.emplace_back(&key, &value);
  }
  // The parser keeps members by name; people and the example file think in file order.
  std::stable_sort(members.begin(), members.end(), [](const auto& a, const auto& b) {
    const auto& x = a.first->source().begin;
    const auto& y = b.first->source().begin;
    return std::pair(x.line, x.column) < std::pair(y.line, y.column);
  });
  ConfigNode::Table out;
  out.reserve(members.size());
  for (const auto& [key, value] : members) {
    TENON_TRY(auto node, convert(*value, key->source(), name));
    out.emplace_back(std::string(key->str()), std::move(node));
  }
  return out;
}

Result<ConfigNode::Array> convert_array(const toml::array& in, std::string_view name) {
  ConfigNode::Array out;
  out.reserve(in.size());
  for (const toml::node& element : in) {
    TENON_TRY(auto node, convert(element, element.source(), name));
    out.push_back(std::move(node));
  }
  return out;
}

Result<ConfigNode> convert(const toml::node& in,
                           const toml::source_region& at,
                           std::string_view name) {
  ConfigNode out;
  place(out, at, name);
  switch (in.type()) {
    case toml::node_type::table: {
      TENON_TRY(auto table, convert_table(*in.as_table(), name));
      out.value = std::move(table);
      return out;
    }
    case toml::node_type::array: {
      TENON_TRY(auto array, convert_array(*in.as_array(), name));
      out.value = std::move(array);
      return out;
    }
    case toml::node_type::string:
      out.value = in.as_string()->get();
      return out;
    case toml::node_type::integer:
      out.value = in.as_integer()->get();
      return out;
    case toml::node_type::floating_point:
      out.value = in.as_floating_point()->get();
      return out;
    case toml::node_type::boolean:
      out.value = in.as_boolean()->get();
      return out;
    case toml::node_type::date:
    case toml::node_type::time:
    case toml::node_type::date_time:
      return Error{Errc::kInvalid,
                   fmt::format("{}: a date or time is not a value of any key, write a string",
                               position(name, at))};
    case toml::node_type::none:
      break;
  }
  return Error{Errc::kInternal, fmt::format("{}: value without a type", position(name, at))};
}

}  // namespace

Result<ConfigNode> parse_toml(std::string_view text, std::string_view name) {
  if (text.size() > kTomlMaxBytes) {
    return Error{
        Errc::kLimit,
        fmt::format(
            "{}: {} bytes, a configuration has at most {}", name, text.size(), kTomlMaxBytes)};
  }
  const auto plain = skip_byte_order_mark(text);
  TENON_TRY(const toml::table root, parse_bounded(plain ? plain.value() : text, name));
  TENON_TRY(auto table, convert_table(root, name));
  ConfigNode out;
  out.file = name;
  out.line = 1;
  out.column = 1;
  out.value = std::move(table);
  return out;
}

Result<ConfigNode> parse_toml_file(const std::filesystem::path& path) {
  TENON_TRY(const std::string text, load_text(path, kTomlMaxBytes));
  return parse_toml(text, path.string());
}

}  // namespace tenon::config

#include "tenon/base/text.h"

#include <boost/algorithm/string/replace.hpp>
#include <boost/locale/utf.hpp>
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <memory>

namespace tenon {
namespace {

namespace utf = boost::locale::utf;

/// @return the size if all is UTF-8
std::size_t first_invalid_byte(std::string_view bytes) noexcept {
  for (auto at = bytes.begin(); at != bytes.end();) {
    const auto first = at;
    if (!utf::is_valid_codepoint(utf::utf_traits<char>::decode(at, bytes.end()))) {
      return static_cast<std::size_t>(first - bytes.begin());
    }
  }
  return bytes.size();
}

Error not_text(std::string_view text, std::size_t at, std::string_view cause) {
  return {Errc::kInvalid,
          fmt::format("line {} {}; save the file as UTF-8",
                      1 + std::ranges::count(text.substr(0, at), '\n'),
                      cause)};
}

}  // namespace

bool is_utf8(std::string_view bytes) noexcept {
  return first_invalid_byte(bytes) == bytes.size();
}

Result<std::string_view> skip_byte_order_mark(std::string_view bytes) {
  constexpr std::string_view kMark = "\xEF\xBB\xBF";
  if (bytes.starts_with("\xFF\xFE") || bytes.starts_with("\xFE\xFF")) {
    return Error{Errc::kInvalid, "it is UTF-16 or UTF-32; save it as UTF-8"};
  }
  return bytes.substr(bytes.starts_with(kMark) ? kMark.size() : 0);
}

Result<std::string> decode_text(std::string_view bytes, IfNotUtf8 policy) {
  TENON_TRY(const std::string_view plain, skip_byte_order_mark(bytes));
  std::string text = boost::replace_all_copy(std::string(plain), "\r\n", "\n");
  std::ranges::replace(text, '\r', '\n');
  if (const std::size_t at = text.find('\0'); at != std::string::npos) {
    return not_text(text, at, "has a NUL byte, as in UTF-16 or binary data");
  }
  if (policy == IfNotUtf8::kReject && !is_utf8(text)) {
    return not_text(text, first_invalid_byte(text), "is not UTF-8");
  }
  return text;
}

Result<std::string> load_text(const std::filesystem::path& path,
                              std::size_t max_bytes,
                              IfNotUtf8 policy) {
  const std::unique_ptr<std::FILE, int (*)(std::FILE*)> file(std::fopen(path.c_str(), "rbe"),
                                                             &std::fclose);
  if (!file) {
    const int error = errno;
    return os_error("open " + path.string(), error, error == ENOENT ? Errc::kNotFound : Errc::kIo);
  }
  std::string bytes;
  std::array<char, 4096> chunk{};
  while (const std::size_t n = std::fread(chunk.data(), 1, chunk.size(), file.get())) {
    bytes.append(chunk.data(), n);
    if (bytes.size() > max_bytes) {
      return Error{Errc::kLimit,
                   fmt::format("{}: too large, at most {} bytes", path.string(), max_bytes)};
    }
  }
  if (std::ferror(file.get()) != 0) {
    const int error = errno;
    return os_error("read " + path.string(), error);
  }
  auto text = decode_text(bytes, policy);
  if (!text) {
    text.error().detail.insert(0, path.string() + ": ");
  }
  return text;
}

std::string_view trim_blanks(std::string_view text) {
  constexpr std::array<std::string_view, 10> kBlanks{
      " ", "\t", "\r", "\n", "\f", "\u00A0", "\u200B", "\u202F", "\u3000", "\uFEFF"};
  for (std::size_t before = 0; before != text.size();) {
    before = text.size();
    for (const std::string_view blank : kBlanks) {
      text.remove_prefix(text.starts_with(blank) ? blank.size() : 0);
      text.remove_suffix(text.ends_with(blank) ? blank.size() : 0);
    }
  }
  return text;
}

std::string ascii_lower(std::string_view text) {
  std::string out(text);
  for (char& c : out) {
    c = c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
  }
  return out;
}

std::vector<std::string> split_list(std::string_view text, std::string_view separators) {
  std::vector<std::string> out;
  while (!text.empty()) {
    const std::size_t end = std::min(text.find_first_of(separators), text.size());
    if (const std::string_view part = trim_blanks(text.substr(0, end)); !part.empty()) {
      out.emplace_back(part);
    }
    text.remove_prefix(std::min(end + 1, text.size()));
  }
  return out;
}

std::vector<std::string> split_name_servers(std::string_view text) {
  std::vector<std::string> out = split_list(text, ";");
  for (std::string& address : out) {
    const std::size_t slash = address.rfind('/', address.find_last_not_of('/'));
    address = address.substr(slash + 1, address.find('/', slash + 1) - (slash + 1));
  }
  return out;
}

}  // namespace tenon

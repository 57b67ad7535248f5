#include "address_pattern.h"

#include "tenon/base/ip_network.h"
#include "tenon/base/text.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <cstddef>
#include <optional>

namespace tenon::acl {
namespace {

constexpr std::size_t kV4Parts = 4;
constexpr std::size_t kV6Parts = 8;
/// A socket that listens on IPv6 shows IPv4 clients behind this prefix.
constexpr std::array<std::uint8_t, 12> kMapped{0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff};

Error bad_pattern() {
  return {Errc::kInvalid,
          "is no address pattern; write for example 10.0.0.5, 10.0.*.*, 10.0.0.1-50, 10.0.0.{1,5} "
          "or fd00::1-ff, and no host name, port or prefix length"};
}

/// With the empty parts; none for an empty text.
std::vector<std::string_view> split_at(std::string_view text, char separator) {
  std::vector<std::string_view> parts;
  for (std::size_t begin = 0; !text.empty() && begin <= text.size();) {
    const std::size_t end = std::min(text.find(separator, begin), text.size());
    parts.push_back(text.substr(begin, end - begin));
    begin = end + 1;
  }
  return parts;
}

std::optional<std::uint32_t> part_number(std::string_view padded, bool v6) {
  const std::string_view text = trim_blanks(padded);
  std::uint32_t value = 0;
  const char* const end = text.data() + text.size();
  const auto read = std::from_chars(text.data(), end, value, v6 ? 16 : 10);
  if (read.ec != std::errc{} || read.ptr != end || value > (v6 ? 0xffffu : 0xffu)) {
    return std::nullopt;
  }
  return value;
}

/// With "::" replaced by the zeros that it stands for.
std::vector<std::string_view> v6_parts(std::string_view text) {
  const std::size_t gap = text.find("::");
  if (gap == std::string_view::npos) {
    return split_at(text, ':');
  }
  std::vector<std::string_view> parts = split_at(text.substr(0, gap), ':');
  const std::vector<std::string_view> tail = split_at(text.substr(gap + 2), ':');
  do {
    parts.emplace_back("0");
  } while (parts.size() + tail.size() < kV6Parts);
  parts.insert(parts.end(), tail.begin(), tail.end());
  return parts;
}

}  // namespace

std::vector<std::string_view> split_patterns(std::string_view text) {
  std::vector<std::string_view> patterns;
  bool in_braces = false;
  std::size_t begin = 0;
  for (std::size_t i = 0; i <= text.size(); ++i) {
    if (i == text.size() || (text[i] == ',' && !in_braces)) {
      if (const auto pattern = trim_blanks(text.substr(begin, i - begin)); !pattern.empty()) {
        patterns.push_back(pattern);
      }
      begin = i + 1;
    } else if (text[i] == '{' || text[i] == '}') {
      in_braces = text[i] == '{';
    }
  }
  return patterns;
}

Result<AddressPattern::Ranges> AddressPattern::parse_part(std::string_view part, bool v6) {
  if (part == "*") {
    return Ranges{{0, 0xffff}};
  }
  const bool set = part.size() > 2 && part.front() == '{' && part.back() == '}';
  Ranges ranges;
  for (const auto item : set ? split_at(part.substr(1, part.size() - 2), ',') : std::vector{part}) {
    const std::size_t dash = item.find('-');
    const auto low = part_number(item.substr(0, dash), v6);
    const auto high = dash == std::string_view::npos ? low : part_number(item.substr(dash + 1), v6);
    if (!low || !high || *low > *high) {
      return bad_pattern();
    }
    ranges.emplace_back(*low, *high);
  }
  return ranges;
}

Result<AddressPattern::Shape> AddressPattern::parse_shape(std::string_view text) {
  Shape shape;
  if (text == "*" || text == "*.*.*.*" || text == "*:*:*:*:*:*:*:*") {
    return shape;
  }
  const bool v6 = text.find(':') != std::string_view::npos;
  const std::vector<std::string_view> parts = v6 ? v6_parts(text) : split_at(text, '.');
  if (parts.size() != (v6 ? kV6Parts : kV4Parts)) {
    return bad_pattern();
  }
  for (const std::string_view part : parts) {
    TENON_TRY(Ranges ranges, parse_part(part, v6));
    shape.push_back(std::move(ranges));
  }
  return shape;
}

Result<AddressPattern> AddressPattern::parse(std::string_view text) {
  AddressPattern pattern;
  for (const std::string_view one : split_patterns(text)) {
    TENON_TRY(Shape shape, parse_shape(one));
    pattern.shapes_.push_back(std::move(shape));
    pattern.text_.append(pattern.text_.empty() ? "" : ",").append(one);
  }
  // Blanks around a number may be line ends, which could not be written back.
  std::erase_if(pattern.text_, [](unsigned char c) { return c < ' '; });
  return pattern;
}

Result<AddressPattern> AddressPattern::parse_network(std::string_view text) {
  const auto network = IpNetwork::parse(text);
  if (!network) {
    return Error{
        Errc::kInvalid,
        "sourceIps must be addresses or networks, such as 10.0.0.5, 10.0.0.0/8 or fd00::/8"};
  }
  const auto& [ip, v6, bits] = *network;
  // covers() takes an IPv4 address behind this prefix for an IPv4 client.
  const bool mapped = v6 && bits >= 96 && std::equal(kMapped.begin(), kMapped.end(), ip.begin());
  const bool wide = v6 && !mapped;
  const std::uint32_t part_bits = wide ? 16 : 8;
  Shape shape;
  for (std::uint32_t at = mapped ? 96 : 0; at < network->address_bits(); at += part_bits) {
    const std::uint32_t value = wide ? ip[at / 8] * 256u + ip[at / 8 + 1] : ip[at / 8];
    const std::uint32_t free = (1u << (at + part_bits - std::clamp(bits, at, at + part_bits))) - 1;
    shape.push_back({{value & ~free, value | free}});
  }
  AddressPattern pattern;
  const std::string address(text.substr(0, text.find('/')));
  pattern.text_ = address == text ? address : address + '/' + std::to_string(bits);
  pattern.shapes_.push_back(std::move(shape));
  return pattern;
}

bool AddressPattern::covers_everybody() const noexcept {
  return std::ranges::any_of(shapes_, [](const Shape& shape) {
    const std::uint32_t last = shape.size() == kV4Parts ? 0xfe : 0xfffe;
    return std::ranges::all_of(shape, [last](const Ranges& part) {
      return std::ranges::any_of(part, [last](auto r) { return r.first <= 1 && r.second >= last; });
    });
  });
}

bool AddressPattern::covers(const tenon_addr& peer) const noexcept {
  const bool mapped = peer.family == 6 && std::equal(kMapped.begin(), kMapped.end(), peer.ip);
  const bool v6 = peer.family == 6 && !mapped;
  const std::uint8_t* const ip = peer.ip + (mapped ? kMapped.size() : 0);
  const auto fits = [&](const Shape& shape) {
    if (shape.size() != (v6 ? kV6Parts : kV4Parts)) {
      return shape.empty();
    }
    for (std::size_t i = 0; i < shape.size(); ++i) {
      const std::uint32_t value = v6 ? ip[2 * i] * 256u + ip[2 * i + 1] : ip[i];
      if (std::none_of(shape[i].begin(), shape[i].end(), [value](const auto& range) {
            return range.first <= value && value <= range.second;
          })) {
        return false;
      }
    }
    return true;
  };
  return std::any_of(shapes_.begin(), shapes_.end(), fits);
}

}  // namespace tenon::acl

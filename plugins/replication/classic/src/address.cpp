#include "address.h"

#include <algorithm>
#include <charconv>

namespace tenon::classic {
namespace {

namespace net = boost::asio::ip;

net::address_v6::bytes_type mapped_bytes(const IpAddress& ip) {
  return (ip.is_v4() ? net::make_address_v6(net::v4_mapped, ip.to_v4()) : ip.to_v6()).to_bytes();
}

std::optional<unsigned> number_up_to(std::string_view text, unsigned most) noexcept {
  unsigned value = 0;
  const char* const end = text.data() + text.size();
  const auto [stop, error] = std::from_chars(text.data(), end, value);
  return error == std::errc{} && stop == end && value <= most ? std::optional(value) : std::nullopt;
}

}  // namespace

IpAddress unmapped(const IpAddress& ip) {
  return ip.is_v6() && ip.to_v6().is_v4_mapped() ? net::make_address_v4(net::v4_mapped, ip.to_v6())
                                                 : ip;
}

std::optional<Subnet> Subnet::parse(std::string_view text) {
  const std::size_t slash = text.find('/');
  boost::system::error_code error;
  const IpAddress base = net::make_address(std::string(text.substr(0, slash)), error);
  const unsigned width = base.is_v4() ? 32 : 128;
  const std::optional<unsigned> bits =
      slash == std::string_view::npos ? width : number_up_to(text.substr(slash + 1), width);
  if (error || !bits) {
    return std::nullopt;
  }
  return Subnet{base, 128 - width + *bits};
}

bool Subnet::contains(const IpAddress& ip) const {
  const auto ours = mapped_bytes(base);
  const auto theirs = mapped_bytes(ip);
  for (unsigned bit = 0; bit < prefix_bits; ++bit) {
    if (((theirs[bit / 8] ^ ours[bit / 8]) & (0x80 >> bit % 8)) != 0) {
      return false;
    }
  }
  return true;
}

bool is_listed(std::span<const Subnet> list, const IpAddress& ip) {
  return std::ranges::any_of(list, [&ip](const Subnet& subnet) { return subnet.contains(ip); });
}

}  // namespace tenon::classic

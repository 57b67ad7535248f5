#include "address.h"

#include "tenon/base/endian.h"
#include "tenon/base/ip_network.h"

#include <algorithm>

namespace tenon::classic {
namespace {

namespace net = boost::asio::ip;

net::address_v6::bytes_type mapped_bytes(const IpAddress& ip) {
  return (ip.is_v4() ? net::make_address_v6(net::v4_mapped, ip.to_v4()) : ip.to_v6()).to_bytes();
}

}  // namespace

IpAddress unmapped(const IpAddress& ip) {
  return ip.is_v6() && ip.to_v6().is_v4_mapped() ? net::make_address_v4(net::v4_mapped, ip.to_v6())
                                                 : ip;
}

std::optional<Subnet> Subnet::parse(std::string_view text) {
  std::string plain(text);
  if (const std::size_t zone = plain.find('%'); zone < plain.find('/') && plain.find(':') < zone) {
    plain.erase(zone, plain.find('/') - zone);  // the interface in fe80::1%eth0 is not compared
  }
  const auto network = IpNetwork::parse(plain);
  if (!network) {
    return std::nullopt;
  }
  const auto& [ip, v6, bits] = *network;
  return v6 ? Subnet{net::address_v6(ip), bits}
            : Subnet{net::address_v4(load_be<std::uint32_t>(ip.data())), 96 + bits};
}

bool Subnet::contains(const IpAddress& ip) const {
  return IpNetwork{mapped_bytes(base), true, prefix_bits}.contains(mapped_bytes(ip));
}

bool is_listed(std::span<const Subnet> list, const IpAddress& ip) {
  return std::ranges::any_of(list, [&ip](const Subnet& subnet) { return subnet.contains(ip); });
}

}  // namespace tenon::classic

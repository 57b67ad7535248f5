// Addresses as the options and the name servers write them.
#pragma once

#include "tenon/base/host_port.h"

#include <boost/asio/ip/address.hpp>

#include <chrono>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace tenon::classic {

using Millis = std::chrono::milliseconds;

using IpAddress = boost::asio::ip::address;

/// IPv4 for one that is mapped into IPv6.
IpAddress unmapped(const IpAddress& ip);

struct Subnet {
  IpAddress base{};
  unsigned prefix_bits = 0;  ///< of IPv6, into which IPv4 is mapped

  /// "10.1.2.3", "10.1.0.0/16", "fd00::/8".
  static std::optional<Subnet> parse(std::string_view text);
  bool contains(const IpAddress& ip) const;
};

bool is_listed(std::span<const Subnet> list, const IpAddress& ip);

}  // namespace tenon::classic

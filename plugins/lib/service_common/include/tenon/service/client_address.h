// The address of a service's client, as the broker and its interceptors take it.
#pragma once

#include "tenon/abi/types.h"

#include <boost/asio/ip/address.hpp>

#include <algorithm>

namespace tenon::service {

/// An IPv4 client of an IPv6 socket counts as IPv4. The port is 0.
inline tenon_addr client_address(boost::asio::ip::address address) {
  if (address.is_v6() && address.to_v6().is_v4_mapped()) {
    address = boost::asio::ip::make_address_v4(boost::asio::ip::v4_mapped, address.to_v6());
  }
  tenon_addr out{};
  out.family = address.is_v6() ? 6 : 4;
  if (address.is_v6()) {
    std::ranges::copy(address.to_v6().to_bytes(), out.ip);
  } else {
    std::ranges::copy(address.to_v4().to_bytes(), out.ip);
  }
  return out;
}

}  // namespace tenon::service

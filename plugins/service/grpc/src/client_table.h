// The clients of this node by id, account and address: a proxy spreads the calls of one over many
// connections. Thread: the plug-in's.
#pragma once

#include "client.h"

#include <array>
#include <cstdint>
#include <map>
#include <string_view>
#include <tuple>

namespace tenon::service_grpc {

/// A client without calls is forgotten after this long, as the broker forgets one without heartbeats.
inline constexpr std::int64_t kClientIdleMs = 120'000;

class ClientTable {
 public:
  explicit ClientTable(Links& links)
      : links_(links) {}

  /// For the first call of a client on a connection. @return null if there is no memory
  ClientPtr join(const tenon_addr& address, const Call& call);
  /// With its last connection a client leaves its groups. Only one with leases is remembered.
  void leave(const tenon_addr& address, Client& client);
  void tick(std::int64_t now_ms);

 private:
  using Key = std::tuple<std::string_view, std::string_view, std::array<std::uint8_t, 16>, int>;
  struct Entry {
    ClientPtr client{};
    std::size_t connections = 0;
  };
  static Key key_of(std::string_view id, std::string_view access_key, const tenon_addr& address);

  Links& links_;
  std::map<Key, Entry> entries_{};
};

}  // namespace tenon::service_grpc

// Loopback ports for the brokers of a check, and the options that name them.
#pragma once

#include "tenon/base/config_node.h"

#include <array>
#include <cstdint>
#include <vector>

namespace tenon::kit {

inline constexpr const char* kNodeHost = "127.0.0.1";
/// Where other nodes are told to find a node's replication port: at the relay.
inline constexpr const char* kRelayHost = "127.0.0.2";
inline constexpr int kNodesMax = 3;

/// A socket with SO_REUSEADDR that is bound to the address, or -1.
int bound_socket(const char* host, std::uint16_t port);
/// A socket that is connected to a port of kNodeHost, or -1.
int connected_socket(std::uint16_t port);

/// Keeps the system from giving the ports to others, also while a node is down.
class Ports {
 public:
  Ports();
  ~Ports();
  Ports(const Ports&) = delete;
  Ports& operator=(const Ports&) = delete;

  std::uint16_t name_server() const { return ports_[0]; }
  /// @param node  from 1
  std::uint16_t clients(int node) const { return ports_.at(static_cast<std::size_t>(node)); }
  std::uint16_t replication(int node) const {
    return static_cast<std::uint16_t>(clients(node) + 1);
  }

  /// With {node}, {port} and {peer1} to {peer3} replaced in all texts.
  ConfigNode options_of(int node, ConfigNode options) const;

 private:
  std::array<std::uint16_t, kNodesMax + 1> ports_{};
  std::vector<int> sockets_{};
};

}  // namespace tenon::kit

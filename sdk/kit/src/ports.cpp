#include "ports.h"

#include <boost/algorithm/string/replace.hpp>
#include <fmt/format.h>

#include <string>
#include <utility>
#include <variant>

#include <arpa/inet.h>
#include <sys/socket.h>
#include <unistd.h>

namespace tenon::kit {
namespace {

constexpr int kPortAttempts = 200;

/// @param reuse_first  false: fails if any socket has the port, even one that only reserves it
int loopback_socket(int (*use)(int, const ::sockaddr*, ::socklen_t),
                    const char* host,
                    std::uint16_t port,
                    bool reuse_first) {
  ::sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(port);
  ::inet_pton(AF_INET, host, &address.sin_addr);
  const int fd = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  const auto reuse = [fd](int on) { ::setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on); };
  reuse(reuse_first ? 1 : 0);
  if (use(fd, reinterpret_cast<::sockaddr*>(&address), sizeof address) != 0) {
    ::close(fd);
    return -1;
  }
  reuse(1);
  return fd;
}

std::uint16_t port_of(int fd) {
  ::sockaddr_in address{};
  ::socklen_t bytes = sizeof address;
  ::getsockname(fd, reinterpret_cast<::sockaddr*>(&address), &bytes);
  return ntohs(address.sin_port);
}

}  // namespace

int bound_socket(const char* host, std::uint16_t port) {
  return loopback_socket(::bind, host, port, true);
}

int connected_socket(std::uint16_t port) {
  return loopback_socket(::connect, kNodeHost, port, true);
}

/// A port stays 0 if none is found, and the server that gets it is not reached.
Ports::Ports() {
  for (std::uint16_t& port : ports_) {
    for (int attempt = 0; port == 0 && attempt < kPortAttempts; ++attempt) {
      const int first = loopback_socket(::bind, kNodeHost, 0, false);
      const auto next = static_cast<std::uint16_t>(port_of(first) + 1);
      const int second = next > 1 ? loopback_socket(::bind, kNodeHost, next, false) : -1;
      if (second < 0) {
        ::close(first);
        continue;
      }
      port = port_of(first);
      sockets_.insert(sockets_.end(), {first, second});
    }
  }
}

Ports::~Ports() {
  for (const int fd : sockets_) {
    ::close(fd);
  }
}

ConfigNode Ports::options_of(int node, ConfigNode options) const {
  if (auto* table = std::get_if<ConfigNode::Table>(&options.value)) {
    for (auto& member : *table) {
      member.second = options_of(node, std::move(member.second));
    }
  } else if (auto* array = std::get_if<ConfigNode::Array>(&options.value)) {
    for (ConfigNode& element : *array) {
      element = options_of(node, std::move(element));
    }
  } else if (auto* text = std::get_if<std::string>(&options.value)) {
    if (*text == "{node}" || *text == "{port}") {
      const std::int64_t number = *text == "{node}" ? node : replication(node);
      options.value = number;
      return options;
    }
    boost::replace_all(*text, "{node}", std::to_string(node));
    boost::replace_all(*text, "{port}", std::to_string(replication(node)));
    for (int peer = 1; peer <= kNodesMax; ++peer) {
      boost::replace_all(*text,
                         fmt::format("{{peer{}}}", peer),
                         fmt::format("{}:{}", kRelayHost, replication(peer)));
    }
  }
  return options;
}

}  // namespace tenon::kit

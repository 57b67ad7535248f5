#include "relay.h"

#include "ports.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <vector>

#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

namespace tenon::kit {

Relay::Relay()
    : thread_([this](const std::stop_token& stop) { run(stop); }) {}

Relay::~Relay() {
  thread_.request_stop();
  thread_.join();
  restore();
  for (const auto& [port, fd] : listeners_) {
    ::close(fd);
  }
}

void Relay::open(std::uint16_t port) {
  const std::scoped_lock lock(mutex_);
  if (const int fd = port == 0 || listeners_.contains(port) ? -1 : bound_socket(kRelayHost, port);
      fd >= 0 && ::listen(fd, SOMAXCONN) == 0 && ::fcntl(fd, F_SETFL, O_NONBLOCK) == 0) {
    listeners_[port] = fd;
  } else if (fd >= 0) {
    ::close(fd);
  }
}

void Relay::cut_after(std::uint64_t bytes) {
  const std::scoped_lock lock(mutex_);
  allowance_ = bytes;
}

bool Relay::is_cut() const {
  const std::scoped_lock lock(mutex_);
  return allowance_ == 0;
}

void Relay::restore() {
  const std::scoped_lock lock(mutex_);
  std::ranges::for_each(connections_, close);
  connections_.clear();
  allowance_ = UINT64_MAX;
}

bool Relay::was_used() const {
  const std::scoped_lock lock(mutex_);
  return used_;
}

void Relay::close(const Connection& connection) {
  for (const End& end : connection.ends) {
    ::close(end.fd);
  }
}

void Relay::accept_on(int listener, std::uint16_t port) {
  const int caller = ::accept4(listener, nullptr, nullptr, SOCK_CLOEXEC);
  if (caller < 0) {
    return;
  }
  const int node = connected_socket(port);
  if (node < 0) {
    ::close(caller);
    return;
  }
  for (const int fd : {caller, node}) {
    const int on = 1;
    ::setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  }
  connections_.push_back({{{caller}, {node}}});
}

bool Relay::pass(End& from, End& to) {
  if (to.unsent.empty() && allowance_ > 0) {
    std::array<char, 64 << 10> buffer;
    const ssize_t n = ::recv(
        from.fd, buffer.data(), std::min<std::uint64_t>(buffer.size(), allowance_), MSG_DONTWAIT);
    if (n <= 0) {
      return n < 0 && errno == EAGAIN;
    }
    to.unsent.assign(buffer.data(), static_cast<std::size_t>(n));
    allowance_ -= to.unsent.size();
    used_ = true;
  }
  if (to.unsent.empty()) {
    return true;
  }
  const ssize_t n = ::send(to.fd, to.unsent.data(), to.unsent.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
  to.unsent.erase(0, static_cast<std::size_t>(std::max<ssize_t>(n, 0)));
  return n >= 0 || errno == EAGAIN;
}

/// poll() only tells when to look again, so it does not matter if a descriptor goes meanwhile.
void Relay::run(const std::stop_token& stop) {
  for (std::vector<::pollfd> wanted; !stop.stop_requested();
       ::poll(wanted.data(), wanted.size(), 20)) {
    const std::scoped_lock lock(mutex_);
    wanted.clear();
    for (const auto& [port, fd] : listeners_) {
      accept_on(fd, port);
      wanted.push_back({fd, POLLIN, 0});
    }
    connections_.remove_if([this](Connection& c) {
      const bool lives = pass(c.ends[0], c.ends[1]) && pass(c.ends[1], c.ends[0]);
      if (!lives) {
        close(c);
      }
      return !lives;
    });
    for (const Connection& c : connections_) {
      for (const int i : {0, 1}) {
        if (!c.ends[i].unsent.empty()) {
          wanted.push_back({c.ends[i].fd, POLLOUT, 0});
        } else if (allowance_ > 0) {
          wanted.push_back({c.ends[1 - i].fd, POLLIN, 0});
        }
      }
    }
  }
}

}  // namespace tenon::kit

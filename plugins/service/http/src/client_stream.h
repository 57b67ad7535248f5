// The bytes of one connection, with TLS if the client begins with a handshake.
#pragma once

#include "tenon/tls/context.h"
#include "tenon/tls/session.h"

#include <boost/asio/ip/tcp.hpp>

#include <cstddef>
#include <functional>
#include <memory>
#include <span>
#include <string_view>
#include <utility>

namespace tenon::service_http {

/// One operation at a time. Its callback must own the stream and the buffers; it runs later, and is
/// only destroyed if the connection fails, ends or is closed. Thread: that of the socket.
class ClientStream {
 public:
  using Socket = boost::asio::ip::tcp::socket;
  using Then = std::function<void()>;

  explicit ClientStream(Socket socket)
      : socket_(std::move(socket)) {}

  Socket& socket() noexcept { return socket_; }
  bool is_open() const noexcept { return socket_.is_open(); }
  bool has_tls() const noexcept { return tls_ != nullptr; }

  /// Waits for the first byte. If has_tls() after that, handshake() comes next.
  void detect(tls::ServerContext& context, Then then);
  void handshake(Then then);
  void read_some(std::span<char> out, std::function<void(std::size_t)> then);
  void write(std::string_view head, std::string_view body, Then then);

 private:
  void when_ready(Socket::wait_type what, Then then);
  void soon(Then then);

  Socket socket_;
  std::unique_ptr<tls::Session> tls_{};
};

}  // namespace tenon::service_http

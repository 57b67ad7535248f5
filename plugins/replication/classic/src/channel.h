// A connection on the HA port: a stream that throws, and whose writes need not be repeated.
#pragma once

#include "address.h"

#include "tenon/tls/stream.h"

#include <boost/asio/ip/tcp.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>

#include <sys/uio.h>

namespace tenon::classic {

namespace asio = boost::asio;
using boost::system::error_code;
using Socket = asio::ip::tcp::socket;

/// It never blocks: its owner waits on socket(). Failures are thrown as plugin::Failure, with
/// TENON_CLOSED if the peer has merely left. Thread: one.
class Channel {
 public:
  /// @param peer  what messages call the other end; a literal
  Channel(Socket socket, const char* peer);

  Socket& socket() noexcept { return stream_.socket(); }

  /// Before the first byte; handshake() follows until it is done.
  void start_tls(Result<tls::SslPtr> ssl);
  /// What to wait for before the next call; nothing when it is done.
  std::optional<Socket::wait_type> handshake();

  /// Both return the bytes that were moved, which may be none.
  std::size_t receive(std::span<std::uint8_t> into);
  std::size_t send(std::span<const iovec> pieces);

  /// Whether receive() has something although the socket is not readable.
  bool has_input() const noexcept { return stream_.has_input(); }
  /// Whether bytes that send() has taken wait for the socket. Sending nothing moves them on.
  bool has_output() const noexcept { return !unsent_.empty(); }

 private:
  std::size_t write_some(std::span<const iovec> pieces);
  void flush();
  void check(const error_code& error, const char* action) const;

  tls::Stream stream_;
  const char* peer_;
  /// TLS must be given the same bytes again after a partial write, but a frame that is planned anew
  /// grows with the log.
  std::string unsent_{};
};

}  // namespace tenon::classic

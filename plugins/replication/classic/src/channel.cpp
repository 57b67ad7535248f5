#include "channel.h"

#include "tenon/plugin/views.hpp"

#include <algorithm>
#include <cerrno>
#include <utility>

#include <fcntl.h>

namespace tenon::classic {
namespace {

constexpr std::size_t kUnsentMaxBytes = std::size_t{256} << 10;

template <class T>
T tls_value(Result<T> result) {
  if (result.has_error()) {
    throw plugin::Failure(static_cast<tenon_status>(result.error().code),
                          "the TLS handshake failed: " + result.error().detail);
  }
  return std::move(result).value();
}

}  // namespace

Channel::Channel(Socket socket, const char* peer)
    : stream_(std::move(socket)),
      peer_(peer) {
  error_code reset;  // the first read reports it
  stream_.socket().set_option(asio::ip::tcp::no_delay(true), reset);
  ::fcntl(stream_.socket().native_handle(), F_SETFD, FD_CLOEXEC);
}

void Channel::start_tls(Result<tls::SslPtr> ssl) {
  stream_.start_tls(tls_value(std::move(ssl)));
}

std::optional<Socket::wait_type> Channel::handshake() {
  return tls_value(stream_.handshake());
}

std::size_t Channel::receive(std::span<std::uint8_t> into) {
  error_code error;
  const std::size_t bytes = stream_.read_some(std::as_writable_bytes(into), error);
  check(error, "read from");
  return bytes;
}

std::size_t Channel::write_some(std::span<const iovec> pieces) {
  error_code error;
  const std::size_t bytes = stream_.write_some(pieces, error);
  check(error, "write to");
  return bytes;
}

std::size_t Channel::send(std::span<const iovec> pieces) {
  if (!stream_.has_tls()) {
    return write_some(pieces);
  }
  flush();
  if (has_output()) {
    return 0;
  }
  for (const iovec& piece : pieces) {
    unsent_.append(static_cast<const char*>(piece.iov_base),
                   std::min(piece.iov_len, kUnsentMaxBytes - unsent_.size()));
  }
  const std::size_t taken = unsent_.size();
  flush();
  return taken;
}

void Channel::flush() {
  while (!unsent_.empty()) {
    const iovec piece{unsent_.data(), unsent_.size()};
    const std::size_t written = write_some({&piece, 1});
    if (written == 0) {
      return;
    }
    unsent_.erase(0, written);
  }
}

void Channel::check(const error_code& error, const char* action) const {
  if (error == asio::error::eof) {
    throw plugin::Failure(TENON_CLOSED, std::string(peer_) + " closed the connection");
  }
  if (error) {
    const bool of_tls = stream_.has_tls() && error.value() == EPROTO;
    throw plugin::Failure(TENON_IO,
                          std::string("cannot ") + action + " " + peer_ + ": " +
                              (of_tls ? "TLS: " + stream_.tls_problem() : error.message()));
  }
}

}  // namespace tenon::classic

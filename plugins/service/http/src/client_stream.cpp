#include "client_stream.h"

#include "tenon/base/log.h"

#include <boost/asio/post.hpp>

#include <algorithm>
#include <array>
#include <cerrno>

#include <sys/socket.h>
#include <sys/uio.h>

namespace tenon::service_http {

void ClientStream::when_ready(Socket::wait_type what, Then then) {
  socket_.async_wait(what, [this, next = std::move(then)](boost::system::error_code error) {
    if (!error && is_open()) {
      next();
    }
  });
}

void ClientStream::soon(Then then) {
  boost::asio::post(socket_.get_executor(), [this, next = std::move(then)] {
    if (is_open()) {
      next();
    }
  });
}

void ClientStream::detect(tls::ServerContext& context, Then then) {
  when_ready(Socket::wait_read, [this, &context, next = std::move(then)] {
    std::byte first{};
    if (::recv(socket_.native_handle(), &first, 1, MSG_PEEK | MSG_DONTWAIT) < 0 &&
        errno == EAGAIN) {
      detect(context, next);
    } else if (first != tls::kHandshakeRecord) {
      next();
    } else if (auto ssl = context.accept(); ssl.has_value()) {
      tls_ = std::make_unique<tls::Session>(std::move(ssl).value(), socket_.native_handle());
      next();
    }
  });
}

void ClientStream::handshake(Then then) {
  using State = tls::Session::Handshake;
  const Result<State> state = tls_->handshake();
  if (state.has_error()) {
    log_debug("http", "TLS handshake failed reason=\"{}\"", state.error().detail);
  } else if (state.value() == State::kDone) {
    soon(std::move(then));
  } else {
    when_ready(state.value() == State::kWantsRead ? Socket::wait_read : Socket::wait_write,
               [this, next = std::move(then)] { handshake(next); });
  }
}

void ClientStream::read_some(std::span<char> out, std::function<void(std::size_t)> then) {
  const ssize_t bytes = tls_
                            ? tls_->read(std::as_writable_bytes(out))
                            : ::recv(socket_.native_handle(), out.data(), out.size(), MSG_DONTWAIT);
  if (bytes > 0) {
    soon([bytes, next = std::move(then)] { next(static_cast<std::size_t>(bytes)); });
  } else if (bytes < 0 && errno == EAGAIN) {
    when_ready(Socket::wait_read, [this, out, next = std::move(then)] { read_some(out, next); });
  }
}

void ClientStream::write(std::string_view head, std::string_view body, Then then) {
  if (!is_open()) {
    return;  // the TLS session's descriptor may be that of another connection
  }
  std::array pieces{iovec{const_cast<char*>(head.data()), head.size()},
                    iovec{const_cast<char*>(body.data()), body.size()}};
  msghdr message{};
  message.msg_iov = pieces.data();
  message.msg_iovlen = pieces.size();
  const ssize_t bytes =
      tls_ ? tls_->write(pieces)
           : ::sendmsg(socket_.native_handle(), &message, MSG_NOSIGNAL | MSG_DONTWAIT);
  if (bytes < 0 && errno != EAGAIN) {
    return;
  }
  const auto sent = static_cast<std::size_t>(std::max<ssize_t>(bytes, 0));
  const std::size_t of_head = std::min(sent, head.size());
  head.remove_prefix(of_head);
  body.remove_prefix(sent - of_head);
  if (head.empty() && body.empty()) {
    soon(std::move(then));
  } else {
    when_ready(Socket::wait_write,
               [this, head, body, next = std::move(then)] { write(head, body, next); });
  }
}

}  // namespace tenon::service_http

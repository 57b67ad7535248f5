#include "connection.h"

#include "buffers.h"
#include "codec.h"

#include <algorithm>
#include <exception>
#include <string_view>

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

namespace tenon::raft {
namespace {

constexpr std::size_t kFirstBodyBytes = 16U << 10;

/// A stranger gets memory only in proportion to what it has sent. @param begun  of the body
void read_body(const std::shared_ptr<Connection>& c,
               const wire::Head& head,
               std::string_view begun,
               const OnFrame& on_frame,
               const OnFailure& on_failure) {
  const std::size_t allowed = c->of_group ? SIZE_MAX : std::max(kFirstBodyBytes, 4 * begun.size());
  const std::size_t bytes = std::min(head.body_bytes(), allowed);
  const std::shared_ptr<char[]> body =
      c->of_group ? payload_buffers().take(bytes) : std::make_unique_for_overwrite<char[]>(bytes);
  c->body_read = begun.copy(body.get(), begun.size());
  c->stream.async_read({body.get() + begun.size(), bytes - begun.size()},
                       [c, head, body, bytes, on_frame, on_failure](
                           const boost::system::error_code& error, std::size_t) {
                         c->body_read = 0;
                         if (error || c->closed) {
                           on_failure({});
                           return;
                         }
                         try {
                           const std::string_view got(body.get(), bytes);
                           bytes < head.body_bytes() ? read_body(c, head, got, on_frame, on_failure)
                                                     : on_frame(head, {body, got});
                         } catch (const std::exception& failure) {
                           on_failure(failure.what());
                         }
                       });
}

}  // namespace

void Connection::set_socket_options() {
  const auto set = [&](int level, int name, int value) {
    ::setsockopt(stream.socket().native_handle(), level, name, &value, sizeof value);
  };
  set(IPPROTO_TCP, TCP_NODELAY, 1);
  set(SOL_SOCKET, SO_KEEPALIVE, 1);
  set(IPPROTO_TCP, TCP_KEEPIDLE, 5);
  set(IPPROTO_TCP, TCP_KEEPINTVL, 1);
  set(IPPROTO_TCP, TCP_USER_TIMEOUT, 10'000);
}

void read_frame(const std::shared_ptr<Connection>& c,
                std::size_t max_bytes,
                OnFrame on_frame,
                OnFailure on_failure) {
  c->stream.async_read(
      c->head,
      [c, max_bytes, on_frame = std::move(on_frame), on_failure = std::move(on_failure)](
          const boost::system::error_code& error, std::size_t got) {
        if (error || c->closed) {
          on_failure(got != 0 && error == boost::asio::error::eof
                         ? "it ended within the head of a frame"
                         : "");
          return;
        }
        try {
          const wire::Head head = wire::decode_head({c->head.data(), c->head.size()});
          require(head.body_bytes() <= max_bytes, "it did not begin with a hello");
          read_body(c, head, {}, on_frame, on_failure);
        } catch (const std::exception& failure) {
          on_failure(failure.what());
        }
      });
}

}  // namespace tenon::raft

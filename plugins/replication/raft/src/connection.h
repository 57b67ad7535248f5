// What the transport keeps for a connection that it has accepted, and for one that it has dialled.
#pragma once

#include "message.h"
#include "wire.h"

#include "tenon/base/resolve.h"
#include "tenon/tls/stream.h"

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

namespace tenon::raft {

struct Connection {
  explicit Connection(tls::Stream::Socket s)
      : stream(std::move(s)) {}
  void close() {
    stream.close();
    closed = true;
  }
  /// A peer that vanishes is noticed in seconds, and a healed partition does not wait for the
  /// back-off of TCP's retransmissions.
  void set_socket_options();

  tls::Stream stream;
  std::array<char, wire::kHeadBytes> head{};
  std::optional<std::chrono::steady_clock::time_point> deadline;
  std::size_t body_read = 0;  ///< before the read that is under way
  bool closed = false;
  bool of_group = false;  ///< it has brought a message of this node's group
};

struct Inbound : Connection {
  using Connection::Connection;
  std::string host, endpoint;
  std::optional<wire::Hello> hello;
  bool heard = false;
  std::string scratch;
};

struct Outbound : Connection {
  struct Frame {
    std::string head;
    Bytes payload;
    std::size_t size() const { return head.size() + payload.view.size(); }
  };

  using Connection::Connection;
  NodeId from = 0, peer = 0;
  bool bulk = false;
  std::string address;
  bool to_source = false;         ///< dialled where the peer calls from, not by its name
  bool reached = false;           ///< it was connected, and not rejected
  std::string host;               ///< numeric, once it is connected
  std::optional<LookUp> look_up;  ///< until the addresses are there
  std::deque<Frame> queue;
  std::uint64_t queued_bytes = 0;
  bool writing = true;  ///< also while connecting
  std::chrono::steady_clock::time_point redial_at;
};

using OnFrame = std::function<void(const wire::Head&, const Bytes&)>;
/// With the reason, or without if the connection has ended.
using OnFailure = std::function<void(const std::string&)>;

/// What `on_frame` throws, and a lack of memory, go to `on_failure`.
void read_frame(const std::shared_ptr<Connection>& c,
                std::size_t max_bytes,
                OnFrame on_frame,
                OnFailure on_failure);

}  // namespace tenon::raft

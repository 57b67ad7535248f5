// A remoting connection without a socket. Service plug-ins reach the broker through one, and so does
// a client whose requests another node forwards: interceptors, limits and handlers see no difference.
#pragma once

#include "tenon/base/result.h"
#include "tenon/net/connection.h"
#include "tenon/net/io_pool.h"
#include "tenon/proto/command.h"
#include "tenon/proto/message.h"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::broker {

/// Commands with the buffer that their views point into: what one read of a socket would give.
struct Frames {
  static constexpr std::size_t kMax = 256;

  std::string bytes{};
  std::vector<proto::CommandView> commands{};
};
using FramesPtr = std::shared_ptr<const Frames>;

/// @return kInvalid unless these are whole frames; kLimit for more than Frames::kMax
Result<FramesPtr> decode_frames(std::string bytes);
/// Calls `visit` with the bytes and the command of each frame. @return kInvalid at the first bad one
Result<> visit_frames(
    std::string_view bytes,
    const std::function<void(std::string_view, const proto::CommandView&)>& visit);
/// As visit_frames() without a copy: decoding overwrites the bytes.
Result<> consume_frames(std::string& bytes,
                        const std::function<void(const proto::CommandView&)>& visit);
/// The frame of a received command, with the same header encoding and signature.
std::string encode_frame(const proto::CommandView& command);

/// Thread: any, except where a function says otherwise.
class Channel final : public net::Connection {
 public:
  /// The two highest bits of the id, which keep it apart from those of sockets.
  enum class Kind : std::uint8_t { kOwn = 1, kService = 2, kRelayed = 3 };
  static constexpr int kKindShift = 62;

  /// The side of the client.
  struct Remote {
    Kind kind = Kind::kService;
    proto::HostAddr address{};
    std::uint8_t entrance = 0;
    /// Gets whole frames: responses, and the broker's own requests. Thread: any.
    std::function<void(std::string)> deliver{};
    std::function<void()> closed{};         ///< Thread: the I/O thread
    std::function<std::size_t()> unsent{};  ///< optional: delivered bytes that have not left yet
  };

  /// @param handler  must outlive the channel's I/O thread
  Channel(net::ConnectionHandler& handler, net::IoThread& thread, Remote remote);

  /// Hands requests to the broker, unless the channel is closed. Thread: the I/O thread.
  void receive(const FramesPtr& frames);
  /// As close(), but done on return. Thread: the I/O thread.
  void close_here(net::CloseReason reason);

  // net::Connection
  net::IoThread& io_thread() noexcept override { return thread_; }
  std::string& out() noexcept override { return out_; }
  void flush() override;
  void send(net::OutFrame frame) override;
  void close(net::CloseReason reason) override;
  std::size_t queued_bytes() const noexcept override {
    return remote_.unsent ? remote_.unsent() : 0;
  }

 private:
  net::ConnectionHandler& handler_;
  net::IoThread& thread_;
  const Remote remote_;
  std::string out_{};
  bool announced_ = false;  ///< to the handler
  bool ended_ = false;
};

/// Whether the client is connected to another node of the group, which forwards its requests.
inline bool is_relayed(const net::Connection& connection) noexcept {
  return connection.id() >> Channel::kKindShift ==
         static_cast<std::uint64_t>(Channel::Kind::kRelayed);
}

/// Whether the requests are the broker's own: they are neither intercepted nor forwarded.
inline bool is_own(const net::Connection& connection) noexcept {
  return connection.id() >> Channel::kKindShift == static_cast<std::uint64_t>(Channel::Kind::kOwn);
}

/// Whether the client may well be connected to this node a second time, at its own address.
inline bool is_indirect(const net::Connection& connection) noexcept {
  return is_relayed(connection) || (connection.entrance() & net::entrance::kGroup) != 0;
}

}  // namespace tenon::broker

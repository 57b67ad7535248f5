// Lets a thread that is no I/O thread write its responses itself.
#pragma once

#include <array>
#include <cstddef>
#include <memory>

namespace tenon::net {

class TcpConnection;

/// What this thread sends during the scope leaves at its end, with one write for each connection. That
/// saves the wake-up of an I/O thread. Only the first few connections are written so; for more, the
/// I/O threads are faster. Thread: any. On an I/O thread the scope has no effect.
class SendScope {
 public:
  SendScope() noexcept;
  ~SendScope();
  SendScope(const SendScope&) = delete;
  SendScope& operator=(const SendScope&) = delete;

 private:
  friend class TcpConnection;
  /// @return false: no scope of this thread will write the connection
  static bool take(const std::shared_ptr<TcpConnection>& connection) noexcept;

  SendScope* const outer_;
  std::array<std::shared_ptr<TcpConnection>, 2> connections_{};
  std::size_t count_ = 0;
};

}  // namespace tenon::net

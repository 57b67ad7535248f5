// Waits for the network on a thread that also blocks on the disk and on requests, as the replica's do.
#pragma once

#include "channel.h"

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>

#include <atomic>

namespace tenon::classic {

/// Every wait ends early once interrupt() was called. Thread: one, but interrupt() any.
class Waiter {
 public:
  void interrupt();
  /// Whether interrupt() was called since this was last asked.
  bool take_interrupt() noexcept { return interrupted_.exchange(false); }

  /// Takes the interrupt that ends it.
  void sleep(Millis timeout);
  /// False after the timeout or an interrupt. The socket is one of connect().
  bool ready(Socket& socket, Socket::wait_type what, Millis timeout);
  /// Tries each address of the host for `timeout`; the look-up takes as long as it takes. Throws
  /// plugin::Failure.
  Socket connect(const HostPort& to, Millis timeout);

 private:
  template <class Done>
  bool run_until(Millis timeout, Done done);
  template <class Start>
  error_code complete(Socket& socket, Millis timeout, Start start);
  std::vector<std::string> addresses_of(const std::string& host);

  asio::io_context io_{1};
  asio::executor_work_guard<asio::io_context::executor_type> work_{io_.get_executor()};
  std::atomic<bool> interrupted_{false};
};

}  // namespace tenon::classic

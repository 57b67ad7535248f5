// The port, its connections and the one thread on which the whole plug-in runs.
#pragma once

#include "http2_session.h"

#include "tenon/abi/types.h"
#include "tenon/base/result.h"
#include "tenon/net/proxy_protocol.h"
#include "tenon/tls/context.h"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

namespace tenon::service_grpc {

struct Load {
  std::size_t connections = 0;
  std::size_t calls = 0;
  std::size_t memory_bytes = 0;
};

/// What the server serves. Thread: the server's.
class Frontend {
 public:
  virtual ~Frontend() = default;
  /// @return null if the broker does not serve yet
  virtual std::unique_ptr<CallHandler> connect(const tenon_addr& peer, BudgetPtr budget) = 0;
  /// The server has closed a connection, or not taken it.
  virtual void on_dropped(std::string_view peer, std::string_view reason) = 0;
  /// After each event: passes on what has gathered. @return whether there was anything
  virtual bool flush() = 0;
  /// About once a second.
  virtual void tick(std::int64_t now_ms, const Load& load) = 0;
  /// The last call, when all connections are closed.
  virtual void stop() = 0;
};

struct ServerOptions {
  std::string ip{};
  std::uint16_t port = 0;
  std::size_t connections_max = 0;
  std::size_t memory_max_bytes = 0;
  std::shared_ptr<tls::ServerContext> tls{};
  net::AddressRanges balancers{};  ///< their connections begin with a PROXY header
};

/// Life cycle: listen() → start() → perhaps drain() → stop(), on one thread.
class Server {
 public:
  using Action = std::function<void()>;

  /// @return kConflict if the port is taken
  static Result<std::unique_ptr<Server>> listen(const ServerOptions& options);
  virtual ~Server() = default;

  virtual std::uint16_t port() const noexcept = 0;
  virtual std::size_t memory_max_bytes() const noexcept = 0;
  virtual void start(Frontend& frontend) = 0;
  /// Closes the port and lets the calls end. `done` runs on the server's thread within 2 s.
  virtual void drain(Action done) = 0;
  virtual void stop() = 0;

  /// Runs the action on the server's thread. Thread: any.
  virtual void post(Action action) = 0;
  /// Thread: the server's.
  virtual void after(std::int64_t delay_ms, Action action) = 0;
};

}  // namespace tenon::service_grpc

// Requests to whichever name server responds, for plug-ins and the search for other broker groups.
#pragma once

#include "peers/peer_client.h"

#include "tenon/broker/config.h"
#include "tenon/net/connection.h"

#include <atomic>
#include <cstddef>
#include <span>
#include <string>
#include <string_view>

namespace tenon::broker {

/// As a handler it is the far end of a channel. Thread: any.
class NameServers final : public net::ConnectionHandler {
 public:
  explicit NameServers(const BrokerConfig& config)
      : config_(config) {}

  /// Features are attached before there is a client. Until then only route_of() may be called.
  void connect(PeerClient& peers) noexcept { peers_ = &peers; }

  /// Asks each once, beginning with the last that was ready. `done` may run before the return.
  void call(const proto::Command& request, const net::RpcCallback& done);
  /// Asks in the same order until one has the route, and blocks meanwhile.
  /// @return the route as JSON; kNotFound if those that respond have none
  Result<std::string> route_of(std::string_view topic);

  void on_commands(const net::ConnectionPtr& connection,
                   std::span<const proto::CommandView> commands,
                   const net::BufferRef& keep) override;
  void on_close(const net::ConnectionPtr& /*connection*/, net::CloseReason /*reason*/) override {}

 private:
  void ask(const proto::Command& request,
           const net::RpcCallback& done,
           std::size_t nth,
           std::size_t left);

  const BrokerConfig& config_;
  std::atomic<PeerClient*> peers_{nullptr};
  std::atomic<std::size_t> preferred_{0};
};

}  // namespace tenon::broker

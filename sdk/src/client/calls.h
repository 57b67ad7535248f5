// Calls with owned commands over net::RpcClient: the control plane of the SDK. Sends and pulls use
// the RpcClient directly.
#pragma once

#include "tenon/net/rpc_client.h"
#include "tenon/proto/command.h"
#include "tenon/sdk/message.h"
#include "tenon/sdk/result.h"

#include <chrono>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

namespace tenon::sdk {

using CommandCallback = std::function<void(Result<proto::Command>)>;

/// A request of ours: language CPP, JSON header (spec: client §3.7).
proto::Command make_request(proto::RequestCode::Value code);
/// The same about one queue.
proto::Command queue_request(proto::RequestCode::Value code, const Queue& queue);

/// Thread: any.
class Calls {
 public:
  /// Sees what comes of heartbeats and route queries, which every server in use gets regularly.
  using ProbeObserver =
      std::function<void(const std::string& address, const Result<proto::Command>&)>;

  explicit Calls(net::RpcClient& rpc, ProbeObserver on_probe = {}) noexcept
      : rpc_(rpc),
        on_probe_(std::move(on_probe)) {}

  /// The answer may carry any response code. `done` runs on an I/O thread, exactly once.
  /// @param connect_wait  0: a connection is waited for as long as the answer; see net::RpcClient
  void start(std::string_view address,
             proto::Command command,
             std::chrono::milliseconds timeout,
             CommandCallback done,
             std::chrono::milliseconds connect_wait = {});
  /// Blocks: see may_wait().
  Result<proto::Command> ask(std::string_view address,
                             proto::Command command,
                             std::chrono::milliseconds timeout);
  /// As ask(), but a response code other than 0 is an Error.
  Result<proto::Command> ask_ok(std::string_view address,
                                proto::Command command,
                                std::chrono::milliseconds timeout);
  void oneway(std::string_view address, proto::Command command);

  net::RpcClient& rpc() noexcept { return rpc_; }

 private:
  net::RpcClient& rpc_;
  const ProbeObserver on_probe_;
};

}  // namespace tenon::sdk

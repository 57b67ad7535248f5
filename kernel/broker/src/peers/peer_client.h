// A broker's requests to name servers and other brokers, signed and encrypted as [peer] says.
#pragma once

#include "tenon/broker/config.h"
#include "tenon/net/rpc_client.h"

#include <chrono>
#include <future>
#include <memory>
#include <string_view>

namespace tenon::broker {

/// @return null without `tls`; kInvalid with the file and the reason
Result<std::shared_ptr<net::TlsClient>> peer_tls(const PeerConfig& config);

/// Whether the server's access control has rejected the request.
bool is_denial(const proto::Command& response);

Result<proto::Command> owned_response(const Result<net::RpcAnswer>& answer);

/// The functions are those of net::RpcClient. Thread: any.
class PeerClient {
 public:
  PeerClient(const PeerConfig& config,
             net::IoPool& pool,
             net::RpcClientOptions options,
             net::ConnectionHandler* requests = nullptr);

  void call(std::string_view address,
            proto::Command request,
            std::chrono::milliseconds timeout,
            net::RpcCallback done);
  /// As call(), but a request that has its client's signature keeps it.
  void relay(std::string_view address,
             proto::Command request,
             std::chrono::milliseconds timeout,
             net::RpcCallback done);
  Result<proto::Command> call_blocking(std::string_view address,
                                       proto::Command request,
                                       std::chrono::milliseconds timeout);
  /// The caller of this one can give up waiting.
  std::future<Result<proto::Command>> call_async(std::string_view address,
                                                 proto::Command request,
                                                 std::chrono::milliseconds timeout);
  void stop() { rpc_->stop(); }

 private:
  proto::Command with_signature(proto::Command request) const;

  const PeerConfig& config_;
  const std::unique_ptr<net::RpcClient> rpc_;
};

}  // namespace tenon::broker

// Requests to one broker or name server by its address, signed and encrypted as the user asked.
#pragma once

#include "remote/access.h"

#include "tenon/base/result.h"
#include "tenon/net/io_pool.h"
#include "tenon/net/rpc_client.h"
#include "tenon/proto/bodies.h"
#include "tenon/proto/json.h"

#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::app {

/// Thread: any.
class BrokerLink {
 public:
  static constexpr std::chrono::milliseconds kTimeout{5'000};

  static Result<BrokerLink> open(const Access& access = {});

  /// Any response. The error is that of the connection, without the address.
  Result<proto::Command> exchange(const std::string& address,
                                  std::int32_t code,
                                  const proto::KvTable& fields,
                                  std::string content,
                                  std::chrono::milliseconds timeout);
  /// The same for several requests, which are written in their order before any response is awaited.
  Result<std::vector<proto::Command>> pipeline(const std::string& address,
                                               std::vector<proto::Command> requests,
                                               std::chrono::milliseconds timeout);

  /// Any response. @return kNotReady if there is no connection
  Result<proto::Command> call(const std::string& address,
                              std::int32_t code,
                              const proto::KvTable& fields = {},
                              std::chrono::milliseconds timeout = kTimeout);
  /// The body of a successful response; the error has the remark of any other.
  Result<std::string> body(const std::string& address,
                           std::int32_t code,
                           const proto::KvTable& fields = {},
                           std::chrono::milliseconds timeout = kTimeout);
  Result<proto::JsonDocument> status(const std::string& address);
  Result<proto::JsonDocument> change_role(const std::string& address, const proto::KvTable& fields);
  /// A command of the replication plug-in, repeated at the master if only that takes it.
  Result<proto::JsonDocument> command(const std::string& address,
                                      std::string_view verb,
                                      proto::KvTable args = {});

 private:
  Access access_{};
  std::unique_ptr<net::IoPool> pool_{};
  std::unique_ptr<net::RpcClient> rpc_{};
};

/// Waits until the hosts of "host:port;host:port" are looked up, so that a slow resolver does not
/// use up the time of the first request. That request reports a failure.
void await_names(std::string_view addresses);

}  // namespace tenon::app

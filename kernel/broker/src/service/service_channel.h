// A service plug-in's channel (tenon/abi/channel.h).
#pragma once

#include "client/channel.h"

#include "tenon/host/broker_access.h"

#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <span>
#include <stop_token>
#include <string>

namespace tenon::broker {

/// Contracts and threads are those of tenon_host_channel; the destructor is its `close`.
class ServiceChannel final : public host::BrokerChannel {
 public:
  struct Ends {
    std::stop_token broker{};   ///< the broker stops
    std::stop_token service{};  ///< the plug-in is deactivated
  };

  /// @param token  is held for as long as this lives
  ServiceChannel(const std::shared_ptr<net::ConnectionHandler>& handler,
                 net::IoThread& thread,
                 const tenon_channel_options& options,
                 const tenon_channel_events& events,
                 const Ends& ends,
                 std::shared_ptr<void> token,
                 Channel::Kind kind);
  ~ServiceChannel() override;

  Result<> submit(std::span<const tenon_command> requests) override;
  void cancel(std::int32_t id) override;

 private:
  class Listener;
  using OnStop = std::stop_callback<std::function<void()>>;

  void end();

  const std::shared_ptr<void> token_;
  const proto::Language language_;
  const std::int32_t version_;
  const std::shared_ptr<Listener> listener_;
  const std::shared_ptr<Channel> channel_;
  OnStop on_broker_stop_;
  OnStop on_service_stop_;
};

}  // namespace tenon::broker

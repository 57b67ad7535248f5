// The broker's service plug-ins, and the broker as they see it (tenon/abi/service.h).
#pragma once

#include "client/channel.h"
#include "peers/name_servers.h"
#include "peers/peer_client.h"
#include "requests/other_brokers.h"
#include "requests/services.h"

#include "tenon/base/gate.h"
#include "tenon/broker/broker.h"
#include "tenon/host/broker_access.h"
#include "tenon/net/connection.h"
#include "tenon/net/io_pool.h"

#include <atomic>
#include <cstddef>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

namespace tenon::broker {

/// Life cycle: load() → attach() → detach() → close(), on the thread that starts and stops the
/// broker. Only between attach() and detach() do the plug-ins reach the broker.
class ServiceHost final : public host::BrokerAccess {
 public:
  struct Parts {
    const Services& services;
    net::IoPool& pool;
    net::ConnectionHandler& handler;  ///< of the main port
    PeerClient& peers;
    NameServers& name_servers;
    OtherBrokers& others;
    std::function<std::size_t()> connections{};
  };

  ServiceHost(const BrokerConfig& config, const host::Interceptors& interceptors)
      : config_(config),
        interceptors_(interceptors) {}

  /// At the start and at a reload; see host::PluginList::update().
  Result<host::Started> load(host::PluginRegistry& registry, std::vector<host::PluginSpec> specs);
  void attach(Parts parts);
  void leave() noexcept {
    leaving_ = true;
  }  ///< the broker is not ready any more, but still serves
  /// Whether a service has a channel open on behalf of a client.
  bool has_clients() const noexcept { return client_token_.use_count() > 1; }
  /// Lets the plug-ins finish their work, ends channels and waits, and awaits running calls.
  void detach();
  void close();
  std::vector<std::pair<std::string, std::string>> endpoints() const;

  // host::BrokerAccess
  Result<> ready() override;
  Result<> metrics(std::uint32_t detail, const tenon_metric_sink& out) override;
  Result<> plugins(const tenon_sink& out) override;
  Result<bool> controls_access() override;
  void settings(const tenon_sink& out) override;
  Result<std::int32_t> invoke(const tenon_invoke& request,
                              const tenon_sink& out,
                              std::stop_token deactivation) override {
    return invoke_as(Channel::Kind::kService, request, out, deactivation);
  }
  Result<std::unique_ptr<host::BrokerChannel>> open_channel(const tenon_channel_options& options,
                                                            const tenon_channel_events& events,
                                                            std::stop_token deactivation) override {
    return open_as(Channel::Kind::kService, options, events, std::move(deactivation));
  }
  /// Features call it too, with Kind::kOwn.
  Result<std::int32_t> invoke_as(Channel::Kind kind,
                                 const tenon_invoke& request,
                                 const tenon_sink& out,
                                 const std::stop_token& deactivation);

 private:
  /// Keeps detach() waiting as long as it lives.
  using Visit = std::unique_ptr<tenon::Gate, void (*)(tenon::Gate*)>;
  Result<Visit> enter();
  Result<std::unique_ptr<host::BrokerChannel>> open_as(Channel::Kind kind,
                                                       const tenon_channel_options& options,
                                                       const tenon_channel_events& events,
                                                       std::stop_token deactivation);
  Result<std::shared_ptr<net::ConnectionHandler>> far_end(const tenon_channel_options& options);

  const BrokerConfig& config_;
  const host::Interceptors& interceptors_;
  std::optional<Parts> parts_{};
  std::atomic<bool> attached_{false};
  std::atomic<bool> leaving_{false};
  std::atomic<std::int64_t> ready_until_ms_{0};  ///< of a replica behind a group address
  std::atomic<std::size_t> channels_opened_{0};
  const std::shared_ptr<void> client_token_ = std::make_shared<char>();
  std::stop_source stop_{};
  tenon::Gate gate_{};
  mutable std::mutex tables_mutex_{};
  std::vector<host::Interface<tenon_service>> tables_{};
  std::vector<host::Instance*> instances_{};  ///< guarded like tables_
  /// Last: their threads use the rest.
  host::PluginList services_{TENON_SERVICE_IID, host::PluginList::Handover::kStopFirst};
};

}  // namespace tenon::broker

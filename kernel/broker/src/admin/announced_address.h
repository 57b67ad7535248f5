// The addresses that updateBrokerConfig changes. The broker's own is not stored, because the next start
// may have another mapped port.
#pragma once

#include "admin/live_config.h"
#include "role/registrar.h"

#include <functional>
#include <mutex>
#include <string>

namespace tenon::broker {

/// Thread: start for the two add functions; then any.
class AnnouncedAddress {
 public:
  explicit AnnouncedAddress(BrokerConfig& config)
      : config_(config) {}

  /// namesrvAddr.
  void add_name_servers_to(LiveConfig& live);
  /// brokerIP1 and listenPort: a container learns its mapped port only after its start. They change
  /// the routes alone.
  /// @param is_alone  whether no other member of the broker group knows this one by its address
  void add_to(LiveConfig& live, const Advertised& advertised, std::function<bool()> is_alone);
  void attach(Registrar& registrar);

 private:
  Registrar* attached();
  std::string try_name_servers(std::string_view text);
  std::string read(const std::string& member);
  void change(std::string& member, std::string value);

  BrokerConfig& config_;
  std::mutex mutex_{};
  Registrar* registrar_ = nullptr;
  std::string host_{};
  std::string port_{};
  std::string own_address_{};
  std::string address_{};
};

}  // namespace tenon::broker

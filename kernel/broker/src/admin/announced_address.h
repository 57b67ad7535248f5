// brokerIP1 and listenPort as updateBrokerConfig changes them on a lone broker: a container learns its
// mapped port only after its start. They change the routes alone, and are not stored, since the next
// start gets another port.
#pragma once

#include "admin/live_config.h"
#include "role/registrar.h"

#include <mutex>
#include <string>
#include <string_view>

namespace tenon::broker {

/// Thread: any, after add_to().
class AnnouncedAddress {
 public:
  /// Thread: start.
  void add_to(LiveConfig& live, const BrokerConfig& config, const Advertised& advertised);
  void attach(Registrar& registrar);

 private:
  std::string read(const std::string& member);
  void change(const BrokerConfig& config, std::string& member, std::string value);

  std::mutex mutex_{};
  Registrar* registrar_ = nullptr;
  std::string host_{};
  std::string port_{};
  std::string address_{};
  bool changed_ = false;
};

}  // namespace tenon::broker

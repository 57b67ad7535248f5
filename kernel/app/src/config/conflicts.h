// What stops a broker's start although each of its plug-ins is right by itself.
#pragma once

#include "config/broker_program.h"

#include "tenon/base/host_port.h"

#include <set>
#include <string>
#include <utility>
#include <vector>

namespace tenon::app {

/// For CheckedServer::fits. It refuses only what a start is sure to refuse.
class Conflicts {
 public:
  explicit Conflicts(const BrokerProgram& program);

  Result<> operator()(const UsedSlot& used, host::Instance& instance);

 private:
  Result<> check_repetition(const UsedSlot& used, const std::string& id);
  Result<> take_port(const std::string& owner, const HostPort& address);

  const BrokerProgram& program_;
  std::string storage_id_{};
  tenon_storage storage_{};
  tenon_storage_info storage_info_{};
  std::set<std::pair<std::string, std::string_view>> loaded_{};  ///< id and interface
  std::vector<std::pair<std::string, HostPort>> ports_{};        ///< with their owners
};

}  // namespace tenon::app

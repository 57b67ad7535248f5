// What operators and tools are told about the role. By itself it describes a lone master.
#pragma once

#include "role/registrar.h"
#include "role/role_deps.h"

#include "tenon/proto/bodies.h"
#include "tenon/proto/json.h"

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <vector>

namespace tenon::broker {

class MetricWriter;

/// Thread: any.
class RoleStatus {
 public:
  explicit RoleStatus(RoleDeps deps)
      : d_(deps) {}
  virtual ~RoleStatus() = default;

  void use(Registrar& registrar) noexcept { registrar_ = &registrar; }

  std::string json() const;
  virtual void write_metrics(MetricWriter& out) const;
  void find_unregistered(std::vector<Finding>& out) const;
  /// @return kNotReady with the reason, unless this is an open master or a replica in sync, and
  /// clients can find it
  Result<> ready() const;
  /// Under RocketMQ's names: the settings that the role decides, and these with the peers' state.
  std::map<std::string, std::function<std::string()>> settings() const;
  virtual proto::KvTable runtime_keys() const;

 protected:
  struct Summary {
    bool master = true;
    bool synchronous = false;
    std::int64_t replica_id = 0;
    std::uint64_t epoch = 0;
    int ha_port = 0;
    std::string plugin{};
    std::string master_address{};
  };
  virtual Summary summary() const { return {.ha_port = d_.config.port + 1}; }
  virtual Result<> serves() const;
  virtual void write_members(proto::JsonWriter& w, const Summary& role) const;
  virtual void write_details(proto::JsonWriter& /*details*/) const {}

  const RoleDeps d_;

 private:
  Registration last_registration() const;

  std::atomic<Registrar*> registrar_{nullptr};
};

}  // namespace tenon::broker

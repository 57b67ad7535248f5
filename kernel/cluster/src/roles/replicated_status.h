// What operators and tools are told about the role.
#pragma once

#include "roles/failover.h"
#include "roles/group_guard.h"
#include "roles/mastership.h"

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <vector>

namespace tenon::broker {

class MetricWriter;

/// Thread: any.
class RoleStatus {
 public:
  RoleStatus(Mastership& node, const GroupGuard& guard, const Failover& failover)
      : node_(node),
        guard_(guard),
        failover_(failover),
        d_(node.deps()),
        metadata_(node.metadata()) {}

  void sample_end();  ///< at each step of the role

  std::string json() const;
  void write_metrics(MetricWriter& out) const;
  /// @return kNotReady with the reason, unless this is an open master or a replica in sync, and
  /// clients can find it
  Result<> ready() const;
  /// Under RocketMQ's names: the settings that the role decides, and these with the peers' state.
  std::map<std::string, std::function<std::string()>> settings() const;
  proto::KvTable runtime_keys() const;

 private:
  struct Sample {
    std::int64_t ms = 0;
    std::uint64_t end = 0;  ///< of the master's log
  };

  std::vector<PeerState> peers() const;  ///< empty until the replication is started
  Result<> serves() const;
  void write_guards(proto::JsonWriter& details) const;
  std::int64_t lag_ms(const PeerState& peer) const;

  Mastership& node_;
  const GroupGuard& guard_;
  const Failover& failover_;
  const MetadataDeps& d_;
  Metadata& metadata_;
  mutable std::mutex mutex_;
  std::deque<Sample> samples_{};
};

}  // namespace tenon::broker

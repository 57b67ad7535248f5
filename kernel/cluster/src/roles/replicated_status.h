// ReplicatedStatus tells operators and tools about replication and the other members.
#pragma once

#include "role/role_status.h"
#include "roles/failover.h"
#include "roles/group_guard.h"
#include "roles/mastership.h"
#include "roles/shared_settings.h"

#include <cstdint>
#include <deque>
#include <mutex>
#include <string>
#include <vector>

namespace tenon::broker {

/// Thread: any.
class ReplicatedStatus final : public RoleStatus {
 public:
  ReplicatedStatus(Mastership& node,
                   const GroupGuard& guard,
                   const Failover& failover,
                   const FitnessCheck& fitness,
                   const SharedSettings& shared)
      : RoleStatus(node.deps()),
        node_(node),
        guard_(guard),
        failover_(failover),
        fitness_(fitness),
        shared_(shared),
        metadata_(node.metadata()) {}

  void sample_end();  ///< The role calls it at each step.

  void write_metrics(MetricWriter& out) const override;
  proto::KvTable runtime_keys() const override;

 private:
  struct Sample {
    std::int64_t ms = 0;
    std::uint64_t end = 0;  ///< The master's log ended here.
  };

  std::vector<PeerState> peers() const;  ///< The list is empty until the replication starts.
  Result<> serves() const override;
  Summary summary() const override;
  void write_members(proto::JsonWriter& w, const Summary& role) const override;
  void write_details(proto::JsonWriter& details) const override;
  std::int64_t lag_ms(const PeerState& peer) const;

  Mastership& node_;
  const GroupGuard& guard_;
  const Failover& failover_;
  const FitnessCheck& fitness_;
  const SharedSettings& shared_;
  Metadata& metadata_;
  mutable std::mutex mutex_;
  std::deque<Sample> samples_{};
};

}  // namespace tenon::broker

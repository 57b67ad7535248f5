// Roles that nobody elects: they come from the configuration and from operators, and a master steps
// down when it hears of a later epoch, from a name server, from its successor or from a replica.
#pragma once

#include "roles/group_guard.h"
#include "roles/mastership.h"
#include "roles/role_file.h"

#include "tenon/proto/json.h"

#include <chrono>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>

namespace tenon::broker {

/// Thread: any that may block.
class Failover {
 public:
  Failover(Mastership& node, GroupGuard& guard)
      : node_(node),
        guard_(guard),
        d_(node.deps()),
        metadata_(node.metadata()) {}

  Result<> start();  ///< within the sequence of the start
  void step();       ///< takes the sequence

  /// @param id  the replica's id afterwards; 0: the one it had before, or a free one
  Result<> demote(std::int64_t id, bool force);
  Result<> promote(bool force);
  /// Steps down if the group has a later epoch than ours.
  Result<> fence(const MasterInfo& successor);
  /// A Tenon replica has asked for metadata, with which it can be promoted. So it is stored first.
  /// @return our epoch; kNotLeader unless we are its master
  Result<std::uint64_t> replica_polled(const std::string& address,
                                       std::int64_t id,
                                       std::uint64_t epoch);
  void await_polls();
  /// The Tenon replicas that have polled since the start, as elements of an open array.
  void write_replicas(proto::JsonWriter& out) const;

 private:
  using Steady = std::chrono::steady_clock;
  struct Poll {
    std::int64_t id = 0;
    Steady::time_point at{};
    bool stored = false;
  };

  Result<> need_assigned() const;
  Result<> save();
  void add_polled(StoredRole& role) const;  ///< with mutex_
  Result<> restore_tables();
  Result<> become_master();
  Result<> become_replica(std::int64_t id, const MasterInfo& master);
  Result<> step_down_for(const MasterInfo& successor);
  Result<> check_promotion(std::uint64_t& epoch, bool& whole, bool force);
  Result<> tell_plugin(RoleChange role);
  bool drain();
  std::int64_t free_replica_id() const;
  std::optional<MasterInfo> find_successor(std::chrono::milliseconds silent_for);
  void announce() { node_.announce(told_epoch_); }

  Mastership& node_;
  GroupGuard& guard_;
  const RoleDeps& d_;
  Metadata& metadata_;
  // Within a sequence.
  std::int64_t earlier_synced_ms_ = 0;  ///< the poller's, at the last promotion
  StoredRole stored_{};
  StoredRole saved_{};                 ///< what the file has
  std::optional<RoleChange> given_{};  ///< what the plug-in has
  std::uint64_t told_epoch_ = 0;       ///< what a replica tells the name servers
  Steady::time_point next_watch_{};

  mutable std::mutex mutex_;
  std::optional<MasterInfo> told_master_{};
  std::map<std::string, Poll> polls_{};  ///< the last of each Tenon replica
  std::uint64_t later_epoch_ = 0;        ///< that a replica has told
};

}  // namespace tenon::broker

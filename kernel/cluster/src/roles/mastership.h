// Mastership knows whether this broker is its group's master, and has the sequences that change that.
// A demotion closes the gate first and a promotion opens it last. An Election or a Failover decides
// when.
#pragma once

#include "role/registrar.h"
#include "roles/compared_replicas.h"
#include "roles/log_comparison.h"
#include "roles/replication.h"
#include "state/master_poller.h"

#include "tenon/base/locks.h"
#include "tenon/base/periodic_worker.h"

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

namespace tenon::broker {

/// Life cycle: bind() → the log recovers → start() → stop(). Thread: any that may block, unless a
/// function says more.
class Mastership {
 public:
  Mastership(RoleDeps deps, Metadata& metadata)
      : d_(deps),
        metadata_(metadata),
        comparison_(std::make_unique<LogComparison>(deps, [this] { wake(); })) {}

  Result<> bind(host::PluginRegistry& registry, const PluginSlot& slot);
  const RoleDeps& deps() const noexcept { return d_; }
  Metadata& metadata() const noexcept { return metadata_; }
  bool elects() const noexcept { return replication_->has(TENON_REPLICATION_ELECTS); }
  Replication& replication() const noexcept { return *replication_; }
  LogComparison& comparison() const noexcept { return *comparison_; }
  ComparedReplicas& replicas() const noexcept { return *replicas_; }

  // Thread: any.
  RoleChange current() const;
  std::string master_address() const;  ///< The address is empty if unknown, and on a master.
  bool started() const;                ///< A node is started between start() and stop().
  std::optional<MasterPoller::State> following() const;  ///< Returns nothing unless started().

  // These functions need start() first.
  Registrar& registrar() const noexcept { return *registrar_; }
  PeerClient& rpc() const noexcept { return *rpc_; }
  MasterPoller& master_poller() const noexcept { return *master_poller_; }
  const std::string& address() const noexcept { return address_; }
  std::string ha_address() const;

  /// This lock is held through a change of role, and for all the functions from here to stop().
  std::unique_lock<std::mutex> begin_sequence() { return std::unique_lock(sequence_mutex_); }
  Result<> start(Registrar& registrar, PeerClient& rpc, std::string address);
  void compare_logs();  ///< The role calls it at each step.
  void set_current(const RoleChange& role);
  /// Tells the name servers the role.
  /// @param followed_epoch  the epoch that a replica announces where nobody elects
  void announce(std::uint64_t followed_epoch = 0);
  Result<> open_as_master(Tenure tenure, std::uint64_t epoch);
  bool serving() const noexcept { return serving_; }  ///< The features run as a master's.
  void stop_serving();
  void close_as_master();  ///< The caller has closed the gate.
  void stop();

  PeriodicWorker& stepper() noexcept { return stepper_; }  ///< This thread steps the role.
  void wake() { stepper_.wake(); }                         ///< Thread: any

 private:
  RoleDeps d_;
  Metadata& metadata_;
  Registrar* registrar_ = nullptr;
  PeerClient* rpc_ = nullptr;
  std::string address_{};

  std::mutex sequence_mutex_;  ///< This mutex is taken before mutex_.
  bool serving_ = false;
  bool registering_ = false;

  mutable Mutex mutex_;
  RoleChange current_ TENON_GUARDED_BY(mutex_){};
  PeriodicWorker stepper_{};  ///< The role stops it; the members below wake it until they are gone.

  std::unique_ptr<LogComparison> comparison_;
  std::unique_ptr<Replication> replication_{};
  std::unique_ptr<ComparedReplicas> replicas_{};
  std::unique_ptr<MasterPoller> master_poller_{};
};

}  // namespace tenon::broker

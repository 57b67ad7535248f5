// Election follows the role where the replication plug-in elects the master.
#pragma once

#include "roles/fitness_check.h"
#include "roles/group_guard.h"
#include "roles/mastership.h"

#include <chrono>
#include <mutex>
#include <optional>
#include <string>

namespace tenon::broker {

class Election {
 public:
  Election(Mastership& node, FitnessCheck& fitness)
      : node_(node),
        fitness_(fitness),
        d_(node.deps()),
        metadata_(node.metadata()) {}

  /// Takes up what the plug-in has told, and does a leader's periodic work. Thread: the role's
  void step(GroupGuard& guard);
  void push_progress_soon();  ///< Thread: any

 private:
  using Steady = std::chrono::steady_clock;

  std::optional<RoleChange> next_role();
  void push_progress();

  Mastership& node_;
  FitnessCheck& fitness_;
  const RoleDeps& d_;
  Metadata& metadata_;
  std::optional<RoleChange> deferred_{};  ///< This node has won, but a fitter one may take over.
  Steady::time_point deferred_until_{};
  bool knew_master_ = false;
  Steady::time_point next_registration_{};
  Steady::time_point next_offsets_{};
  Steady::time_point pushed_at_{};
  std::string pushed_progress_{};

  std::mutex mutex_;
  Steady::time_point next_push_{};
};

}  // namespace tenon::broker

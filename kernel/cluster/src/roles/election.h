// The role where the replication plug-in elects the master.
#pragma once

#include "roles/group_guard.h"
#include "roles/mastership.h"

#include <chrono>
#include <mutex>
#include <string>

namespace tenon::broker {

class Election {
 public:
  explicit Election(Mastership& node)
      : node_(node),
        d_(node.deps()),
        metadata_(node.metadata()) {}

  /// Takes up what the plug-in has told, and does a leader's periodic work. Thread: the role's
  void step(GroupGuard& guard);
  void push_progress_soon();  ///< Thread: any

 private:
  using Steady = std::chrono::steady_clock;

  void push_progress();

  Mastership& node_;
  const RoleDeps& d_;
  Metadata& metadata_;
  Steady::time_point next_registration_{};
  Steady::time_point next_offsets_{};
  Steady::time_point pushed_at_{};
  std::string pushed_progress_{};

  std::mutex mutex_;
  Steady::time_point next_push_{};
};

}  // namespace tenon::broker

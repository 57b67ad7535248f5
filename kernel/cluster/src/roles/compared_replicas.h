// The master's side of LogComparison. A plug-in does not say which replica an acknowledgement comes
// from. So while a diverged one may be connected, only what another has compared counts as replicated.
#pragma once

#include "requests/request.h"
#include "roles/log_comparison.h"
#include "roles/replication.h"

#include <chrono>
#include <cstdint>
#include <map>
#include <mutex>
#include <set>
#include <string>
#include <vector>

namespace tenon::broker {

/// Thread: any.
class ComparedReplicas {
 public:
  ComparedReplicas(RoleDeps deps, Replication& replication, LogComparison& own)
      : d_(deps),
        replication_(replication),
        own_(own),
        born_(d_.clock.wall_ms()) {}

  Reply respond(const proto::CommandView& request);  ///< may block
  /// The log may have lost a tail that a replica has, whose plug-in connects before it has compared.
  void doubt_at_first();
  void step();  ///< at each step of the role
  /// Marks as many peers as diverged as the replicas have told.
  void correct(std::vector<PeerState>& peers) const;
  std::set<std::string> addresses() const;  ///< These replicas compare their logs now.

 private:
  using Steady = std::chrono::steady_clock;
  struct Told {
    Steady::time_point at{};
    std::int64_t id = 0;
    std::uint64_t log_end = 0;
    std::uint64_t compared_to = 0;
    bool streams = false;
    bool suspect = false;  ///< it differs, and its plug-in has not noticed
  };

  std::size_t sound_streams() const;  ///< with mutex_
  bool review();                      ///< with mutex_. @return whether sends wait for comparisons

  const RoleDeps d_;
  Replication& replication_;
  LogComparison& own_;
  const std::int64_t born_;

  mutable std::mutex mutex_;
  Tenure tenure_ = 0;
  std::map<std::string, Told> told_{};  ///< by address
  Steady::time_point doubt_until_{};
};

}  // namespace tenon::broker

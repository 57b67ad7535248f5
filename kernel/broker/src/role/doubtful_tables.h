// What a broker does while its table of topics or of consumer groups may lack changes: it frees no log,
// serves every queue that has messages, and reports a finding. Features read the setting
// "doubt.tables". A member's sound table ends that, or the operator does.
#pragma once

#include "health/findings.h"
#include "log/log.h"
#include "tables/groups.h"
#include "tables/topics.h"

#include <string_view>
#include <vector>

namespace tenon::broker {

/// Thread: any that may block on the disk.
struct DoubtfulTables {
  /// The verb of kReplicationCommand for accept(), which a lone broker serves too.
  static constexpr std::string_view kAcceptVerb = "accept-tables";

  Log& log;
  Topics& topics;
  Groups& groups;

  bool any() const noexcept { return topics.doubtful() || groups.doubtful(); }
  void tell_log() const { log.doubts().set(Doubt::kTables, any()); }
  void find(std::vector<Finding>& out) const;
  /// With the log dispatched: repeats the deletions that a doubtful table has missed, and adds the topics
  /// and queues that only the storage has.
  void fit_to_log() const;
  /// Goes on with the tables as they are. Their guarded attributes stay unconfirmed (kUnconfirmed).
  /// @return what the operator is told
  Result<proto::KvTable> accept() const;
  void unconfirm(proto::TopicTable& table) const;
};

}  // namespace tenon::broker

// Messages that wait for their time: scheduled ones, those with a delay level, and retries.
#pragma once

#include "tenon/ops/changes.h"
#include "tenon/ops/cluster.h"
#include "tenon/ops/message.h"

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace tenon::ops {

struct WaitingMessage {
  Message message{};
  std::string state{};  ///< "scheduled", "delayed" or "retry_waiting"
  std::string topic{};  ///< that it was sent to
  std::string group{};  ///< the consumer group of a retry
  std::int64_t due_ms = 0;
  bool recallable = false;
};

/// Where a list goes on in the timer and in the delay levels of each broker.
using WaitingCursor = std::map<std::string, std::string>;

struct WaitingQuery {
  std::string topic{};  ///< empty: any, like the next
  std::string state{};
  std::size_t limit = 25;
  BodyLimit body{};
  WaitingCursor cursor{};
};

struct WaitingList {
  std::vector<WaitingMessage> messages{};  ///< the soonest first
  std::int64_t withheld = 0;               ///< by access control
  WaitingCursor cursor{};
  bool more = false;
};

/// One page. It ends early, with `more`, after two seconds or 4 MiB.
/// @return kNotFound for an unknown topic, kInvalid for an unknown state
Result<WaitingList> list_waiting(Cluster& cluster, const WaitingQuery& query);
/// Members of an open object.
void write_waiting(proto::JsonWriter& out, const WaitingMessage& waiting);

/// Recalls the scheduled messages with a key or an id. @param topic  empty: any
/// @return kNotFound if there is no such message, kConflict if none of them is scheduled
Result<Plan> plan_recall(Cluster& cluster, const std::string& key, const std::string& topic);
/// Commits the pending or abandoned transactions with a key or an id. @return as plan_recall()
Result<Plan> plan_late_commit(Cluster& cluster, const std::string& key, const std::string& topic);
/// The same for a rollback.
Result<Plan> plan_rollback(Cluster& cluster, const std::string& key, const std::string& topic);

}  // namespace tenon::ops

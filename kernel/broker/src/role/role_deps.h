// The parts of the broker that a role works on.
#pragma once

#include "client/queue_locks.h"
#include "health/findings.h"
#include "log/log.h"
#include "log/offset_check.h"
#include "tables/groups.h"
#include "tables/offsets.h"
#include "tables/topics.h"

#include "tenon/base/clock.h"

#include <functional>

namespace tenon::broker {

class Features;
class Retention;

struct RoleDeps {
  const BrokerConfig& config;
  const Clock& clock;
  Log& log;
  Topics& topics;
  Groups& groups;
  Offsets& offsets;
  QueueLocks& locks;
  Features& features;
  OffsetCheck& offset_check;
  Findings& findings;
  const Retention& retention;
  /// Notes in the store that another node may go on without this one. Blocks.
  std::function<void()> note_trailing = [] {};
};

}  // namespace tenon::broker

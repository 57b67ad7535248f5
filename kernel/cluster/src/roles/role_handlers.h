// Only a member of a replicated broker group serves these requests.
#pragma once

#include "requests/handlers.h"
#include "roles/replicated_role.h"
#include "util/workers.h"

namespace tenon::broker {

struct MemberDeps {
  const BrokerConfig& config;
  const Clock& clock;
  Log& log;
  Topics& topics;
  Offsets& offsets;
  Workers& workers;
  Metadata& metadata;
  ReplicatedRole& role;
};
/// Adds the codes 9002 to 9005, and wraps handlers of the broker, which must be in the table.
void add_member_handlers(Handlers& table, const MemberDeps& s);

class RivalMasters;

struct LogRangeDeps {
  const BrokerConfig& config;
  Log& log;
  RivalMasters& rivals;
};
void add_log_range_handlers(Handlers& table, const LogRangeDeps& s);  ///< Adds the code 9020.

}  // namespace tenon::broker

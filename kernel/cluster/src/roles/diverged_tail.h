// An operator's truncate. Whichever plug-in cuts the log, what it cuts is in a file first.
#pragma once

#include "roles/replication.h"

#include <cstdint>

namespace tenon::broker {

/// Copies the log from the record with that byte on, and then gives the plug-in the verb. The copy
/// goes again if the plug-in names one of its own as "file". Thread: any that may block.
Result<proto::KvTable> cut_diverged_tail(const RoleDeps& d,
                                         Replication& replication,
                                         std::uint64_t differs_at,
                                         proto::KvTable args);

}  // namespace tenon::broker

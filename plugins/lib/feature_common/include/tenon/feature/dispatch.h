// A record enters its queue a little after its append.
#pragma once

#include "tenon/feature/log.h"

namespace tenon::feature {

/// Whether the queues have reached the present end of the log. Gives up when they stand still for a
/// second, or the role changes.
bool wait_dispatched(const Log& log);

}  // namespace tenon::feature

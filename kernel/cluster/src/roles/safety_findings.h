// Findings about what replication promises: one log, a copy of each send, a closed port.
#pragma once

#include "health/findings.h"
#include "roles/mastership.h"

namespace tenon::broker {

Findings::Source safety_findings(const Mastership& node);

}  // namespace tenon::broker

// Findings about what replication promises: one log, one master, a copy of each send, a closed port.
#pragma once

#include "health/findings.h"
#include "roles/mastership.h"
#include "roles/rival_masters.h"

namespace tenon::broker {

Findings::Source safety_findings(const Mastership& node, const RivalMasters& rivals);

}  // namespace tenon::broker

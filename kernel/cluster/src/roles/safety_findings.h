// These findings check what replication promises: one log, a copy of each send, a closed port.
#pragma once

#include "health/findings.h"
#include "roles/fitness_check.h"

namespace tenon::broker {

Findings::Source safety_findings(const Mastership& node, const FitnessCheck& fitness);

}  // namespace tenon::broker

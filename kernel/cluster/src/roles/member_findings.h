// These findings are about the members of a broker group, whichever plug-in replicates.
#pragma once

#include "health/findings.h"
#include "roles/group_guard.h"
#include "roles/mastership.h"

namespace tenon::broker {

/// The source reports members that are absent, behind, unprotected or unfit to be master.
Findings::Source member_findings(const Mastership& node, const GroupGuard& guard);

}  // namespace tenon::broker

// Brokers judge the steps of a plan before the first is taken, with the code that judges the changes
// themselves. So a dry run fails where the run would, and a run fails before it changes anything.
#pragma once

#include "tenon/ops/changes.h"

namespace tenon::ops {

/// Empty for a request that cannot be checked, or that lacks what a check needs.
StepCheck check_of(const Request& request);

/// @return the failure of the first step that would fail; else the brokers that cannot check
Result<std::set<std::string>> check_plan(const Cluster& cluster, const Plan& plan);

}  // namespace tenon::ops

// Why consumer groups lag, by the facts of all broker groups.
#pragma once

#include "tenon/lag/diagnosis.h"
#include "tenon/ops/cluster.h"
#include "tenon/ops/listing.h"
#include "tenon/ops/status.h"

#include <string>
#include <vector>

namespace tenon::ops {

/// A broker that gives no facts makes a verdict unknown; it does not become missing.
lag::Diagnosis diagnose_group(const Cluster& cluster,
                              const std::string& group,
                              const GroupStatus& status);
/// list_groups(), with Row::verdict.
Result<Page<Row>> list_judged_groups(Cluster& cluster, const ListQuery& query);

}  // namespace tenon::ops

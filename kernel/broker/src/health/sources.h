// Sources of findings that every broker has. What they are given must outlive them.
#pragma once

#include "health/findings.h"

namespace tenon::broker {

class HoldTable;
class Log;
class StatsItems;

/// Disk use, failures and damage, as any storage tells them.
Findings::Source store_findings(const Log& log);
Findings::Source budget_findings(std::size_t pulls_max,
                                 const HoldTable& holds,
                                 const StatsItems& items);

}  // namespace tenon::broker

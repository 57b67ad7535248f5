// Consumer groups whose filter does not do what they have asked for.
#pragma once

#include "health/findings.h"

namespace tenon::broker {

class ConsumerFilters;
class Filters;
class Groups;

/// Expressions in use that their plug-in warns of. Each is logged once, too.
Findings::Source expression_findings(const Clock& clock,
                                     Filters& filters,
                                     const ConsumerFilters& stored);
/// Values of filter.type that no plug-in of this node serves.
Findings::Source filter_type_findings(const Groups& groups, const Filters& filters);

}  // namespace tenon::broker

// Each replica compares its settings and its clock with those of its master.
#pragma once

#include "health/findings.h"
#include "roles/mastership.h"
#include "roles/member_watch.h"
#include "roles/shared_settings.h"

namespace tenon::broker {

/// The source also keeps `settings` current, on a master too.
Findings::Source member_differences(const Mastership& node,
                                    const MemberWatch& watch,
                                    SharedSettings& settings);

}  // namespace tenon::broker

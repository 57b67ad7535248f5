// Some settings must be the same on all members of a broker group, or a change of master changes what
// clients get. Each replica compares itself with its master.
#pragma once

#include "health/findings.h"
#include "roles/mastership.h"
#include "roles/member_watch.h"

#include "tenon/proto/json.h"

namespace tenon::broker {

/// Writes the member "shared_settings" of an open role status.
void write_shared_settings(const Mastership& node, proto::JsonWriter& out);
/// The source compares this node with the master's last role status in `watch`.
Findings::Source member_differences(const Mastership& node, const MemberWatch& watch);

}  // namespace tenon::broker

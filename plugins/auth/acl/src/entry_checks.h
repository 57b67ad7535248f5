// Entries that are well-formed, but cannot do what their author meant. A command is rejected for
// them, and a file draws a warning. Thread: any. Errors are kInvalid, and never repeat the text.
#pragma once

#include "policies.h"

#include "tenon/base/result.h"

namespace tenon::acl {

/// Fails for a list, a quotation or a regular expression in the place of a name.
Result<> check_plausible(const Resource& resource);
/// Also fails for blank sources, and for a denial of actions that nobody needs on the resource.
Result<> check_plausible(const Entry& entry);

}  // namespace tenon::acl

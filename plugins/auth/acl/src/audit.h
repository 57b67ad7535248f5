// What the log says about a change that was let through. Thread: any.
#pragma once

#include "rules.h"

#include "tenon/abi/types.h"
#include "tenon/proto/command.h"

#include <string>

namespace tenon::acl {

/// Whether it changes topics, groups, offsets, settings or accounts, as operators do and clients do not.
bool is_audited(const Rule& rule, const proto::CommandView& request);
/// The topics, groups or accounts that it names. Never a secret.
std::string audited_object(const Rule& rule, const proto::CommandView& request);
std::string address_text(const tenon_addr& peer);

}  // namespace tenon::acl

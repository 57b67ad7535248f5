// config/members.json lists the members that have old log which this node lacks. So a node that starts
// while they are away still knows that it is doubtful.
#pragma once

#include "roles/fitness.h"

#include "tenon/base/result.h"

#include <map>
#include <string>
#include <string_view>

namespace tenon::broker {

/// The key is the address.
using StoredMembers = std::map<std::string, MissingHead>;

std::string encode_members(const StoredMembers& members);
Result<StoredMembers> decode_members(std::string_view json);

}  // namespace tenon::broker

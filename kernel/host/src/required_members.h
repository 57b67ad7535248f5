// Interfaces that this host knows, the oldest ABI that it accepts for each, and the members that each
// must have (plug-in ABI §11.2 and others).
#pragma once

#include "tenon/base/result.h"

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace tenon::host {

bool knows_interface(std::string_view iid);

/// The oldest minor that a plug-in with this interface may be built for; 0 for an unknown interface.
std::uint16_t oldest_abi_minor(std::string_view iid);

/// Checks an adopted table: its size, then each required member. Interfaces that the host does not know pass.
/// @return kInvalid "tenon.storage/1: member append is null"
Result<> check_required_members(std::string_view iid, const void* table, std::size_t table_bytes);

}  // namespace tenon::host

// Definitions from TOML; tenon/ops/export.h writes them.
#pragma once

#include "tenon/base/result.h"
#include "tenon/ops/definitions.h"

#include <string>
#include <string_view>

namespace tenon::app {

/// Reads no password. @param bytes  as an editor has saved them
/// @return kInvalid with a line "name:line:column: reason" for each mistake
Result<ops::Definitions> parse_definitions(std::string_view bytes, std::string_view name);

}  // namespace tenon::app

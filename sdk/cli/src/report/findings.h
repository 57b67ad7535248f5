// A finding as text.
#pragma once

#include "tenon/ops/verdict.h"

#include <string>

namespace tenon::app {

/// Two lines, safe for a terminal. The second begins with `indent`.
std::string finding_text(const ops::Finding& finding, const std::string& indent);

}  // namespace tenon::app

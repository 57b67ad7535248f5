// From the text of an expression to its program (spec: broker §9.2 to §9.4).
#pragma once

#include "builder.h"
#include "dialect.h"
#include "program.h"

#include <string_view>

namespace tenon::filter_sql92 {

/// Time is linear in the text, depth bounded by the limits. Throws SyntaxError; a text beyond a
/// limit is one too. Thread: any.
Program compile(std::string_view text, Dialect dialect, const Limits& limits);

}  // namespace tenon::filter_sql92

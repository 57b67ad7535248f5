// Finds messages that wait for a default feature that is left out. Nothing delivers them or keeps them
// from expiring.
#pragma once

#include "health/findings.h"

#include <filesystem>
#include <string_view>

namespace tenon::broker {

class Log;

/// @param features  the ids of those that run, with blanks between them
Findings::Source stranded_messages(const Log& log,
                                   std::string_view features,
                                   const std::filesystem::path& store_root);

}  // namespace tenon::broker

// Settings that a broker accepts, but that have no effect beside the others, or can lose messages.
#pragma once

#include "config/broker_program.h"

#include <string>
#include <vector>

namespace tenon::app {

/// A warning for each, which names what it lacks. Loads no plug-in. Thread: any.
std::vector<std::string> idle_settings(const BrokerProgram& program);

/// A line for each, which says what can be lost. Loads no plug-in. Thread: any.
std::vector<std::string> risky_settings(const BrokerProgram& program);

}  // namespace tenon::app

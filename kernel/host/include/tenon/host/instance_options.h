// The options with which a plug-in runs.
#pragma once

#include "tenon/base/config_node.h"

namespace tenon::host {

class Instance;

/// A copy of those that it was last given and has accepted, secrets included. Thread: any.
ConfigNode options_in_force(const Instance& instance);

}  // namespace tenon::host

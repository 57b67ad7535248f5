// Asks a plug-in what is wrong, and holds its answer to the rules of tenon.findings/1.
#pragma once

#include "tenon/abi/findings.h"
#include "tenon/base/finding.h"
#include "tenon/base/result.h"
#include "tenon/host/plugin_registry.h"

#include <functional>
#include <vector>

namespace tenon::host {

/// Passes on the valid findings of an active instance, if its descriptor lists the interface. Their
/// texts may be any bytes, of any length. Thread: any.
/// @return the first rule that it has broken
Result<> list_findings(Instance& instance, const std::function<void(const tenon_finding&)>& use);

/// Appends what the active plug-ins report, and which of them fail. Thread: any that may block.
void add_plugin_findings(PluginRegistry& registry, std::vector<Finding>& out);

}  // namespace tenon::host

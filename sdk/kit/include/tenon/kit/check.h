// The conformance kit: holds the plug-ins of a file to the contracts of their interfaces.
#pragma once

#include "tenon/base/config_node.h"
#include "tenon/base/result.h"
#include "tenon/host/plugin_registry.h"

#include <chrono>
#include <cstdint>
#include <filesystem>
#include <string>
#include <vector>

namespace tenon::kit {

struct CheckOptions {
  std::filesystem::path file{};
  std::string id{};                           ///< only this plug-in of the file; empty: all
  ConfigNode options{ConfigNode::Table{}};    ///< of the plug-in
  std::vector<std::string> expressions{};     ///< that a filter must accept
  std::chrono::milliseconds timeout{20'000};  ///< of one call, and of one awaited event
  bool insecure = false;                      ///< accept a file that others may write
  bool quick = false;                         ///< leave out the rules that need broker processes
};

enum class Outcome : std::uint8_t { kPassed, kSkipped, kFailed };

/// What became of one rule.
struct Finding {
  std::string part{};  ///< "life cycle", or the id of an interface
  std::string rule{};
  Outcome outcome = Outcome::kPassed;
  std::string reason{};  ///< why it failed or was skipped
};

struct Report {
  host::PluginInfo plugin{};
  std::vector<Finding> findings{};  ///< a part ends at its first failure
};

/// Runs each part in a child process, on a temporary directory. What the plug-in prints goes to
/// standard error. Forks: call it while the process has few threads.
/// @return why the file cannot be loaded at all; kCancelled after Ctrl-C
Result<std::vector<Report>> check_file(const CheckOptions& options);

}  // namespace tenon::kit

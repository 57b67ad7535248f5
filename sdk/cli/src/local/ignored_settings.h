// Finds the settings in RocketMQ's store that have no effect in Tenon. The rule: whatever the
// broker's decoders do not take is listed, unless it has its default or a plug-in acts on it.
#pragma once

#include <filesystem>
#include <map>
#include <set>
#include <string>
#include <vector>

namespace tenon::app {

struct IgnoredSetting {
  std::string consequence{};
  std::set<std::string> uses{};  ///< such as "topic Audit (720)"
};

struct IgnoredSettings {
  std::map<std::string, IgnoredSetting> by_name{};
  std::vector<std::string> unchecked{};  ///< why parts of the store could not be read
};

struct StoreToCheck {
  std::filesystem::path root{};
  std::vector<std::string> without{};  ///< the default plug-ins that are left out
  bool from_properties = false;        ///< RocketMQ's own file names this store
};

/// Only reads, so a broker may be running on the store. Thread: any that may block.
IgnoredSettings find_ignored_settings(const StoreToCheck& store);

/// Returns one line, with the first few uses.
std::string describe_ignored(const std::string& name, const IgnoredSetting& setting);

}  // namespace tenon::app

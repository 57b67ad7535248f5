// The settings in which the members of a broker group must agree, because a change of master would
// otherwise change what clients get. These are all but paths, secrets and those declared per node.
#pragma once

#include "roles/mastership.h"

#include "tenon/host/plugin_registry.h"

#include <atomic>
#include <map>
#include <mutex>
#include <string>

namespace tenon::broker {

/// Thread: any.
class SharedSettings {
 public:
  /// Equal settings have equal texts, however a file spells them.
  using Values = std::map<std::string, std::string>;

  explicit SharedSettings(const Mastership& node)
      : node_(node) {}

  void bind(host::PluginRegistry& registry) noexcept { registry_ = &registry; }
  /// Reads the plug-ins' options again. Unlike values(), it waits while a plug-in hangs.
  void review_plugins();
  Values values() const;

 private:
  const Mastership& node_;
  host::PluginRegistry* registry_ = nullptr;
  std::atomic<bool> names_sync_flush_{false};  ///< in the storage's options
  mutable std::mutex mutex_;
  Values of_plugins_{};
};

}  // namespace tenon::broker

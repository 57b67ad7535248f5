// Finds out whether a server would start with its plug-ins, without starting it.
#pragma once

#include "config/key_list.h"

#include "tenon/base/result.h"
#include "tenon/host/plugin_registry.h"

#include <filesystem>
#include <functional>
#include <vector>

namespace tenon::app {

/// What plug-ins can ask a broker; a name server has none of it.
struct CheckedServer {
  std::filesystem::path store_root{};
  tenon_node_info node{};
  /// Sees each plug-in that is right by itself, and says whether it fits those before it.
  std::function<Result<>(const UsedSlot&, host::Instance&)> fits{};
};

/// Does with each plug-in what a start does before it activates it: loads it, lets it read its
/// options and asks it for the interface of its slot. By the ABI that opens no port and writes no
/// file, so the server may be running. Thread: any that may block.
/// @return a line for each plug-in that fails: kInvalid if one of them will fail again until the
///         configuration or the installation changes, else kNotReady
Result<> check_plugins(host::RegistryOptions registry_options,
                       std::vector<UsedSlot> slots,
                       const CheckedServer& server = {});

/// Fails if a file is where the path needs a directory, or the reverse. It does not look at rights,
/// as the server may run as another user.
Result<> check_path(std::string_view what, const std::filesystem::path& path, bool directory);

}  // namespace tenon::app

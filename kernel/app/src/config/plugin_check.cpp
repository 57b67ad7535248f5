#include "config/plugin_check.h"

#include "tenon/base/log.h"
#include "tenon/config/problems.h"
#include "tenon/host/starting_broker.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdint>
#include <span>
#include <string>
#include <utility>

namespace tenon::app {
namespace {

/// Plug-ins look for these services in init, but use them only once they are active.
class IdleStorageEvents final : public host::StorageEvents {
  void progress(const tenon_progress&) noexcept override {}
  void arrivals(const tenon_arrival*, std::size_t, std::size_t) noexcept override {}
  void index_bits(const tenon_arrival*,
                  std::size_t,
                  std::size_t,
                  std::uint8_t*,
                  std::size_t) noexcept override {}
  tenon_status deliver_time(std::uint32_t, std::int64_t, std::int64_t&) noexcept override {
    return TENON_UNSUPPORTED;
  }
  void fault(tenon_status, std::string_view) noexcept override {}
};

class IdleReplicationEvents final : public host::ReplicationEvents, public host::CompletionEvents {
 public:
  explicit IdleReplicationEvents(const tenon_node_info& node)
      : node_(node) {}

 private:
  tenon_node_info broker() noexcept override { return node_; }
  void progress(const tenon_progress&) noexcept override {}
  tenon_status close_gate(std::uint64_t, tenon_status) noexcept override {
    return TENON_UNSUPPORTED;
  }
  tenon_status role_changed(const tenon_role&) noexcept override { return TENON_UNSUPPORTED; }
  tenon_status metadata_in(std::uint32_t, std::span<const std::byte>) noexcept override {
    return TENON_UNSUPPORTED;
  }
  void fault(tenon_status, std::string_view) noexcept override {}
  void complete(const tenon_completion*, std::size_t, std::size_t) noexcept override {}

  tenon_node_info node_;
};

/// Has room for the table of any interface.
using AnyInterface = std::array<void*, 128>;

bool is_interceptor(const UsedSlot& used) {
  return used.interface == TENON_INTERCEPTOR_IID;
}

/// As opposed to what may pass by itself, such as a database that is not up yet.
bool is_lasting(const Error& error) {
  constexpr std::array kLasting{Errc::kInvalid,
                                Errc::kUnsupported,
                                Errc::kNotFound,
                                Errc::kLimit,
                                Errc::kCorrupt,
                                Errc::kDenied,
                                Errc::kIncompatible};
  constexpr std::array kWrongPath{ENOENT, EACCES, EISDIR, ENOTDIR};
  return error.os_errno != 0 ? std::ranges::count(kWrongPath, error.os_errno) > 0
                             : std::ranges::count(kLasting, error.code) > 0;
}

/// Notes in `server` if the plug-in controls access.
Result<> check_plugin(host::PluginRegistry& registry, const UsedSlot& used, CheckedServer& server) {
  const std::string& id = used.slot.id_or_path();
  const bool dispensable =
      !used.slot.required && used.path != "storage" && used.path != "replication";
  if (dispensable) {
    if (const auto found = registry.describe(id); !found) {
      log_warn("config",
               "{}: a start goes without this plug-in: {}",
               used.slot.where,
               found.error().detail);
      return ok();
    }
  }
  host::StartingBroker broker;
  IdleStorageEvents storage;
  IdleReplicationEvents replication(server.node);
  host::InstanceOptions options;
  options.name = id;
  options.options = std::holds_alternative<ConfigNode::Table>(used.slot.options.value)
                        ? &used.slot.options
                        : nullptr;
  // Not the store itself, which the instance of a running broker has claimed.
  if (!server.store_root.empty()) {
    options.store_root = options.private_dir = options.temp_dir =
        server.store_root / "tmp" / "check";
  }
  options.broker_access = used.interface == TENON_SERVICE_IID ? &broker : nullptr;
  options.storage_events = &storage;
  options.replication_events = &replication;
  options.completion_events = &replication;
  auto instance = registry.create(id, options);
  if (!instance) {
    // A conflict: this process runs the only instance that there may be.
    return instance.error().code == Errc::kConflict ? Result<>(ok()) : instance.error();
  }
  TENON_TRY(instance.value()->init());
  if (is_interceptor(used)) {
    TENON_TRY(const auto api,
              instance.value()->interface<tenon_interceptor>(TENON_INTERCEPTOR_IID));
    if ((api->caps & TENON_INTERCEPTOR_ACCESS_CONTROL) != 0) {
      server.node.flags |= std::uint32_t{TENON_NODE_ACCESS_CONTROL};
    }
  } else if (!used.interface.empty()) {
    TENON_TRY(instance.value()->interface<AnyInterface>(std::string(used.interface).c_str()));
  }
  return server.fits ? server.fits(used, *instance.value()) : Result<>(ok());
}

}  // namespace

Result<> check_plugins(host::RegistryOptions registry_options,
                       std::vector<UsedSlot> slots,
                       const CheckedServer& server) {
  // Replication needs to know whether there is access control.
  std::stable_partition(slots.begin(), slots.end(), is_interceptor);
  CheckedServer known = server;
  const auto registry = host::PluginRegistry::create(std::move(registry_options));
  config::Problems problems;
  bool lasting = false;
  for (const UsedSlot& used : slots) {
    if (const auto checked = check_plugin(*registry, used, known); !checked) {
      problems.add({.file = used.slot.where}, checked.error().detail);
      lasting = lasting || is_lasting(checked.error());
    }
  }
  const bool all_loaded = problems.result().has_value();
  if (all_loaded && (known.node.flags & TENON_NODE_REQUIRE_ACCESS_CONTROL) != 0 &&
      (known.node.flags & TENON_NODE_ACCESS_CONTROL) == 0) {
    return Error{Errc::kInvalid,
                 "require_access_control is set in [peer], but no interceptor controls access"};
  }
  Result<> result = problems.result();
  if (!result && !lasting) {
    result.error().code = Errc::kNotReady;
  }
  return result;
}

Result<> check_path(std::string_view what, const std::filesystem::path& path, bool directory) {
  std::error_code error;
  const auto status = std::filesystem::status(path, error);
  if (error ? error == std::errc::not_a_directory : is_directory(status) != directory) {
    return os_error(fmt::format("{} {}", what, path.string()),
                    is_directory(status) ? EISDIR : ENOTDIR,
                    Errc::kIo);
  }
  return ok();
}

}  // namespace tenon::app

// The plug-ins of [[allocator]], behind a table that stays the same when they are replaced.
#pragma once

#include "tenon/abi/allocators.h"
#include "tenon/base/result.h"
#include "tenon/host/plugin_list.h"

#include <shared_mutex>
#include <span>
#include <vector>

namespace tenon::broker {

class Allocators {
 public:
  /// As host::PluginList::update(). The bundled consistent hash comes last, if it is installed.
  Result<host::Started> load(host::PluginRegistry& registry,
                             std::vector<host::PluginSpec> specs,
                             const host::InstanceOptions& defaults);
  const tenon_host_allocators& table() const noexcept { return table_; }

 private:
  struct Allocator {
    const host::Instance* instance = nullptr;
    host::Interface<tenon_allocator> api{};
  };

  Result<> use(std::span<host::Instance* const> instances);
  static void list(void* ctx, const tenon_sink* out) noexcept;
  static tenon_status allocate(void* ctx,
                               tenon_str wire_name,
                               const tenon_allocate* in,
                               std::uint32_t* out,
                               std::size_t* n,
                               tenon_error* err) noexcept;

  const tenon_host_allocators table_{sizeof table_, 0, this, list, allocate};
  host::PluginList plugins_{TENON_QUEUE_ALLOCATOR_IID};
  std::shared_mutex mutex_{};
  std::vector<Allocator> in_force_{};
};

}  // namespace tenon::broker

#include "feature/allocators.h"

#include "tenon/host/call.h"
#include "tenon/host/pairs.h"
#include "tenon/host/thread_tag.h"

#include <algorithm>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>

namespace tenon::broker {

Result<host::Started> Allocators::load(host::PluginRegistry& registry,
                                       std::vector<host::PluginSpec> specs,
                                       const host::InstanceOptions& defaults) {
  const std::string bundled = "tenon.allocator.consistent-hash";
  const std::size_t configured = specs.size();
  if (std::ranges::count(specs, bundled, &host::PluginSpec::plugin) == 0 &&
      registry.describe(bundled).has_value()) {
    specs.push_back({bundled, defaults});
  }
  TENON_TRY(auto started, plugins_.update(registry, specs, [this](auto all) { return use(all); }));
  std::erase(started, configured);
  return started;
}

Result<> Allocators::use(std::span<host::Instance* const> instances) {
  std::vector<Allocator> next;
  for (host::Instance* instance : instances) {
    TENON_TRY(const auto api, instance->interface<tenon_allocator>(TENON_QUEUE_ALLOCATOR_IID));
    if (std::ranges::count(instances, instance->id(), &host::Instance::id) > 1) {
      return Error{Errc::kInvalid,
                   instance->id() + " is given as an [[allocator]] more than once; keep one"};
    }
    next.push_back({instance, api});
  }
  const std::unique_lock lock(mutex_);
  in_force_ = std::move(next);
  return ok();
}

void Allocators::list(void* ctx, const tenon_sink* out) noexcept {
  auto& self = *static_cast<Allocators*>(ctx);
  const std::shared_lock lock(self.mutex_);
  for (const Allocator& one : self.in_force_) {
    host::put_pair(*out, one.api->wire_name, one.instance->id());
  }
}

tenon_status Allocators::allocate(void* ctx,
                                  tenon_str wire_name,
                                  const tenon_allocate* in,
                                  std::uint32_t* out,
                                  std::size_t* n,
                                  tenon_error* err) noexcept {
  auto& self = *static_cast<Allocators*>(ctx);
  const std::shared_lock lock(self.mutex_);
  const auto found = std::ranges::find_if(self.in_force_, [&](const Allocator& one) {
    return one.api->wire_name == host::text(wire_name);
  });
  if (found == self.in_force_.end()) {
    return tenon_fail(err, TENON_NOT_FOUND, "no [[allocator]] has that name");
  }
  const host::ThreadTag worker(TENON_AT_WORKER);
  const host::Call call(found->api.meter, "allocate");
  *n = 0;
  if (call.result(found->api->allocate(found->api.self, in, out, in->queue_count, n, err), err) <
      0) {
    return TENON_INTERNAL;
  }
  const auto is_queue = [in](std::uint32_t index) { return index < in->queue_count; };
  return *n <= in->queue_count && std::all_of(out, out + *n, is_queue)
             ? TENON_OK
             : call.result(tenon_fail(err, TENON_INTERNAL, "it gave an index out of range"), err);
}

}  // namespace tenon::broker

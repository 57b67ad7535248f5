#include "idle_broker.h"

#include "tenon/host/plugin_registry.h"

#include <string_view>
#include <type_traits>

namespace tenon::kit {
namespace {

template <class R, class... Args>
void make_idle(R (*&function)(Args...) noexcept) {
  function = [](Args...) noexcept {
    if constexpr (!std::is_void_v<R>) {
      return static_cast<R>(std::is_same_v<R, tenon_status> ? TENON_NOT_FOUND : -1);
    }
  };
}

tenon_status idle_setting(void* /*ctx*/,
                          tenon_str key,
                          std::int64_t* number,
                          tenon_str* text) noexcept {
  const std::string_view name = host::text(key);
  if (number != nullptr) {
    *number = name.starts_with("retention.") ? 100 : 0;  // hours, or percent of the disk
  }
  if (text != nullptr) {
    *text = host::abi_str(name == "broker.name" || name == "broker.cluster" ? "kit" : "");
  }
  return TENON_OK;
}

}  // namespace

tenon_host_feature idle_broker(const tenon_storage& log, void* log_self) {
  tenon_host_feature t{};
  t.size = sizeof t;
  t.log = &log;
  t.log_self = log_self;
  t.setting = idle_setting;
  const auto idle = [](auto&... functions) { (make_idle(functions), ...); };
  idle(t.declare_trigger, t.declare_watch, t.declare_topic, t.declare_claim);
  idle(t.declare_checkpoint, t.state, t.append);
  idle(t.await_kept, t.await_safe, t.route, t.log_sum);
  idle(t.checkpoint, t.restore, t.topic, t.group);
  idle(t.offset, t.commit, t.count, t.producer);
  idle(t.notify, t.respond, t.can_respond, t.pull);
  idle(t.config, t.group_members, t.change_group, t.topic_route);
  idle(t.declare_attribute, t.declare_capability, t.all_capable, t.delete_lmqs);
  idle(t.notify_consumer, t.append_from, t.note_cut, t.may_deliver, t.count_deleted);
  t.invoke =
      [](void*, const tenon_invoke*, std::int32_t*, const tenon_sink*, tenon_error* err) noexcept {
        return tenon_fail(err, TENON_UNSUPPORTED, "this broker is idle, and serves no requests");
      };
  return t;
}

}  // namespace tenon::kit

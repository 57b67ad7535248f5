// The state of the plug-ins, for `tenon plugin status`: 9007. With the field `settings`, also their
// options and the broker's settings, for the console.
#include "admin/handlers.h"
#include "admin/shown_settings.h"
#include "log/log.h"
#include "retention/retention.h"

#include "tenon/base/escape.h"
#include "tenon/host/call.h"
#include "tenon/host/instance_options.h"
#include "tenon/host/plugin_registry.h"
#include "tenon/proto/json.h"

#include <array>
#include <cstdint>
#include <string>
#include <utility>

namespace tenon::broker {
namespace {

void write_plugin_status(proto::JsonWriter& w, host::Instance& instance, bool with_options) {
  const host::PluginInfo& plugin = instance.plugin();
  const host::CallTotals totals = instance.meter().totals();
  w.begin_object().member("slot", instance.name()).member("id", plugin.id);
  w.member("version", plugin.version).member("file", plugin.file.string());
  w.member("state", std::string(instance.file_changed() ? "outdated" : "active"));
  w.member("calls", static_cast<std::int64_t>(totals.calls));
  w.member("errors", static_cast<std::int64_t>(totals.errors));
  const host::CallFailures failures = instance.meter().failures();
  w.member("failures", static_cast<std::int64_t>(failures.count));
  if (failures.count > 0) {
    w.member("last_failure", escape_controls(failures.function + ": " + failures.reason));
  }
  w.member("time_us", static_cast<std::int64_t>(totals.time_ns / 1000));
  if (with_options) {
    write_options(
        w.member("doc", plugin.doc).key("options"), plugin, host::options_in_force(instance));
  }
  w.key("details").begin_object();
  for (const auto& [key, value] : instance.status()) {
    const bool bundled = is_bundled(plugin);
    w.member(key, with_options ? without_secrets(bundled ? "" : key, value, bundled) : value);
  }
  w.end_object().end_object();
}

void write_broker_settings(proto::JsonWriter& w, const PluginDeps& s) {
  constexpr std::array kTlsModes{"disabled", "permissive", "enforcing"};
  BrokerConfig config = s.config;
  config.retention.delete_when = s.retention.hours();
  w.member("flush", s.log.waits_for_disk() || s.log.commits() ? "sync" : "async");
  w.member("tls", kTlsModes.at(static_cast<std::size_t>(config.tls.mode)));
  write_settings(w.key("settings"), std::move(config));
}

Reply plugin_status(const PluginDeps& s, const Request& request) {
  const bool with_settings = request.command.field("settings") == "true";
  std::string body;
  proto::JsonWriter w(body);
  w.begin_object();
  if (with_settings) {
    write_broker_settings(w, s);
  }
  w.key("plugins").begin_array();
  s.plugins->visit_active([&](const host::PluginInfo&, host::Instance& instance) {
    write_plugin_status(w, instance, with_settings);
  });
  w.end_array().end_object();
  return Reply::with_body(std::move(body));
}

}  // namespace

void add_plugin_handlers(Handlers& table, const PluginDeps& s) {
  table[proto::RequestCode::kGetPluginStatus] = {
      Run::kAdmin, handler(s, plugin_status), OnReplica::kServe};
}

}  // namespace tenon::broker

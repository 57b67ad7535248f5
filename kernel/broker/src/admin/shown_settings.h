// Settings and plug-in options as administrators are shown them: in TOML, and without secrets.
#pragma once

#include "tenon/base/config_node.h"
#include "tenon/broker/config.h"
#include "tenon/host/plugin_registry.h"
#include "tenon/proto/json.h"

#include <string>
#include <string_view>

namespace tenon::broker {

/// A value without the parts of a URL or connection string that may be secret. Its name may tell that
/// all of it is.
/// @param bundled  it comes from the broker or a bundled plug-in, whose URLs have no secret paths
std::string without_secrets(std::string_view name, std::string_view text, bool bundled);
/// Gives the value of an option as TOML on one line, without what may be secret.
std::string shown_option(std::string_view name, ConfigNode value, bool bundled);
bool is_bundled(const host::PluginInfo& plugin);

// Each writes an array of objects with key, value, default, changed and doc.
void write_settings(proto::JsonWriter& out, BrokerConfig config);
void write_options(proto::JsonWriter& out,
                   const host::PluginInfo& plugin,
                   const ConfigNode& options);

}  // namespace tenon::broker

#include "config/rocketmq_metrics.h"

#include "tenon/base/escape.h"
#include "tenon/base/text.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <cstdlib>

namespace tenon::app {
namespace {

constexpr std::string_view kExporterKey = "metricsExporterType";
constexpr std::string_view kHttpService = "tenon.service.http";

/// @return nothing if the operator has an HTTP service, or adds services by the environment
std::optional<std::size_t> exporter_slot(const ConfigNode* services) {
  const auto* list =
      services == nullptr ? nullptr : std::get_if<ConfigNode::Array>(&services->value);
  const auto is_http = [](const ConfigNode& slot) {
    const ConfigNode* plugin = slot.find("plugin");
    const auto* id = std::get_if<std::string>(&(plugin == nullptr ? &slot : plugin)->value);
    return id != nullptr && *id == kHttpService;
  };
  const std::size_t count = list == nullptr ? 0 : list->size();
  if ((services != nullptr && (list == nullptr || std::ranges::any_of(*list, is_http))) ||
      std::getenv(fmt::format("TENON_SERVICE__{}__PLUGIN", count).c_str()) != nullptr) {
    return std::nullopt;
  }
  return count;
}

/// @return the host as the option `listen` takes it; nothing for a name
std::optional<std::string> listen_address(const std::optional<std::string>& host) {
  if (!host || *host == "localhost" || host->starts_with('[') ||
      host->find_first_not_of("0123456789.") == std::string::npos) {
    return host;
  }
  return host->find(':') == std::string::npos ? std::nullopt : std::optional("[" + *host + "]");
}

ConfigNode::Array exporter_labels(RocketmqFile& file) {
  ConfigNode::Array labels;
  for (const std::string& item : split_list(file.text("metricsLabel").value_or(""), ",")) {
    std::vector<std::string> pair = split_list(item, ":");
    if (pair.size() != 2 || std::isalpha(static_cast<unsigned char>(pair[0][0])) == 0) {
      file.note(fmt::format("metricsLabel has {}, which is not NAME:VALUE", quote_text(item)));
      continue;
    }
    std::ranges::replace_if(pair[0], [](unsigned char c) { return std::isalnum(c) == 0; }, '_');
    labels.push_back({.value = pair[0] + "=" + pair[1]});
  }
  return labels;
}

}  // namespace

void derive_metrics(RocketmqFile& file) {
  const std::string type = file.text(kExporterKey).value_or("DISABLE");
  const auto decline = [&](std::string_view reason) {
    file.note(fmt::format("{}={} has no effect: {}", kExporterKey, excerpt(type), reason));
  };
  if (type == "DISABLE") {
    return;
  }
  const auto slot = exporter_slot(file.root().find("service"));
  if (type != "PROM" || !slot) {
    decline(type != "PROM" ? "Tenon has only PROM, so let your collector scrape it"
                           : "the services that you have configured for Tenon take its place");
    return;
  }
  const auto chosen = file.text("metricsPromExporterHost");
  const auto host = listen_address(chosen ? chosen : file.text("brokerIP1"));
  if (chosen && !host) {
    decline("metricsPromExporterHost must be an IP address");
    return;
  }
  const auto set = [&](std::string_view key, RocketmqFile::Value value) {
    file.set(kExporterKey, fmt::format("service.{}.{}", *slot, key), std::move(value));
  };
  set("plugin", std::string(kHttpService));
  set("options.console", false);  // Java's port shows no messages.
  set("options.listen",
      fmt::format("{}:{}",
                  host.value_or(listen_address(file.text("bindAddress")).value_or("0.0.0.0")),
                  file.integer("metricsPromExporterPort").value_or(5557)));
  if (ConfigNode::Array labels = exporter_labels(file); !labels.empty()) {
    set("options.labels", std::move(labels));
  }
}

}  // namespace tenon::app

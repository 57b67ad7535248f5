#include "tenon/feature/own_retention.h"

#include "tenon/proto/json.h"
#include "tenon/proto/topics.h"

#include <span>

namespace tenon::feature {
namespace {

bool asks_for_retention(std::string_view settings) {
  return !attribute_in_force(settings, kReserveTime).empty() ||
         !attribute_in_force(settings, kReserveSize).empty() ||
         !attribute_in_force(settings, kCleanupPolicy).empty();
}

}  // namespace

void visit_settings(const Broker& broker,
                    std::uint32_t table,
                    std::string_view name,
                    std::function<void(std::string_view, std::string_view)> use) {
  const auto put = [](void* ctx, const tenon_kv* pairs, std::size_t n) noexcept {
    for (const auto& [key, value] : std::span(pairs, n)) {
      (*static_cast<decltype(use)*>(ctx))(plugin::text(key), plugin::text(value));
    }
  };
  const tenon_sink sink{sizeof sink, 0, &use, put};
  broker.api().config(broker.api().ctx, table, plugin::str(name), &sink);
}

std::string settings_named(const Broker& broker, std::uint32_t table, std::string_view name) {
  std::string found;
  if (!name.empty()) {
    visit_settings(
        broker, table, name, [&](std::string_view, std::string_view json) { found = json; });
  }
  return found;
}

std::string attribute_of(std::string_view settings, std::string_view key, std::string_view member) {
  if (settings.find(key) == std::string_view::npos) {
    return {};
  }
  const auto document = proto::JsonDocument::parse(settings);
  return document ? std::string(document.value().root()[member][key].string()) : "";
}

std::string attribute_in_force(std::string_view settings, std::string_view key) {
  const std::string value = attribute_of(settings, key);
  return value == attribute_of(settings, key, "attributesInForce") ? value : "";
}

bool may_follow(std::string_view settings) {
  const std::string time = attribute_of(settings, kReserveTime);
  return time != "-1" && time != "0" && !asks_for_retention(settings);
}

std::string followed_topic(const Broker& broker,
                           std::string_view topic,
                           std::string_view settings) {
  if (!proto::holds_failed_messages(topic) || !may_follow(settings)) {
    return {};
  }
  return attribute_in_force(
      settings_named(broker, TENON_CONFIG_GROUP, proto::group_of_failed(topic)), kReserveTopic);
}

bool has_own_retention(const Broker& broker, std::string_view topic) {
  std::string settings = settings_named(broker, TENON_CONFIG_TOPIC, topic);
  if (const std::string followed = followed_topic(broker, topic, settings); !followed.empty()) {
    settings = settings_named(broker, TENON_CONFIG_TOPIC, followed);
  }
  return asks_for_retention(settings);
}

}  // namespace tenon::feature

// The attributes of topics and consumer groups that POP acts on.
#pragma once

#include "strategies.h"

#include "tenon/abi/feature.h"
#include "tenon/plugin/views.hpp"
#include "tenon/proto/json.h"
#include "tenon/proto/message.h"

#include <fmt/format.h>

#include <cstdint>
#include <string>
#include <string_view>

namespace tenon::pop {

inline void declare_attributes(const tenon_host_feature& api) {
  const auto text = [&api](std::uint32_t table, std::string_view key, std::string_view values) {
    const tenon_attribute one{
        sizeof one, table, plugin::str(key), plugin::str(values), {}, 0, 0, 0, 0};
    api.declare_attribute(api.ctx, &one);
  };
  const auto number =
      [&api](std::uint32_t table, std::string_view key, std::int32_t min, std::int32_t max) {
        const tenon_attribute one{
            sizeof one, table, plugin::str(key), {}, {}, min, max, TENON_ATTRIBUTE_NUMBER, 0};
        api.declare_attribute(api.ctx, &one);
      };
  // A message inside a batch may name a lite topic, which no property trigger sees.
  const tenon_attribute type{sizeof type,
                             TENON_CONFIG_TOPIC,
                             plugin::str("message.type"),
                             {},
                             {},
                             0,
                             0,
                             TENON_ATTRIBUTE_TRIGGER,
                             0};
  api.declare_attribute(api.ctx, &type);
  number(TENON_CONFIG_TOPIC, "lite.topic.expiration", -1, 30 * 24 * 60);
  number(TENON_CONFIG_GROUP, "priority.factor", 0, 100);
  text(TENON_CONFIG_GROUP, "lite.bind.topic", "");
  text(TENON_CONFIG_GROUP, "lite.sub.model", "Shared Exclusive");
  text(TENON_CONFIG_GROUP, "lite.sub.wildcard", "");
  text(TENON_CONFIG_GROUP, "lite.sub.reset.offset.exclusive", "true false");
  text(TENON_CONFIG_GROUP, "lite.sub.reset.offset.unsubscribe", "true false");
  number(TENON_CONFIG_GROUP, "lite.sub.client.quota", -1, INT32_MAX);
  text(TENON_CONFIG_GROUP, kAllocatorAttribute, "");
  text(TENON_CONFIG_GROUP, "request.mode.", "PULL POP");
  number(TENON_CONFIG_GROUP, "pop.share.", 0, INT32_MAX);
}

/// As tenon_feature.check_attributes.
inline tenon_status check_bound_topic(const tenon_attribute_change& change, tenon_error* err) {
  const auto bound_in = [](tenon_str settings) {
    const auto json = proto::JsonDocument::parse(plugin::text(settings));
    return json ? json.value().root()["attributes"]["lite.bind.topic"].text() : std::nullopt;
  };
  const auto topic = bound_in(change.after);
  if (!topic || topic == bound_in(change.before) || proto::check_topic_name(*topic).has_value()) {
    return TENON_OK;
  }
  return plugin::fail(
      err,
      TENON_INVALID,
      fmt::format("group attribute '+lite.bind.topic' cannot be '{:.64}'; use the name of a topic",
                  *topic));
}

}  // namespace tenon::pop

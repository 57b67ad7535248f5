#include "policy.h"

#include "tenon/base/units.h"
#include "tenon/proto/json.h"
#include "tenon/proto/properties.h"
#include "tenon/proto/topics.h"

#include <algorithm>

namespace tenon::archive {
namespace {

constexpr std::string_view kReserveTime = "reserve.time";
constexpr std::string_view kCleanupPolicy = "cleanup.policy";
constexpr std::string_view kCompaction = "COMPACTION";
constexpr std::string_view kInForce = "attributesInForce";
constexpr std::int64_t kRetentionMaxMs = 365'000 * kDayMs;

std::optional<std::int64_t> parse_retention(const std::string& text) {
  if (text.empty() || text == "-1" || text == "0") {
    return 0;
  }
  const auto ms = parse_duration_ms(text.back() >= '0' && text.back() <= '9' ? text + "h" : text);
  const bool valid = ms && ms.value() >= 1000 && ms.value() <= kRetentionMaxMs;
  return valid ? std::optional(ms.value()) : std::nullopt;
}

std::string attribute_of(std::string_view json,
                         std::string_view key,
                         std::string_view table = "attributes") {
  const auto document = proto::JsonDocument::parse(json);
  return document ? std::string(document.value().root()[table][key].string()) : "";
}

std::string in_force(std::string_view json, std::string_view key) {
  const std::string value = attribute_of(json, key);
  return value == attribute_of(json, key, kInForce) ? value : "";
}

}  // namespace

void declare_attributes(const tenon_host_feature& broker) {
  tenon_attribute attribute{};
  attribute.size = sizeof attribute;
  attribute.table = TENON_CONFIG_TOPIC;
  attribute.key = plugin::str(kReserveTime);
  attribute.neutral = plugin::str("-1 0");
  attribute.flags = TENON_ATTRIBUTE_GUARDED;
  broker.declare_attribute(broker.ctx, &attribute);
  attribute.key = plugin::str(kCleanupPolicy);
  attribute.values = plugin::str("DELETE COMPACTION");
  attribute.neutral = plugin::str("DELETE");
  attribute.flags |= TENON_ATTRIBUTE_FIXED | TENON_ATTRIBUTE_TRIGGER;
  broker.declare_attribute(broker.ctx, &attribute);
}

TopicSettings settings_of(std::string_view json) {
  if (json.find(kInForce) == std::string_view::npos) {
    return {};
  }
  // A value that a later release has put in force must not let messages expire here.
  TopicSettings settings{{parse_retention(in_force(json, kReserveTime)).value_or(kRetentionMaxMs),
                          in_force(json, kCleanupPolicy) == kCompaction}};
  if (const auto document = proto::JsonDocument::parse(json)) {
    const proto::JsonNode root = document.value().root();
    settings.queue_count =
        static_cast<std::uint32_t>(std::max({root["readQueueNums"].integer().value_or(0),
                                             root["writeQueueNums"].integer().value_or(0),
                                             std::int64_t{0}}));
  }
  return settings;
}

bool has_lost_policy(std::string_view json, const Policy& archived) {
  if (archived == Policy{} || settings_of(json).policy != Policy{}) {
    return false;
  }
  if (const std::string retention = attribute_of(json, kReserveTime); !retention.empty()) {
    return parse_retention(retention) != 0;
  }
  // Removing the last attribute leaves an empty object, and compaction cannot be removed.
  const auto document = proto::JsonDocument::parse(json);
  return archived.compacted || !document || !document.value().root()["attributes"].is_object();
}

bool is_archived(const Context& context, const Policy& policy) {
  return policy.compacted || policy.retention_ms > context.broker_retention_ms();
}

Result<> check_can_archive(const Context& context) {
  const tenon_storage& storage = context.local.api;
  if (storage.set_floor == nullptr || storage.list_dropped == nullptr ||
      context.local.info().segment_bytes == 0) {
    return Error{Errc::kUnsupported,
                 "the storage cannot keep messages until they are archived: it needs set_floor, "
                 "list_dropped and describe"};
  }
  if (context.options.default_location && !context.broker.text("replication.plugin").empty()) {
    return Error{Errc::kUnsupported,
                 "a replicated broker group archives only to a place that all its nodes share: set "
                 "the option location of tenon.archive on each"};
  }
  return ok();
}

Result<> check_change(const Context& context, const tenon_attribute_change& change) {
  const std::string_view name = plugin::text(change.name);
  const std::string_view before = plugin::text(change.before);
  const std::string_view after = plugin::text(change.after);
  const Policy policy = settings_of(after).policy;
  if (policy.compacted && attribute_of(after, "queue.type") == "BatchCQ") {
    return Error{Errc::kInvalid, "a compacted topic cannot keep batches (queue.type=BatchCQ)"};
  }
  if (policy == Policy{} || policy == settings_of(before).policy) {
    return ok();
  }
  if (!parse_retention(in_force(after, kReserveTime))) {
    return Error{Errc::kInvalid,
                 "reserve.time must be a number of hours, a duration from 1s to 365000d such as "
                 "30m, or -1 for the broker's retention"};
  }
  if (proto::is_system_topic(name) || name.starts_with("%LMQ%") ||
      attribute_of(after, "message.type") == "LITE") {
    return Error{Errc::kInvalid, "system topics, lite topics and LMQs have the broker's retention"};
  }
  if (policy.compacted && !before.empty() && attribute_of(before, kCleanupPolicy) != kCompaction) {
    return Error{Errc::kInvalid, "cleanup.policy=COMPACTION can be set only on a new topic"};
  }
  if (context.local.api.offset_by_time == nullptr || context.local.api.time_of == nullptr) {
    return Error{Errc::kUnsupported, "the storage cannot search by time, which retention needs"};
  }
  return is_archived(context, policy) ? check_can_archive(context) : ok();
}

/// Some clients put a blank behind each key, and others only between keys.
std::string_view compaction_key(std::string_view properties) {
  const std::string_view keys = proto::find_property(properties, proto::prop::kKeys).value_or("");
  return keys.substr(0, keys.find_last_not_of(' ') + 1);
}

/// The property is for the clients that reject an empty body.
bool is_tombstone(const proto::MessageView& message) {
  return message.body.empty() ||
         proto::find_property(message.properties, "TENON_TOMBSTONE") == "true";
}

}  // namespace tenon::archive

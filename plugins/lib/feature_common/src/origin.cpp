#include "tenon/feature/origin.h"

#include "tenon/base/escape.h"
#include "tenon/base/log.h"
#include "tenon/proto/properties.h"
#include "tenon/proto/topics.h"

#include <algorithm>

namespace tenon::feature {
namespace {

constexpr std::uint64_t kLogDroppedEveryNs = 10'000'000'000;

std::string_view property_of(const proto::MessageView& message, std::string_view name) noexcept {
  return proto::find_property(message.properties, name).value_or("");
}

/// A retry also ends with the topic of its first delivery, if that was in this broker group. One that a
/// consumer has sent by itself may be of any group, and has not kept the store host of that delivery.
Origin origin_in(std::string_view topic, const proto::MessageView& message) {
  Origin origin{static_cast<std::uint64_t>(message.phys_offset), {topic}};
  if (topic.starts_with(proto::kRetryPrefix)) {
    const auto first =
        proto::parse_offset_message_id(property_of(message, proto::prop::kOriginMessageId));
    if (first.has_value() && first.value().store_host == message.store_host) {
      origin.topics[1] = property_of(message, proto::prop::kRetryTopic);
    }
  }
  return origin;
}

}  // namespace

Origin origin_of_waiting(const proto::MessageView& message) {
  return origin_in(property_of(message, proto::prop::kRealTopic), message);
}

Origin origin_of_failed(const proto::MessageView& message) {
  return origin_in(message.topic, message);
}

bool has_ended(const record::LogReader& log, const Origin& origin) noexcept {
  return std::ranges::any_of(origin.topics, [&](std::string_view topic) {
    return !topic.empty() && origin.phys < log.deleted_at(topic);
  });
}

void DroppedMessages::note(const proto::MessageView& message) {
  const std::uint64_t count = count_.fetch_add(1, std::memory_order_relaxed) + 1;
  const std::uint64_t now_ns = clock_.mono_ns();
  if (std::uint64_t quiet_ns = quiet_until_ns_.load();
      now_ns >= quiet_ns &&
      quiet_until_ns_.compare_exchange_strong(quiet_ns, now_ns + kLogDroppedEveryNs)) {
    log_info("broker",
             "a waiting message is dropped, its topic was deleted from={} real_topic={} "
             "message_id={} dropped_since_start={}",
             quote_if_needed(message.topic),
             quote_if_needed(property_of(message, proto::prop::kRealTopic)),
             proto::offset_message_id(message.store_host, message.phys_offset),
             count);
  }
}

}  // namespace tenon::feature

#include "send_back.h"

#include "failed_message.h"

#include "tenon/feature/log.h"
#include "tenon/feature/put.h"
#include "tenon/proto/bodies.h"
#include "tenon/proto/fields.h"
#include "tenon/proto/properties.h"
#include "tenon/proto/topics.h"

#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <initializer_list>
#include <limits>
#include <optional>
#include <string>

namespace tenon::feature {
namespace {

using Code = proto::ResponseCode;

constexpr std::int32_t kVersionWithMax = 121;  // V3_4_9
constexpr std::int32_t kFirstRetryLevel = 3;

struct SendBack {
  std::int64_t offset = 0;
  std::string_view group{};
  std::int32_t delay_level = 0;
  std::optional<std::int32_t> max_reconsume_times{};
  bool unit_mode = false;
};

Result<SendBack> parse(const Request& request) {
  SendBack b;
  TENON_TRY(b.offset, need_long(request.command, "offset"));
  TENON_TRY(b.group, need_text(request.command, "group"));
  TENON_TRY(b.delay_level, need_int(request.command, "delayLevel"));
  b.max_reconsume_times = request.command.field_int("maxReconsumeTimes");
  b.unit_mode = request.command.field_bool("unitMode").value_or(false);
  return b;
}

/// The retry or dead-letter topic of a group.
struct Target {
  std::string name{};
  tenon_topic_info info{};
  bool durable = false;
};

Target ensure_target(const Broker& broker,
                     std::string name,
                     std::int32_t queue_count,
                     std::int32_t sys_flag) {
  const auto info = broker.durable_topic(name, queue_count, sys_flag);
  return {std::move(name), info.value_or(tenon_topic_info{}), info.has_value()};
}

/// Java's PutMessageStatus.
std::string_view put_status_name(tenon_status status) {
  switch (status) {
    case TENON_INVALID:
    case TENON_LIMIT:
      return "MESSAGE_ILLEGAL";
    case TENON_BUSY:
      return "OS_PAGECACHE_BUSY";
    case TENON_NOT_LEADER:
    case TENON_FULL:
    case TENON_NOT_READY:
    case TENON_CLOSED:
      return "SERVICE_NOT_AVAILABLE";
    case TENON_IO:
    case TENON_NOMEM:
      return "CREATE_MAPEDFILE_FAILED";
    default:
      return "UNKNOWN_ERROR";
  }
}

/// Refuses a group that cannot have the topic. The consumer keeps the message then and tries again.
std::optional<Reply> check_name(std::string_view prefix, std::string_view group) {
  if (record::can_store_topic(std::string(prefix).append(group))) {
    return std::nullopt;
  }
  return Reply{Code::kMessageIllegal,
               fmt::format("a group can have no {} topic if its name is longer than {} bytes "
                           "or holds a '/', and this one has {} bytes; use another name",
                           prefix,
                           proto::kTopicMaxBytes - prefix.size(),
                           group.size())};
}

std::int32_t next_queue(const Target& topic) {
  static std::atomic<std::uint32_t> turn{0};
  const auto queues = static_cast<std::uint32_t>(std::max(topic.info.queue_count, 1));
  return static_cast<std::int32_t>(turn.fetch_add(1, std::memory_order_relaxed) % queues);
}

/// The copy that is stored. The producer's properties are kept whole; what the broker adds to them
/// gives way where they leave no room, and without room for its target a retry is not delayed.
class RetryCopy {
 public:
  RetryCopy(Log& log, const proto::MessageView& original, const Target& target)
      : log_(log),
        original_(original),
        target_(target),
        queue_id_(target.name.starts_with(proto::kDlqPrefix) ? 0 : next_queue(target)) {}

  /// @param level  0 = not delayed
  tenon_append_result store(std::int32_t level) {
    tenon_append_result result = put(whole_properties(level), level);
    if (is_permanent_failure(result.status) && level > 0) {
      result = put(short_properties(level), level);
    }
    if (is_permanent_failure(result.status)) {
      result = put(short_properties(0), 0);
    }
    return result;
  }

 private:
  std::string origin_id() const {
    return proto::offset_message_id(original_.store_host, original_.phys_offset);
  }
  bool has(std::string_view name) const {
    return proto::find_property(original_.properties, name).has_value();
  }
  std::string without(std::initializer_list<std::string_view> names) const {
    std::string text;
    for (proto::PropertyIterator it(original_.properties); it.next();) {
      if (std::find(names.begin(), names.end(), it.name()) == names.end()) {
        proto::append_property(text, it.name(), it.value());
      }
    }
    return text;
  }
  void append_target(std::string& text) const {
    proto::append_property(text, proto::prop::kRealTopic, target_.name);
    proto::append_property(text, proto::prop::kRealQueueId, std::to_string(queue_id_));
  }

  /// As RocketMQ writes them.
  std::string whole_properties(std::int32_t level) const {
    using namespace proto::prop;
    std::string text =
        level > 0 ? without({kDelay, kWait, kRealTopic, kRealQueueId}) : without({kDelay, kWait});
    if (!has(kRetryTopic)) {
      proto::append_property(text, kRetryTopic, original_.topic);
    }
    if (!has(kOriginMessageId)) {
      proto::append_property(text, kOriginMessageId, origin_id());
    }
    proto::append_property(text, kDelay, std::to_string(level));
    proto::append_property(text, kWait, "false");
    if (level > 0) {
      append_target(text);
    }
    return text;
  }

  /// What a consumer needs most comes first.
  std::string short_properties(std::int32_t level) const {
    using namespace proto::prop;
    std::string text = without({kDelay, kWait, kRealTopic, kRealQueueId, kCluster});
    if (!has(kRetryTopic)) {
      append_if_room(text, kRetryTopic, original_.topic);
    }
    if (level > 0) {
      append_target(text);
    }
    if (!has(kOriginMessageId)) {
      append_if_room(text, kOriginMessageId, origin_id());
    }
    return text;
  }

  tenon_append_result put(const std::string& properties, std::int32_t level) const {
    proto::MessageRecord m = copy_of(original_);
    m.reconsume_times =
        std::min(m.reconsume_times, std::numeric_limits<std::int32_t>::max() - 1) + 1;
    m.properties = properties;
    m.topic = level > 0 ? proto::kScheduleTopic : std::string_view(target_.name);
    m.queue_id = level > 0 ? level - 1 : queue_id_;
    return put_message(log_, m, 0, origin_of_failed(original_));
  }

  Log& log_;
  const proto::MessageView& original_;
  const Target& target_;
  const std::int32_t queue_id_;
};

/// Checks 1 to 4 of broker §7.1. A reply means: answered.
std::optional<Reply> check(const Broker& broker,
                           const SendBack& back,
                           tenon_feature_group& group,
                           Target& topic) {
  constexpr std::int32_t kUnitSub = 2;
  group.size = sizeof group;
  if (broker.api().group(broker.api().ctx, plugin::str(back.group), &group) < 0) {
    return Reply{Code::kSubscriptionGroupNotExist,
                 fmt::format("subscription group not exist, {} \nSee "
                             "http://rocketmq.apache.org/docs/faq/ for further details.",
                             back.group)};
  }
  if ((broker.number("broker.permission") & proto::kPermWrite) == 0) {
    return Reply{Code::kNoPermission,
                 fmt::format("the broker[{}] sending message is forbidden",
                             broker.text("broker.broker_ip1"))};
  }
  if (group.retry_queue_count <= 0) {
    return Reply{};  // the documented way to switch retries off
  }
  if (check_name(proto::kRetryPrefix, back.group)) {
    return std::nullopt;  // its dead letters may have a name that fits
  }
  topic = ensure_target(broker,
                        std::string(proto::kRetryPrefix).append(back.group),
                        group.retry_queue_count,
                        back.unit_mode ? kUnitSub : 0);
  if (topic.durable && (topic.info.perm & proto::kPermWrite) == 0) {
    return Reply{Code::kNoPermission,
                 fmt::format("the topic[{}] sending message is forbidden", topic.name)};
  }
  return std::nullopt;
}

}  // namespace

Reply send_back(Broker& broker, const record::DelayLevels& levels, const Request& request) {
  auto parsed = parse(request);
  if (parsed.has_error()) {
    return system_error(parsed.error());
  }
  const SendBack& back = parsed.value();
  tenon_feature_group group{};
  Target topic;
  if (auto answered = check(broker, back, group, topic)) {
    return std::move(*answered);
  }
  const std::uint64_t tenure = broker.log().tenure();
  FailedMessage failed;
  if (const auto found = failed.find(broker.log(), request, back.offset); !found) {
    return {Code::kSystemError, found.error().detail};
  }
  proto::MessageView& original = failed.view;
  const std::string properties = without_earlier_failure(original);
  original.properties = properties;
  const std::int32_t max = request.command.version >= kVersionWithMax && back.max_reconsume_times
                               ? *back.max_reconsume_times
                               : group.retry_max_times;
  const std::string stat_key = fmt::format(
      "{}@{}",
      proto::find_property(original.properties, proto::prop::kRetryTopic).value_or(original.topic),
      back.group);
  std::int32_t level = 0;
  const bool dead = original.reconsume_times >= max || back.delay_level < 0;
  if (auto refused = check_name(dead ? proto::kDlqPrefix : proto::kRetryPrefix, back.group)) {
    return std::move(*refused);
  }
  if (dead) {
    topic = ensure_target(broker, std::string(proto::kDlqPrefix).append(back.group), 1, 0);
  } else if (back.delay_level == 0) {
    level = levels.clamp(kFirstRetryLevel +
                         std::clamp(original.reconsume_times, 0, levels.max_level()));
  } else {
    level = levels.clamp(back.delay_level);
  }
  if (!topic.durable) {
    return {Code::kSystemError,
            fmt::format("the topic {} cannot be written to the broker's disk", topic.name)};
  }
  const tenon_append_result result = RetryCopy(broker.log(), original, topic).store(level);
  if (result.status == kOriginEnded) {  // after an error the consumer would send the retry itself
    broker.dropped().note(original);
    return {};
  }
  if (result.status < 0) {
    return {Code::kSystemError, std::string(put_status_name(result.status))};
  }
  broker.count("SNDBCK_PUT_NUMS", stat_key, 1);
  return {.end = result.phys + result.bytes, .tenure = tenure};
}

}  // namespace tenon::feature

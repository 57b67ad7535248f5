#include "tenon/feature/put.h"

#include "tenon/base/log.h"
#include "tenon/proto/command.h"
#include "tenon/proto/properties.h"
#include "tenon/proto/topics.h"

namespace tenon::feature {

tenon_append_result put_message(Log& log,
                                const proto::MessageRecord& m,
                                std::uint32_t flags,
                                const Origin& origin) {
  const tenon_record r = to_record(m.topic, 0, m);
  tenon_append_result result{};
  log.append({&r, 1}, {&result, 1}, flags, {&origin, 1});
  return result;
}

proto::MessageRecord copy_of(const proto::MessageView& view) noexcept {
  proto::MessageRecord m;
  m.flag = view.flag;
  m.sys_flag = view.sys_flag;
  m.born_ms = view.born_ms;
  m.born_host = view.born_host;
  m.store_host = view.store_host;
  m.reconsume_times = view.reconsume_times;
  m.body = view.body;
  return m;
}

bool append_if_room(std::string& properties, std::string_view name, std::string_view value) {
  const std::size_t before = properties.size();
  proto::append_property(properties, name, value);
  if (properties.size() <= proto::kPropertiesMaxBytes) {
    return true;
  }
  properties.resize(before);
  return false;
}

std::string_view restore_real_topic(proto::MessageRecord& m) noexcept {
  m.topic = proto::find_property(m.properties, proto::prop::kRealTopic).value_or("");
  m.queue_id =
      proto::parse_int(proto::find_property(m.properties, proto::prop::kRealQueueId).value_or(""))
          .value_or(-1);
  if (m.topic.empty() || m.queue_id < 0) {
    return "REAL_TOPIC or REAL_QID is missing";
  }
  if (m.topic == proto::kHalfTopic || m.topic == proto::kScheduleTopic ||
      m.topic == proto::kTimerTopic) {
    return "its topic is one of the broker's own";
  }
  return record::can_store_topic(m.topic) ? ""
                                          : "its topic is longer than 127 bytes or no file name";
}

std::string without_earlier_failure(const proto::MessageView& message) {
  if (proto::holds_failed_messages(message.topic) ||
      !proto::find_property(message.properties, proto::prop::kRetryTopic)) {
    return std::string(message.properties);
  }
  return proto::without_property(
      proto::without_property(message.properties, proto::prop::kRetryTopic),
      proto::prop::kOriginMessageId);
}

std::string properties_for_timer(const proto::MessageView& message, std::int64_t due_ms) {
  using namespace proto::prop;
  const bool had_level = message.topic == proto::kScheduleTopic;
  std::string text;
  for (proto::PropertyIterator it(message.properties); it.next();) {
    if (it.name() != kTimerRollTimes &&
        !(had_level && (it.name() == kDelay || it.name().starts_with("TIMER_")))) {
      proto::append_property(text, it.name(), it.value());
    }
  }
  if (had_level) {
    proto::append_property(text, kTimerDeliverMs, std::to_string(due_ms));
    proto::append_property(text, kTimerOutMs, std::to_string(due_ms - 1));
  }
  return text;
}

bool has_waited_before(std::string_view properties) noexcept {
  return proto::find_property(properties, proto::prop::kRealTopic) &&
         proto::find_property(properties, proto::prop::kCluster);
}

void remove_timer_history(const tenon_verdict& verdict) noexcept {
  using namespace proto::prop;
  for (const auto name : {kTimerOutMs, kTimerEnqueueMs, kTimerDequeueMs, kTimerRollTimes}) {
    edit(verdict, name, {});
  }
}

tenon_status set_aside(Broker& broker,
                       const proto::MessageView& message,
                       std::int64_t mark,
                       std::string_view reason) {
  Log& log = broker.log();
  if (!log.writable()) {
    return TENON_NOT_LEADER;
  }
  if (!broker.durable_topic(proto::kUndeliverableTopic)) {
    return TENON_IO;
  }
  proto::MessageRecord m = copy_of(message);
  m.topic = proto::kUndeliverableTopic;
  m.prepared_offset = mark;
  m.properties = message.properties;
  const tenon_status status = put_message(log, m).status;
  if (status < 0 && !is_permanent_failure(status)) {
    return status;
  }
  log_error("broker",
            "a message cannot be delivered and {} from={} real_topic={} message_id={} "
            "reason=\"{}\"",
            status < 0 ? "is passed over; look it up by its id while the log has it"
                       : "is set aside; read it in the topic TENON_UNDELIVERABLE",
            message.topic,
            proto::find_property(message.properties, proto::prop::kRealTopic)
                .value_or("")
                .substr(0, 2 * proto::kTopicMaxBytes),
            proto::offset_message_id(message.store_host, message.phys_offset),
            reason);
  return TENON_OK;
}

}  // namespace tenon::feature

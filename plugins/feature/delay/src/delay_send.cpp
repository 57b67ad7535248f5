#include "delay_send.h"

#include "tenon/feature/put.h"
#include "tenon/proto/command.h"
#include "tenon/proto/properties.h"
#include "tenon/proto/topics.h"

#include <fmt/format.h>

namespace tenon::feature {
namespace {

/// Whether a delivered message is sent on with a delivery time, and its level is the one that it has
/// waited for. A producer's level takes any time away, so a time beside it is new, unless the message
/// was scheduled. Then the level is new, or that of a retry.
bool has_time_after_level(const tenon_record& send, std::int64_t now_ms) noexcept {
  using namespace proto::prop;
  const auto find = [&send](std::string_view name) {
    return proto::find_property(record::text_of(send.properties), name);
  };
  if (!has_waited_before(record::text_of(send.properties)) ||
      proto::holds_failed_messages(plugin::text(send.topic)) ||
      (find(kTimerOutMs) && !find(kRealTopic).value_or("").starts_with(proto::kRetryPrefix))) {
    return false;
  }
  return find(kTimerDelaySec) || find(kTimerDelayMs) ||
         proto::parse_long(find(kTimerDeliverMs).value_or("")).value_or(0) > now_ms;
}

}  // namespace

std::optional<std::int32_t> delay_level_of(std::string_view properties) noexcept {
  return proto::parse_int(proto::find_property(properties, proto::prop::kDelay).value_or("0"));
}

tenon_status divert_to_level(const Broker& broker,
                             const record::DelayLevels& levels,
                             const tenon_record& send,
                             tenon_verdict& verdict,
                             tenon_error* err) {
  using Code = proto::ResponseCode;
  namespace prop = proto::prop;
  const std::string_view properties = record::text_of(send.properties);
  const auto asked = delay_level_of(properties);
  if ((send.flags & TENON_RECORD_BATCH) != 0) {
    if (asked.value_or(0) <= 0) {
      return TENON_OK;
    }
    return reject(
        verdict,
        Code::kMessageIllegal,
        fmt::format("the message is illegal, maybe msg body or properties length not "
                    "matched. msg body length limit {}B, msg properties length limit 32KB.",
                    broker.number("send.message_max_bytes")),
        err);
  }
  if (!asked) {
    const std::string_view text = proto::find_property(properties, prop::kDelay).value_or("");
    return reject(verdict, Code::kSystemError, fmt::format("For input string: \"{}\"", text), err);
  }
  if (*asked <= 0 || !may_be_delayed(send.sys_flag)) {
    return TENON_OK;
  }
  if (has_time_after_level(send, broker.wall_ms())) {
    edit(verdict, prop::kDelay, {});
    return TENON_OK;
  }
  const std::int32_t level = levels.clamp(*asked);
  if (level < 1) {
    return reject(verdict,
                  Code::kMessageIllegal,
                  fmt::format("delay level {} is not served by this broker", *asked),
                  err);
  }
  // A delay level wins over a delivery time.
  for (const auto name : {prop::kTimerDelaySec, prop::kTimerDelayMs, prop::kTimerDeliverMs}) {
    edit(verdict, name, {});
  }
  remove_timer_history(verdict);
  verdict.topic = plugin::str(proto::kScheduleTopic);
  verdict.queue_id = static_cast<std::uint32_t>(level - 1);
  return TENON_OK;
}

}  // namespace tenon::feature

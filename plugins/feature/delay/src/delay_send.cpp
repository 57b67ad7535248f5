#include "delay_send.h"

#include "tenon/feature/put.h"
#include "tenon/proto/command.h"
#include "tenon/proto/properties.h"
#include "tenon/proto/topics.h"

#include <fmt/format.h>

namespace tenon::feature {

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
  verdict.topic = plugin::str(proto::kScheduleTopic);
  verdict.queue_id = static_cast<std::uint32_t>(level - 1);
  return TENON_OK;
}

}  // namespace tenon::feature

#include "requests/send_wishes.h"

#include "tables/light_topics.h"

#include "tenon/base/escape.h"
#include "tenon/base/text.h"
#include "tenon/proto/limits.h"
#include "tenon/proto/properties.h"
#include "tenon/proto/topics.h"
#include "tenon/record/lmq.h"

#include <fmt/format.h>

#include <algorithm>

namespace tenon::broker {
namespace {

/// The least that an offset takes in INNER_MULTI_QUEUE_OFFSET: a digit and a comma.
constexpr std::size_t kLmqOffsetBytes = 2;

template <class Test>
std::optional<std::string_view> first_lmq_failing(std::string_view list, const Test& test) {
  while (!list.empty()) {
    const std::string_view name = list.substr(0, list.find(','));
    if (!test(name)) {
      return name;
    }
    list.remove_prefix(std::min(name.size() + 1, list.size()));
  }
  return std::nullopt;
}

/// Only the broker names the LMQ of a lite topic, or adds offsets.
bool asks_for_lmqs(std::string_view list, std::string_view properties) {
  return first_lmq_failing(list, is_lite_lmq) &&
         !proto::find_property(properties, proto::prop::kInnerMultiQueueOffset);
}

/// A consumed message that is sent on keeps the properties of its transaction and of its LMQs, and
/// asks for nothing by them.
/// @return the property; empty if there is none
std::string_view wish_of_single(const Clock& clock, std::string_view properties) {
  namespace prop = proto::prop;
  static_assert(may_have_wish(prop::kDelay) && may_have_wish(prop::kTimerDelaySec) &&
                may_have_wish(prop::kTimerDelayMs) && may_have_wish(prop::kTimerDeliverMs) &&
                may_have_wish(prop::kTransactionPrepared) &&
                may_have_wish(prop::kInnerMultiDispatch));
  for (proto::PropertyIterator it(properties); it.next();) {
    const std::string_view name = it.name();
    bool asks = false;
    if (name == prop::kDelay || name == prop::kTimerDelaySec || name == prop::kTimerDelayMs) {
      asks = proto::parse_long(it.value()).value_or(1) > 0;
    } else if (name == prop::kTimerDeliverMs) {
      asks = proto::parse_long(it.value()).value_or(INT64_MAX) > clock.wall_ms();
    } else if (name == prop::kTransactionPrepared) {
      asks =
          ascii_lower(it.value()) == "true" && !proto::find_property(properties, prop::kRealTopic);
    } else if (name == prop::kInnerMultiDispatch) {
      asks = asks_for_lmqs(it.value(), properties);
    }
    if (asks) {
      return name;
    }
  }
  return {};
}

}  // namespace

std::optional<Refusal> reserve_lmqs(const Log& log,
                                    std::string_view topic,
                                    std::string_view properties) {
  const auto list = proto::find_property(properties, proto::prop::kInnerMultiDispatch).value_or("");
  const bool has_lmqs = log.info().lmq_max > 0;
  if (proto::holds_failed_messages(topic) || (!has_lmqs && !asks_for_lmqs(list, properties))) {
    return std::nullopt;
  }
  if (!has_lmqs) {
    return Refusal{proto::ResponseCode::kMessageIllegal,
                   "INNER_MULTI_DISPATCH needs multi_dispatch = true in [storage.options]"};
  }
  if (const auto name = first_lmq_failing(list, record::is_lmq_name)) {
    return Refusal{proto::ResponseCode::kMessageIllegal,
                   fmt::format("INNER_MULTI_DISPATCH names '{}', but the name of an LMQ is %LMQ% "
                               "and more, has no '/', and has at most {} bytes",
                               excerpt(*name),
                               record::kLmqNameMaxBytes)};
  }
  // A message that waits gets its offsets later, when nobody can be told that they do not fit.
  const auto count = static_cast<std::size_t>(std::ranges::count(list, ','));
  if (properties.size() + count * kLmqOffsetBytes > proto::kPropertiesMaxBytes && count > 0) {
    return Refusal{proto::ResponseCode::kMessageIllegal,
                   "the properties leave no room for the offsets of so many LMQs"};
  }
  const auto opens = [&log](std::string_view name) { return log.open_queue(name, 0) != 0; };
  if (const auto name = first_lmq_failing(list, opens)) {
    return Refusal{proto::ResponseCode::kLmqQuotaExceeded,
                   fmt::format("there is no room for the LMQ {}; delete some, or raise the storage "
                               "option light_queues_max = {}",
                               excerpt(*name),
                               log.info().lmq_max)};
  }
  return std::nullopt;
}

std::optional<Refusal> check_batch_wishes(const Clock& clock,
                                          std::string_view shared,
                                          std::span<const std::byte> body) {
  std::string_view wish = wish_of_single(clock, shared);
  proto::BatchReader reader(body);
  for (proto::BatchEntry entry; wish.empty() && reader.next(entry);) {
    wish = wish_of_single(clock, entry.properties);
  }
  if (wish.empty()) {
    return std::nullopt;
  }
  return Refusal{
      proto::ResponseCode::kMessageIllegal,
      fmt::format("a message with the property {} cannot be part of a batch; send it by itself",
                  wish)};
}

}  // namespace tenon::broker

#include "waiting.h"

#include "catalog.h"

#include "tenon/base/endian.h"
#include "tenon/base/log.h"
#include "tenon/base/text.h"
#include "tenon/feature/dispatch.h"
#include "tenon/feature/holds.h"
#include "tenon/feature/put.h"
#include "tenon/proto/properties.h"
#include "tenon/proto/topics.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <set>
#include <tuple>
#include <unordered_set>

namespace tenon::mirror {
namespace {

namespace prop = proto::prop;

constexpr std::string_view kDue = "DUE_MS";
/// What was due so long before the copy was last complete counts as delivered.
constexpr std::int64_t kLateMaxMs = 3'600'000;

std::string_view property_of(const proto::MessageView& m, std::string_view name) noexcept {
  return proto::find_property(m.properties, name).value_or("");
}

std::int64_t time_in(const proto::MessageView& m, std::string_view name) noexcept {
  return std::clamp<std::int64_t>(
      proto::parse_long(property_of(m, name)).value_or(0), 0, kOffsetMax);
}

std::string record_of(const proto::MessageView& message) {
  proto::MessageRecord m = feature::copy_of(message);
  m.topic = message.topic;
  m.queue_id = message.queue_id;
  m.queue_offset = message.queue_offset;
  m.store_ms = message.store_ms;
  m.properties = message.properties;
  std::string bytes(proto::encoded_message_bytes(m), '\0');
  proto::encode_message(m, std::as_writable_bytes(std::span(bytes)).data());
  return bytes;
}

/// A message of a delay level becomes a scheduled one, since its level would begin again.
std::string timer_properties(const proto::MessageView& message, std::int64_t due_ms) {
  const bool had_level = message.topic == proto::kScheduleTopic;
  std::string text;
  for (proto::PropertyIterator it(message.properties); it.next();) {
    if (it.name() != prop::kTimerRollTimes &&
        !(had_level && (it.name() == prop::kDelay || it.name().starts_with("TIMER_")))) {
      proto::append_property(text, it.name(), it.value());
    }
  }
  if (had_level) {
    proto::append_property(text, prop::kTimerDeliverMs, std::to_string(due_ms));
    proto::append_property(text, prop::kTimerOutMs, std::to_string(due_ms - 1));
  }
  return text;
}

/// The same for each record that a timer stores of one message.
std::uint64_t identity_of(const proto::MessageView& message) {
  return static_cast<std::uint64_t>(sum_of(message)) ^
         std::hash<std::string>()(fmt::format("{} {} {}",
                                              property_of(message, prop::kRealTopic),
                                              property_of(message, prop::kRealQueueId),
                                              property_of(message, prop::kTimerOutMs)));
}

}  // namespace

Result<> Waiting::learn_levels() {
  if (levels_of_ == source_.master()) {
    return ok();
  }
  TENON_TRY(const auto response, source_.ask({.code = proto::RequestCode::kGetBrokerConfig}));
  if (response.code != 0 && refusal_in(response).code == Errc::kBusy) {
    return refusal_in(response);
  }
  TENON_TRY(levels_, record::DelayLevels::parse(local_.broker().text("send.message_delay_level")));
  constexpr std::string_view kKey = "messageDelayLevel=";
  for (const std::string& line : split_list(response.body, "\n")) {
    if (line.starts_with(kKey)) {
      TENON_TRY(levels_, record::DelayLevels::parse(line.substr(kKey.size())));
    }
  }
  levels_of_ = source_.master();
  return ok();
}

tenon_status Waiting::keep(const proto::MessageView& message) {
  const std::int64_t due_ms =
      message.topic == proto::kScheduleTopic
          ? levels_.deliver_ms(std::clamp(message.queue_id, 0, record::kDelayLevelMax) + 1,
                               mark_of(message).source_ms)
          : time_in(message, prop::kTimerOutMs);
  feature::Broker& broker = local_.broker();
  if (!is_selected(state_, property_of(message, prop::kRealTopic)) ||
      due_ms < broker.trusted_ms() - kLateMaxMs) {
    return TENON_UNCHANGED;
  }
  const std::string body = record_of(message);
  std::string properties;
  proto::append_property(properties, kDue, std::to_string(due_ms));
  const proto::MessageRecord envelope{.topic = kWaitingTopic,
                                      .born_ms = broker.wall_ms(),
                                      .born_host = broker.store_host(),
                                      .store_host = broker.store_host(),
                                      .prepared_offset = kProgressBit | message.queue_offset,
                                      .body = as_bytes(body),
                                      .properties = properties};
  const tenon_append_result put = feature::put_message(broker.log(), envelope);
  kept_end_ = put.status >= 0 ? put.queue_offset + 1 : kept_end_;
  return put.status;
}

void Waiting::replay(const proto::MessageView& record) {
  const std::int64_t offset = record.prepared_offset & ~kProgressBit;
  if (record.topic == proto::kTimerTopic) {
    if (Topic* const topic = state_.find(property_of(record, prop::kRealTopic))) {
      topic->release_from = offset + 1;
    }
  } else if (const auto kept = proto::decode_message(record.body)) {
    Topic& topic = state_.waiting[std::string(kept.value().topic)];
    topic.collecting = true;
    Queue& queue = topic.queues[static_cast<std::uint32_t>(kept.value().queue_id)];
    queue.last = mark_of(kept.value());
    queue.next = offset + 1;
  }
}

bool Waiting::has_release() const noexcept {
  return std::ranges::any_of(state_.topics, [](const auto& entry) {
    return entry.second.release_from < entry.second.release_to;
  });
}

Result<> Waiting::for_each_kept(const Visit& visit) {
  constexpr std::int64_t kBreathRecords = 256;
  const feature::Log& log = local_.log();
  const tenon_queue queue = log.find_queue(kWaitingTopic, 0);
  const tenon_queue_bounds bounds = log.bounds(queue);
  if (state_.waiting_from < bounds.min_offset && log.lacks_records()) {
    return Error{Errc::kBusy, "this master lacks waiting messages that another member may have"};
  }
  for (std::int64_t offset = std::max(bounds.min_offset, state_.waiting_from);
       offset < bounds.max_offset;
       ++offset) {
    Result<> visited = ok();
    const Result<> read = read_record(log, queue, offset, [&](const proto::MessageView& envelope) {
      const auto kept = proto::decode_message(envelope.body);
      visited = kept ? visit(offset, kept.value(), time_in(envelope, kDue)) : kept.error();
    });
    if (!read && read.error().code != Errc::kNotFound) {
      return read.error();
    }
    TENON_TRY(visited);
    TENON_TRY(offset % kBreathRecords == 0 ? source_.breathe() : ok());
  }
  return ok();
}

Result<> Waiting::release() {
  if (!feature::wait_dispatched(local_.log())) {
    return Error{Errc::kBusy, "the local queues are behind the log"};
  }
  std::unordered_set<std::string> recalled;
  TENON_TRY(for_each_kept([&](std::int64_t, const proto::MessageView& m, std::int64_t) -> Result<> {
    if (const std::string_view key = property_of(m, prop::kTimerDelUniqKey); !key.empty()) {
      recalled.emplace(key);
    }
    return ok();
  }));
  std::unordered_set<std::uint64_t> seen;
  std::set<std::tuple<std::uint64_t, std::int32_t, std::int64_t>> places;  // of those without an id
  std::int64_t scheduled = 0;
  const auto visit =
      [&](std::int64_t offset, const proto::MessageView& m, std::int64_t due_ms) -> Result<> {
    const auto found = state_.topics.find(property_of(m, prop::kRealTopic));
    if (found == state_.topics.end() || offset >= found->second.release_to ||
        !property_of(m, prop::kTimerDelUniqKey).empty()) {
      return ok();
    }
    auto& [name, topic] = *found;
    const std::string id(property_of(m, prop::kUniqKey));
    const bool waits = due_ms >= topic.complete_ms - kLateMaxMs && !recalled.contains(id) &&
                       !recalled.contains(fmt::format("{}+{}", name, id));
    // Equal messages without an id are several, unless one of them was stored or read again.
    const bool is_another = id.empty() && time_in(m, prop::kTimerRollTimes) == 0 &&
                            places.emplace(identity_of(m), m.queue_id, m.queue_offset).second;
    const bool is_new = seen.insert(identity_of(m)).second || is_another;
    if (offset >= topic.release_from && waits && is_new) {
      TENON_TRY(const bool delivered, was_delivered(name, m));
      TENON_TRY(delivered ? ok() : schedule(m, due_ms, offset));
      scheduled += delivered ? 0 : 1;
    }
    topic.release_from = std::max(topic.release_from, offset + 1);
    return ok();
  };
  TENON_TRY(for_each_kept(visit));
  for (auto& [name, topic] : state_.topics) {
    topic.release_from = std::max(topic.release_from, topic.release_to);
  }
  state_.changed = true;
  log_info("mirror", "the source's waiting messages are scheduled here messages={}", scheduled);
  return ok();
}

/// False also where the key index cannot tell: the message then comes twice.
Result<bool> Waiting::was_delivered(std::string_view topic,
                                    const proto::MessageView& message) const {
  const tenon_host_feature& api = local_.broker().api();
  const std::string_view id = property_of(message, prop::kUniqKey);
  std::array<tenon_extent, feature::QueueSlice::kMax> hits{};
  const tenon_key_query query{
      sizeof query, hits.size(), plugin::str(topic), plugin::str(id), 0, kOffsetMax};
  tenon_key_result result{sizeof result, 0, 0, 0};
  if (id.empty() || api.log->query_keys == nullptr) {
    return false;
  }
  const tenon_status status =
      api.log->query_keys(api.log_self, &query, hits.data(), sizeof hits[0], &result, nullptr);
  if (status == TENON_BUSY || status == TENON_NOT_READY) {
    return Error{Errc::kBusy, "the key index is being rebuilt"};
  }
  feature::Records reader(local_.log());
  if (status < 0 || !reader.fetch(std::span(hits).first(result.count))) {
    return false;
  }
  for (std::size_t i = 0; i < result.count; ++i) {
    if (const auto hit = reader.record(i);
        hit && hit->topic == topic && sum_of(*hit) == sum_of(message)) {
      return true;
    }
  }
  return false;
}

Result<> Waiting::schedule(const proto::MessageView& message,
                           std::int64_t due_ms,
                           std::int64_t offset) {
  feature::Broker& broker = local_.broker();
  if (!broker.has_topic(proto::kTimerTopic) || !broker.flag("timer.timer_wheel")) {
    return Error{Errc::kUnsupported,
                 "waiting messages need tenon.feature.timer, with timer_wheel = true in [timer]"};
  }
  const std::string properties = timer_properties(message, due_ms);
  proto::MessageRecord m = local_copy(message, broker.store_host());
  m.topic = proto::kTimerTopic;
  m.sys_flag &= ~proto::sys_flag::kTransactionMask;
  m.prepared_offset = kProgressBit | offset;
  m.properties = properties;
  tenon_status status = feature::put_message(broker.log(), m).status;
  if (feature::is_permanent_failure(status)) {
    proto::MessageView aside = message;
    aside.store_host = broker.store_host();
    status = feature::set_aside(broker, aside, 0, feature::kRefusedByStore);
  }
  if (status < 0) {
    return Error{Errc::kBusy,
                 fmt::format("a waiting message cannot be stored: {}",
                             to_string(static_cast<Errc>(status)))};
  }
  return ok();
}

void hold_waiting(feature::Broker& broker, std::int64_t& from, const tenon_queue_sink& out) {
  const feature::Log& log = broker.log();
  const tenon_queue queue = log.find_queue(kWaitingTopic, 0);
  const tenon_queue_bounds bounds = log.bounds(queue);
  // While the source is away, what comes due there is not delivered.
  std::uint64_t end = 0;
  const Result<State> state = read_state(log, end);
  std::int64_t contact_ms = state && !state.value().is_active() ? kOffsetMax : 0;
  for (const auto& entry : state ? state.value().topics : Topics()) {
    contact_ms = std::max(contact_ms, entry.second.complete_ms);
  }
  const std::int64_t spent_ms = std::min(broker.trusted_ms(), contact_ms) - kLateMaxMs;
  for (from = std::clamp(from, bounds.min_offset, bounds.max_offset); from < bounds.max_offset;
       ++from) {
    bool needed = true;
    const auto look = [&](const proto::MessageView& m) { needed = time_in(m, kDue) >= spent_ms; };
    if (!read_record(log, queue, from, look) || needed) {
      break;
    }
  }
  feature::hold_from(log, kWaitingTopic, 0, from, out);
}

}  // namespace tenon::mirror

#include "waiting.h"

#include "catalog.h"

#include "tenon/base/endian.h"
#include "tenon/base/log.h"
#include "tenon/base/text.h"
#include "tenon/feature/dispatch.h"
#include "tenon/feature/holds.h"
#include "tenon/feature/put.h"
#include "tenon/feature/revive_log.h"
#include "tenon/proto/java_layout.h"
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
constexpr std::string_view kSourcePosition = "SOURCE_PHYS";
/// If the source reports no progress, a message counts as delivered once the copy is complete this
/// long past its due time.
constexpr std::int64_t kLateMaxMs = 3'600'000;
constexpr std::chrono::milliseconds kStateSafeWait{1000};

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

/// A message of a delay level becomes a scheduled one, since its delay would otherwise restart.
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

/// All records that a timer stores for one message have the same identity.
std::uint64_t identity_of(const proto::MessageView& message) {
  return static_cast<std::uint64_t>(sum_of(message)) ^
         std::hash<std::string>()(fmt::format("{} {} {}",
                                              property_of(message, prop::kRealTopic),
                                              property_of(message, prop::kRealQueueId),
                                              property_of(message, prop::kTimerOutMs)));
}

}  // namespace

Result<> Waiting::read_levels() {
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
  timers_in_rocksdb_ = proto::JavaLayout::of(response.body).timers_in_rocksdb;
  levels_of_ = source_.master();
  return ok();
}

Result<> Waiting::read_progress() {
  constexpr std::uint64_t kPauseNs = 300'000'000'000;  // The source logs each rejected request.
  if (reported_ || local_.broker().mono_ns() < ask_ns_) {
    return ok();
  }
  std::vector<proto::Command> requests{{.code = proto::RequestCode::kGetAllDelayOffset}};
  if (const Topic* const timer = state_.find(proto::kTimerTopic);
      (timer == nullptr || !timer->gone) && !timers_in_rocksdb_) {
    requests.push_back({.code = proto::RequestCode::kGetTimerCheckPoint});
  }
  TENON_TRY(const auto responses, source_.ask_all(std::move(requests)));
  reported_ = state_.delivered;
  reported_->timer_ms = timers_in_rocksdb_ ? 0 : reported_->timer_ms;
  reported_->read_levels(responses[0].code == 0 ? responses[0].body : "");
  reported_->read_timer(responses.size() > 1 && responses[1].code == 0 ? responses[1].body : "");
  const auto dispatch =
      std::min<std::chrono::nanoseconds>(source_.options().interval, std::chrono::seconds(1));
  reported_ns_ = local_.broker().mono_ns() + static_cast<std::uint64_t>(dispatch.count());
  ask_ns_ = reported_ == Delivered{} ? reported_ns_ + kPauseNs : 0;
  if (state_.waiting.empty() && state_.waiting_from >= end()) {
    state_.delivered = *reported_;  // Deliveries before the start are copied as plain messages.
  }
  return ok();
}

void Waiting::confirm_progress() {
  const auto lags = [this](const Topics::value_type& entry) {
    const bool waits = state_.waiting.contains(entry.first);
    return entry.second.is_ours() && caught_ns_of(entry.second, waits, true) < reported_ns_;
  };
  const auto is_awaited = [&](const auto& entry) {
    return lags(entry) && entry.second.why_blocked().empty();
  };
  if (!reported_ || std::ranges::any_of(state_.waiting, lags) ||
      std::ranges::any_of(state_.topics, is_awaited)) {
    return;
  }
  for (auto& entry : state_.topics) {
    auto& own = entry.second.delivered;
    own = lags(entry) ? std::optional(own.value_or(state_.delivered)) : std::nullopt;
  }
  state_.delivered = *std::exchange(reported_, std::nullopt);
}

Result<> Waiting::await_dispatch() {
  while (state_.waiting_from < end() && local_.broker().mono_ns() < reported_ns_) {
    TENON_TRY(source_.handle_events(std::chrono::milliseconds(20)));
  }
  return ok();
}

void Waiting::rewind(std::string_view topic, std::uint32_t queue_id, std::int64_t offset) {
  const auto lower = [&](Delivered& delivered) {
    std::int64_t& next = topic == proto::kTimerTopic
                             ? delivered.timer_offset
                             : delivered.levels[static_cast<std::int32_t>(queue_id) + 1];
    next = std::min(next, offset);
  };
  lower(state_.delivered);
  for (auto& [name, copy] : state_.topics) {
    copy.source_deleted_at = 0;  // The source may reuse log positions too.
    if (copy.delivered) {
      lower(*copy.delivered);
    }
  }
  forget_reports();
}

void Waiting::forget_reports() {
  reported_.reset();
  ask_ns_ = 0;
  for (auto& [name, topic] : state_.topics) {
    topic.knows_deletion = false;
  }
}

Result<> Waiting::read_deletions() {
  std::vector<proto::Command> requests;
  std::vector<Topic*> asked;
  for (auto& [name, topic] : state_.topics) {
    topic.knows_deletion = topic.knows_deletion && !topic.gone;
    if (!topic.knows_deletion && !topic.gone && topic.is_ours()) {
      requests.push_back({.code = proto::RequestCode::kGetTopicConfig});
      requests.back().set("topic", name).set("withLife", "true");
      asked.push_back(&topic);
    }
  }
  TENON_TRY(const auto responses, source_.ask_all(std::move(requests)));
  for (std::size_t i = 0; i < asked.size(); ++i) {
    const auto from =
        std::clamp<std::int64_t>(responses[i].field_long("lifeFrom").value_or(0), 0, kOffsetMax);
    state_.changed = std::exchange(asked[i]->source_deleted_at, from) != from || state_.changed;
    asked[i]->knows_deletion = true;
  }
  return ok();
}

/// A message is finished if its delivery is copied, or if the source will never deliver it.
bool Waiting::is_finished(const Kept& kept) const {
  const auto names = feature::origin_of_waiting(kept.message).topics;
  for (const std::string_view name : names) {
    if (const Topic* const topic = state_.find(name);
        topic != nullptr && kept.phys < topic->source_deleted_at) {
      return true;
    }
  }
  const Topic* const topic = state_.find(names[0]);
  const Delivered& delivered =
      topic != nullptr && topic->delivered ? *topic->delivered : state_.delivered;
  if (const auto covered = delivered.covers(kept.message, kept.due_ms)) {
    return *covered;
  }
  const bool has_copy = kept.offset >= 0 && topic != nullptr && topic->is_ours() && !topic->gone;
  return kept.due_ms <
         std::min(local_.broker().trusted_ms(), has_copy ? topic->complete_ms : kOffsetMax) -
             kLateMaxMs;
}

/// RocketMQ stores the retries of a check point only some seconds after its timer has delivered it.
bool Waiting::is_needed(const Kept& kept) const {
  constexpr std::int64_t kReviveMs = 60'000;
  const bool is_pop = property_of(kept.message, prop::kRealTopic).starts_with(kRevivePrefix);
  return !is_finished(
      {kept.message, kept.due_ms + (is_pop ? kReviveMs : 0), kept.phys, kept.offset});
}

bool Waiting::has_expired() const noexcept {
  const feature::Log& log = local_.log();
  return state_.waiting_from < log.bounds(log.find_queue(kWaitingTopic, 0)).min_offset;
}

Result<> Waiting::trim() {
  const feature::Log& log = local_.log();
  if (has_expired() && log.lacks_records()) {
    return ok();  // Another member may have the missing envelopes.
  }
  if (has_expired()) {
    state_.unprotected = "retention here has deleted some, which are read again";
    log_warn("mirror", "retention has deleted copies of waiting messages, which are read again");
    state_.waiting_from = log.bounds(log.find_queue(kWaitingTopic, 0)).min_offset;
    state_.waiting.clear();
    state_.changed = true;
  }
  if (state_.waiting.empty()) {
    return ok();
  }
  return for_each_kept([this](const Kept& kept) -> Result<bool> {
    if (kept.offset != state_.waiting_from || is_needed(kept)) {
      return false;
    }
    ++state_.waiting_from;
    state_.moved = true;
    return true;
  });
}

/// An envelope that a promotion has claimed keeps its offset, which tells that it is scheduled.
Result<> Waiting::carry(std::uint64_t below) {
  feature::Log& log = local_.log();
  const auto first = feature::waiting_position(log, kWaitingTopic, 0, state_.waiting_from);
  if (!first || *first >= below || has_expired()) {
    return ok();
  }
  std::int64_t end = state_.waiting_from;
  std::uint64_t bytes = 0;
  std::uint64_t freed_to = below;
  TENON_TRY(for_each_kept([&](const Kept& kept) -> Result<bool> {
    const auto phys = static_cast<std::uint64_t>(kept.envelope->phys_offset);
    const Topic* const topic = state_.find(property_of(kept.message, prop::kRealTopic));
    if (phys >= below || (topic != nullptr && kept.offset < topic->release_to)) {
      freed_to = std::min(phys, below);
      return false;
    }
    bytes += is_needed(kept) ? static_cast<std::uint64_t>(kept.envelope->total_bytes) : 0;
    end = kept.offset + 1;
    return true;
  }));
  if (end == state_.waiting_from || 2 * bytes > freed_to - *first) {
    return ok();
  }
  TENON_TRY(for_each_kept([&](const Kept& kept) -> Result<bool> {
    if (kept.offset < end && is_needed(kept)) {
      proto::MessageRecord copy = feature::copy_of(*kept.envelope);
      copy.topic = kWaitingTopic;
      copy.properties = kept.envelope->properties;
      copy.prepared_offset = 0;  // It moves no cursor in a replay.
      const tenon_append_result put = feature::put_message(log, copy);
      if (put.status < 0) {
        return Error{static_cast<Errc>(put.status), "a waiting message cannot be stored again"};
      }
      kept_end_ = put.queue_offset + 1;
    }
    return kept.offset + 1 < end;
  }));
  if (!feature::wait_dispatched(log)) {
    return Error{Errc::kBusy, "the waiting messages that were stored again are not readable yet"};
  }
  state_.waiting_from = end;
  state_.changed = true;
  return ok();
}

Result<std::map<std::string, std::int64_t>> Waiting::pops_in_flight() {
  std::map<std::string, std::int64_t> until;
  TENON_TRY(for_each_kept([&](const Kept& kept) -> Result<bool> {
    if (property_of(kept.message, prop::kRealTopic).starts_with(kRevivePrefix) &&
        !is_finished(kept)) {
      std::int64_t& ms = until[popping_group(kept.message)];
      ms = std::max(ms, kept.due_ms + (state_.delivered.timer_ms > 0 ? 0 : kLateMaxMs));
    }
    return true;
  }));
  return until;
}

Result<std::map<std::string, Offsets>> Waiting::oldest_pops() {
  std::map<std::string, Offsets> oldest;
  TENON_TRY(for_each_kept([&](const Kept& kept) -> Result<bool> {
    if (!property_of(kept.message, prop::kRealTopic).starts_with(kRevivePrefix)) {
      return true;
    }
    // Without the source's progress, is_needed() would go by the time since the source was lost.
    const auto pop = feature::parse_revive_record("ck", as_text(kept.message.body));
    if (pop && !pop.value().offsets.empty() &&
        (state_.delivered.timer_ms == 0 || is_needed(kept))) {
      const feature::ReviveQueue& queue = pop.value().queue;
      std::int64_t& offset =
          oldest[queue.group][queue.topic].try_emplace(queue.id, kOffsetMax).first->second;
      offset = std::min(offset, std::ranges::min(pop.value().offsets));
    }
    return true;
  }));
  return oldest;
}

Result<> Waiting::for_each_waiting(const std::function<void(const proto::MessageView&)>& visit) {
  return for_each_kept([&](const Kept& kept) -> Result<bool> {
    if (!is_finished(kept)) {
      visit(kept.message);
    }
    return true;
  });
}

tenon_status Waiting::keep(const proto::MessageView& message) {
  const std::int64_t due_ms =
      message.topic == proto::kScheduleTopic
          ? levels_.deliver_ms(std::clamp(message.queue_id, 0, record::kDelayLevelMax) + 1,
                               source_ms_of(message))
          : number_in(message, prop::kTimerOutMs);
  feature::Broker& broker = local_.broker();
  const std::string_view topic = property_of(message, prop::kRealTopic);
  const std::string pop_group = topic.starts_with(kRevivePrefix) ? popping_group(message) : "";
  const bool is_wanted =
      pop_group.empty() ? is_selected(state_, topic) : state_.group_patterns.match(pop_group);
  if (!is_wanted || !is_needed({message, due_ms})) {
    return TENON_UNCHANGED;
  }
  const std::string body = record_of(message);
  std::string properties;
  proto::append_property(properties, kDue, std::to_string(due_ms));
  proto::append_property(properties, kSourcePosition, std::to_string(message.phys_offset));
  // Access control reads these properties to hide the envelopes of a denied topic.
  for (const std::string_view name : {prop::kRealTopic, prop::kRetryTopic}) {
    if (const std::string_view value = property_of(message, name); !value.empty()) {
      feature::append_if_room(properties, name, value);
    }
  }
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
    Topic& topic = state_.waiting_topic(kept.value().topic);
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

Result<> Waiting::for_each_kept(const std::function<Result<bool>(const Kept&)>& visit) {
  constexpr std::int64_t kRecordsPerEventPass = 256;
  const feature::Log& log = local_.log();
  const tenon_queue queue = log.find_queue(kWaitingTopic, 0);
  const tenon_queue_bounds bounds = log.bounds(queue);
  if (state_.waiting_from < bounds.min_offset && log.lacks_records()) {
    return Error{Errc::kBusy, "this master lacks waiting messages that another member may have"};
  }
  for (std::int64_t offset = std::max(bounds.min_offset, state_.waiting_from);
       offset < bounds.max_offset;
       ++offset) {
    Result<bool> visited = true;
    const Result<> read = read_record(log, queue, offset, [&](const proto::MessageView& envelope) {
      const auto kept = proto::decode_message(envelope.body);
      const auto phys = proto::parse_long(property_of(envelope, kSourcePosition));
      visited = kept ? visit({kept.value(),
                              number_in(envelope, kDue),
                              phys.value_or(kOffsetMax),
                              offset,
                              &envelope})
                     : kept.error();
    });
    if (!read && read.error().code != Errc::kNotFound) {
      return read.error();
    }
    TENON_TRY(visited);
    if (!visited.value()) {
      break;
    }
    TENON_TRY(offset % kRecordsPerEventPass == 0 ? source_.handle_events() : ok());
  }
  return ok();
}

Result<> Waiting::release() {
  TENON_TRY(recalls_.read_local(local_.broker()));  // This call also waits for the dispatcher.
  Recalls recalled = recalls_;
  TENON_TRY(for_each_kept([&](const Kept& kept) -> Result<bool> {
    recalled.add(kept.message);
    return true;
  }));
  std::unordered_set<std::uint64_t> seen;
  // This set holds the identity, queue and offset of each message without an id.
  std::set<std::tuple<std::uint64_t, std::int32_t, std::int64_t>> places;
  std::int64_t scheduled = 0;
  const auto visit = [&](const Kept& kept) -> Result<bool> {
    const proto::MessageView& m = kept.message;
    const auto found = state_.topics.find(property_of(m, prop::kRealTopic));
    if (found == state_.topics.end() || kept.offset >= found->second.release_to ||
        !property_of(m, prop::kTimerDelUniqKey).empty() || is_finished(kept) ||
        (m.topic == proto::kTimerTopic && recalled.has(m)) ||
        std::cmp_greater(local_.log().deleted_at(found->first), found->second.since)) {
      return true;
    }
    auto& [name, topic] = *found;
    const std::string_view id = property_of(m, prop::kUniqKey);
    // Equal messages without an id count separately, unless one was stored or read again.
    const bool is_another = id.empty() && number_in(m, prop::kTimerRollTimes) == 0 &&
                            places.emplace(identity_of(m), m.queue_id, m.queue_offset).second;
    const bool is_new = seen.insert(identity_of(m)).second || is_another;
    if (kept.offset >= topic.release_from && is_new) {
      TENON_TRY(const bool delivered, was_delivered(name, m));
      TENON_TRY(delivered ? ok() : schedule(m, kept.due_ms, kept.offset));
      scheduled += delivered ? 0 : 1;
    }
    topic.release_from = std::max(topic.release_from, kept.offset + 1);
    return true;
  };
  TENON_TRY(for_each_kept(visit));
  for (auto& [name, topic] : state_.topics) {
    topic.release_from = std::max(topic.release_from, topic.release_to);
  }
  state_.changed = true;
  log_info("mirror", "the source's waiting messages are scheduled here messages={}", scheduled);
  return ok();
}

/// The source's progress is some seconds old, so later deliveries are looked up here.
/// The result is also false if the key index fails, and the message then comes twice.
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

void hold_log(feature::Broker& broker, const tenon_queue_sink& out) {
  const feature::Log& log = broker.log();
  const std::int64_t newest = log.bounds(log.find_queue(kStateTopic, 0)).max_offset - 1;
  std::uint64_t end = 0;
  const Result<State> state = read_state(log, end);
  // A power cut could still take the newest state, and the envelopes that were carried in front of it.
  const bool is_safe = newest < 0 || log.wait_safe(end, kStateSafeWait);
  feature::hold_state(broker, kStateTopic, is_safe ? newest : 0, out);
  if (!state || state.value().is_active()) {
    feature::hold_from(
        log, kWaitingTopic, 0, state && is_safe ? state.value().waiting_from : 0, out);
  }
}

}  // namespace tenon::mirror

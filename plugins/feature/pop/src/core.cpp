#include "core.h"

#include "journal_log.h"

#include "tenon/base/check.h"
#include "tenon/base/escape.h"
#include "tenon/base/log.h"
#include "tenon/feature/put.h"
#include "tenon/plugin/views.hpp"
#include "tenon/proto/properties.h"
#include "tenon/proto/remark_kind.h"
#include "tenon/proto/topics.h"
#include "tenon/record/queue_start.h"

#include <fmt/format.h>

#include <algorithm>

namespace tenon::pop {
namespace {

constexpr std::int64_t kLogEveryMs = 10'000;

std::uint32_t queue_of(const Place& place) noexcept {
  return static_cast<std::uint32_t>(place.source.queue_id);
}

}  // namespace

Outcome read_failure(const Place& place, const ReadResult& read) {
  const bool slow = read.status == TENON_BUSY;
  const std::string reason = slow ? std::string(proto::kStillLoadingText) : read.reason;
  Outcome outcome =
      Outcome::refusal(slow ? proto::ResponseCode::kSystemBusy : proto::ResponseCode::kSystemError,
                       fmt::format("queue {} of the topic {} cannot be read at offset {}{}{}",
                                   place.source.queue_id,
                                   place.stored_topic(),
                                   read.next,
                                   reason.empty() ? "" : ": ",
                                   reason));
  outcome.loading = slow;
  return outcome;
}

Core::Core(Common& of_all, std::size_t shard_index, Totals& t, std::unique_ptr<Ledger> replayed)
    : common(of_all),
      shard(shard_index),
      totals(t),
      ledger(std::move(replayed)) {}

tenon_queue_bounds Core::bounds(Window& window) const {
  if (window.queue == 0) {
    window.queue = broker.log().find_queue(window.stored_topic(), queue_of(window.place()));
  }
  return broker.log().group_bounds(window.queue);
}

std::int64_t Core::committed(const Place& place) const {
  return broker.api().offset(broker.api().ctx,
                             plugin::str(place.group),
                             plugin::str(place.stored_topic()),
                             queue_of(place));
}

std::int64_t Core::start_of(const Place& place, bool from_oldest) const {
  const feature::Log& log = broker.log();
  const tenon_queue handle = log.find_queue(place.stored_topic(), queue_of(place));
  const tenon_queue_bounds queue = log.group_bounds(handle);
  if (const std::int64_t offset = committed(place); offset >= 0) {
    return std::clamp(offset, queue.min_offset, queue.max_offset);
  }
  const tenon_queue_bounds here = log.bounds(handle);
  if (from_oldest || place.source.kind != Kind::kTopic ||
      record::log_has_first_message(log, here) || broker.flag("doubt.tables")) {
    return queue.min_offset;
  }
  const auto topic = catalog.topic(place.topic);
  const auto group = catalog.known_group(place.group);
  std::int64_t at_creation = queue.max_offset;
  if ((topic != nullptr && topic->compacted) ||
      (group != nullptr && group->created_ms > 0 &&
       log.offset_by_time(handle, group->created_ms, TENON_BOUNDARY_LOWER, &at_creation) < 0)) {
    return queue.min_offset;
  }
  // RocketMQ's rule takes in the last message: a notification may have announced it.
  return std::max(here.min_offset, std::min(at_creation, queue.max_offset - 1));
}

Window* Core::open(Place place, std::int64_t next) {
  if (ledger->windows_in_all() >= options.windows_max && ledger->find(place) == nullptr) {
    return nullptr;
  }
  Window& window = ledger->open(std::move(place), next);
  window.used_ms = now_ms;
  commit(window);
  return &window;
}

Window* Core::resume(const Place& place, bool from_oldest) {
  const std::int64_t start = start_of(place, from_oldest);
  const std::int64_t left_at = place.source.kind == Kind::kLite ? -1 : committed(place);
  Window* const window = open(place, left_at >= 0 ? std::min(left_at, start) : start);
  if (window != nullptr) {
    expire(*window, start);
  }
  return window;
}

void Core::note_overwrite(Window& window, std::int64_t stored) const {
  if (stored < 0 || window.committed < 0 || stored == window.committed) {
    return;
  }
  // A group that has changed from POP to pulls does not pop between two commits of its members.
  const std::int64_t before = std::exchange(window.overwritten_ms, now_ms);
  if (before != 0 && window.used_ms > before && now_ms - before < options.lease_ms) {
    common.mixed.note(window.place().group, window.stored_topic(), now_ms + options.lease_ms);
  }
}

void Core::commit(Window& window) const {
  if (window.committed != window.oldest()) {
    TENON_CHECK(window.oldest() <= window.next(), "a commit passes undelivered messages");
    note_overwrite(window, committed(window.place()));
    window.committed = window.oldest();
    broker.api().commit(broker.api().ctx,
                        plugin::str(window.place().group),
                        plugin::str(window.stored_topic()),
                        queue_of(window.place()),
                        window.committed);
  }
}

void Core::commit(const Place& place, std::int64_t offset) const {
  broker.api().commit(broker.api().ctx,
                      plugin::str(place.group),
                      plugin::str(place.stored_topic()),
                      queue_of(place),
                      offset);
}

void Core::wake(const Place& place) {
  if (place.source.kind == Kind::kLite) {
    woken_lites.push_back(place);
  } else {
    woken.emplace_back(place.topic, place.group);
  }
}

QueueRead Core::read_of(const Window& window, std::int64_t offset) noexcept {
  return {window.queue, window.place().source.queue_id, lmq_name_of(window.stored_topic()), offset};
}

tenon_status Core::move_to_dead_letters(Window& window, const Stored& record) {
  namespace prop = proto::prop;
  const Delivery* const delivery = window.find(record.offset);
  TENON_CHECK(delivery != nullptr, "settled offset {} becomes a dead letter", record.offset);
  const proto::MessageView& original = record.message;
  const Place& place = window.place();
  std::string properties;
  const std::string own = feature::without_earlier_failure(original);
  for (proto::PropertyIterator it(own); it.next();) {
    if (it.name() != prop::kDelay && !it.name().starts_with("INNER_MULTI_")) {
      proto::append_property(properties, it.name(), it.value());
    }
  }
  const auto add_if_absent = [&properties](std::string_view name, std::string_view value) {
    if (!proto::find_property(properties, name)) {
      feature::append_if_room(properties, name, value);
    }
  };
  add_if_absent(prop::kRetryTopic, place.topic);
  if (place.source.kind == Kind::kTopic && !lmq_name_of(place.topic).empty()) {
    feature::append_if_room(properties, prop::kRealTopic, original.topic);  // for access control
  }
  add_if_absent("TENON_POP", "true");  // whoever resends it must choose the retry topic of POP
  add_if_absent(prop::kOriginMessageId,
                proto::offset_message_id(original.store_host, original.phys_offset));
  const std::string topic = std::string(proto::kDlqPrefix).append(place.group);
  proto::MessageRecord copy = feature::copy_of(original);
  copy.topic = topic;
  copy.properties = properties;
  copy.reconsume_times = static_cast<std::int32_t>(
      std::min<std::int64_t>(earlier_attempts(window, original) + delivery->attempts, INT32_MAX));
  tenon_status status = TENON_INVALID;
  if (record::can_store_topic(topic)) {
    if (catalog.topic(topic) == nullptr && !broker.durable_topic(topic)) {
      return TENON_IO;
    }
    // The position lets a full disk take the letters that free its head. No deletion ends the journal.
    const feature::Origin origin{static_cast<std::uint64_t>(original.phys_offset), {kJournalTopic}};
    status = feature::put_message(broker.log(), copy, 0, origin).status;
  }
  if (feature::is_permanent_failure(status)) {
    status = feature::set_aside(
        broker, original, 0, "it is a dead letter, but too large or its group's name is too long");
  }
  if (status >= 0) {
    ledger->settle(window, record.offset);
  }
  return status;
}

/// No committed offset stands before them, so the broker cannot count them by itself.
void Core::expire_unwanted(Window& window, std::int64_t min_offset) const {
  const auto& unwanted = window.unwanted();
  std::uint64_t count = 0;
  for (; !unwanted.empty() && unwanted.begin()->first < min_offset; ++count) {
    ledger->settle(window, unwanted.begin()->first);
  }
  if (count > 0) {
    totals.expired += count;
    broker.api().count_deleted(broker.api().ctx,
                               plugin::str(window.place().group),
                               plugin::str(window.stored_topic()),
                               count);
  }
}

bool Core::expire(Window& window, std::int64_t min_offset, std::string_view cause) {
  expire_unwanted(window, min_offset);
  if (window.oldest() >= min_offset) {
    return false;
  }
  std::size_t unsettled = 0;
  for (; !window.unsettled().empty() && window.oldest() < min_offset; ++unsettled) {
    ledger->settle(window, window.oldest());
  }
  const std::int64_t unread = std::max<std::int64_t>(min_offset - window.next(), 0);
  ledger->advance(window, min_offset);
  totals.expired += unsettled + static_cast<std::uint64_t>(unread);
  if (may_log(expired_quiet_ms_)) {
    log_warn("broker",
             "{} messages that a POP group had not acknowledged group={} "
             "topic={} queue={} delivered={} not_delivered={}",
             cause,
             quote_text(window.place().group),
             quote_if_needed(window.stored_topic()),
             window.place().source.queue_id,
             unsettled,
             unread);
  }
  return true;
}

bool Core::may_log(std::int64_t& quiet_until_ms) const noexcept {
  if (now_ms < quiet_until_ms) {
    return false;
  }
  quiet_until_ms = now_ms + kLogEveryMs;
  return true;
}

std::int64_t earlier_attempts(const Window& window, const proto::MessageView& message) noexcept {
  const Kind kind = window.place().source.kind;
  return kind == Kind::kRetry || kind == Kind::kRetryV2 ? std::max(message.reconsume_times, 0) : 0;
}

}  // namespace tenon::pop

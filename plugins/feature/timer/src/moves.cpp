#include "moves.h"

#include "move_target.h"

#include "tenon/base/endian.h"
#include "tenon/base/escape.h"
#include "tenon/base/log.h"
#include "tenon/feature/dispatch.h"
#include "tenon/feature/holds.h"
#include "tenon/feature/put.h"
#include "tenon/feature/waiting_page.h"
#include "tenon/feature/withdrawal.h"
#include "tenon/proto/moving.h"
#include "tenon/proto/properties.h"

#include <fmt/format.h>

#include <algorithm>

namespace tenon::feature {
namespace {

/// Entries of the wheel that one withdrawal looks at.
constexpr std::size_t kOfferedMax = 4096;
constexpr std::int64_t kOutboxPageMessages = 1024;
constexpr std::size_t kOutboxPageBytes = std::size_t{1} << 20;  ///< or one message

Reply timer_busy() {
  return {proto::ResponseCode::kSystemBusy, "the timer is still reading its queue; try again"};
}

Reply move_failed(std::string remark) {
  return {proto::ResponseCode::kSystemError, std::move(remark)};
}

/// The messages for one target, from the outbox's offset `next` on.
struct OutboxPage {
  std::int64_t next = 0;
  std::string target{};
  std::string records{};

  /// @return false if the envelope belongs to the next page
  bool add(Broker& broker, const proto::MessageView& envelope) {
    const auto message = enclosed_message(envelope);
    if (!message) {
      return true;
    }
    if (has_ended(broker.log(), origin_of_waiting(*message))) {
      broker.dropped().note(*message);
      return true;
    }
    const std::string_view to = proto::find_property(envelope.properties, kMoveTarget).value_or("");
    if (!records.empty() &&
        (to != target || records.size() + envelope.body.size() > kOutboxPageBytes)) {
      return false;
    }
    target = to;
    records += as_text(envelope.body);
    return true;
  }

  /// @return false if the first record cannot be read now
  bool fill(Broker& broker, tenon_queue queue, std::int64_t end) {
    const std::int64_t first = next;
    QueueSlice slice;
    Records reader(broker.log());
    while (next < end && read_entries(broker.log(), queue, next, slice)) {
      next = slice.first;
      for (const tenon_index_entry& entry : std::span(slice.entries).first(slice.n)) {
        const tenon_extent extent{entry.phys, entry.bytes, 0};
        const auto envelope =
            next < end && reader.fetch({&extent, 1}) ? reader.record(0) : std::nullopt;
        if (!envelope || !add(broker, *envelope)) {
          return next > first;
        }
        ++next;
      }
    }
    return next > first;
  }
};

}  // namespace

void Moves::lead() {
  const std::scoped_lock lock(mutex_);
  index_ = MoveIndex(broker_);
  attended_until_ns_ = 0;
  rejected_at_ = -1;
}

Reply Moves::withdraw(const Request& request) {
  auto cursor = WaitingPage(broker_, request).cursor();
  if (!cursor || cursor->size() > 2) {
    return WaitingPage::bad_cursor();
  }
  cursor->resize(2);
  TimerWheel::Place from{cursor->front(), cursor->back()};
  Withdrawal withdrawal(broker_, request);
  if (auto rejected = withdrawal.begin()) {
    return *std::move(rejected);
  }
  attended_until_ns_ = broker_.mono_ns() + resume_after_ns_;
  // Each recall is in the index before this, or finds its message gone.
  const std::scoped_lock lock(mutex_);
  if (!wait_dispatched(broker_.log()) || !index_.read_timer()) {
    return timer_busy();
  }
  using Verdict = TimerService::Verdict;
  const auto more = service_.end_early(from, kOfferedMax, [&](const TimerQueue::Item& item) {
    if (withdrawal.is_over()) {
      return Verdict::kStop;
    }
    const proto::MessageView* const m = item.message;
    const auto times = m != nullptr ? read_timer_record(m->properties, m->store_ms) : std::nullopt;
    if (!times || !times->recalled.empty() || index_.is_recalled(*m, times->due_ms) ||
        proto::find_property(m->properties, proto::prop::kRealTopic) == proto::kOutboxTopic) {
      return Verdict::kStays;
    }
    if (!withdrawal.take(*m, times->due_ms, ends_entry(item.offset))) {
      return withdrawal.is_over() ? Verdict::kStop : Verdict::kStays;
    }
    index_.note_departure(*m, broker_.log().log_bounds().frame_end, withdrawal.target());
    return Verdict::kEnded;
  });
  if (!more) {
    return timer_busy();
  }
  return withdrawal.finish(*more ? fmt::format("[{},{}]", from.first, from.second) : "");
}

Reply Moves::read_outbox(const Request& request) {
  const Log& log = broker_.log();
  const auto from = request.command.field_long("from");
  // At the start, envelopes may still be on their way through the timer.
  if (!from && !(wait_dispatched(log) && service_.await_step() && wait_dispatched(log))) {
    return timer_busy();
  }
  const tenon_queue queue = log.find_queue(proto::kOutboxTopic, 0);
  const std::int64_t end = log.bounds(queue).max_offset;
  if (const auto done = request.command.field_long("done"); done && *done <= end) {
    confirm(*done);
  }
  OutboxPage page{.next = std::max(from.value_or(0), first_pending())};
  if (page.next >= end) {
    return {};
  }
  attended_until_ns_ = broker_.mono_ns() + resume_after_ns_;
  // A withdrawal that is lost after its target has the message would have both deliver it.
  if (auto unsafe = secure_log(log)) {
    return *std::move(unsafe);
  }
  if (!page.fill(broker_, queue, std::min(end, page.next + kOutboxPageMessages))) {
    return move_failed(fmt::format("the outbox cannot be read at offset {}", page.next));
  }
  return {.fields = {{"target", page.target}, {"next", std::to_string(page.next)}},
          .body = std::move(page.records)};
}

void Moves::confirm(std::int64_t end) const {
  if (const tenon_host_feature& api = broker_.api(); end > first_pending()) {
    api.commit(api.ctx, plugin::str(proto::kOutboxGroup), plugin::str(proto::kOutboxTopic), 0, end);
  }
}

bool Moves::resume() {
  const Log& log = broker_.log();
  const tenon_queue queue = log.find_queue(proto::kOutboxTopic, 0);
  const std::int64_t first = first_pending();
  const std::int64_t end = std::min(log.bounds(queue).max_offset, first + kOutboxPageMessages);
  OutboxPage page{.next = first};
  if (first >= end || first == rejected_at_ || is_attended() || secure_log(log) ||
      !page.fill(broker_, queue, end)) {
    return false;
  }
  const Result<> sent =
      page.records.empty() ? ok() : send_to_target(broker_, page.target, page.records);
  if (!sent) {
    // The target has stored the rest of a rejected page, and would store it again after its retention.
    rejected_at_ = sent.error().code == Errc::kConflict ? first : -1;
    log_warn("broker",
             "an interrupted move cannot go on target={} reason={}",
             quote_if_needed(page.target),
             quote_text(sent.error().detail));
    return false;
  }
  confirm(page.next);
  return true;
}

Reply Moves::accept(const Request& request) {
  if (!broker_.flag("timer.timer_wheel")) {
    return move_failed("moved messages wait in the timer; set timer_wheel = true in [timer]");
  }
  if ((broker_.number("broker.permission") & proto::kPermWrite) == 0) {
    return move_failed("this broker is read-only");
  }
  if (broker_.flag("retention.stops_producers")) {
    return move_failed("its disk is full");
  }
  std::int64_t accepted = 0;
  std::string rejected;
  {
    const std::scoped_lock lock(mutex_);
    if (!index_.read_timer()) {
      return timer_busy();
    }
    for (auto rest = request.command.body; !rest.empty();) {
      const auto message = proto::decode_message(rest);
      if (message.has_error()) {
        return {proto::ResponseCode::kInvalidParameter, message.error().detail};
      }
      rest = rest.subspan(static_cast<std::size_t>(message.value().total_bytes));
      if (std::string why = store_arrival(message.value()); why.empty()) {
        ++accepted;
      } else {
        rejected = std::move(why);
      }
    }
  }
  // Also for those that it had: an earlier request may not have waited for them.
  if (auto unsafe = secure_log(broker_.log())) {
    return *std::move(unsafe);
  }
  Reply reply{.fields = {{"accepted", std::to_string(accepted)}}};
  if (!rejected.empty()) {
    reply.fields.emplace_back("rejected", std::move(rejected));
  }
  return reply;
}

std::string Moves::store_arrival(const proto::MessageView& message) {
  proto::MessageRecord m = copy_of(message);
  m.properties = message.properties;
  const auto times = read_timer_record(message.properties, message.store_ms);
  if (!times || !times->recalled.empty() || !restore_real_topic(m).empty() ||
      proto::is_system_topic(m.topic) || !proto::find_property(m.properties, proto::kMovedFrom)) {
    return "a record is not of an outbox";
  }
  if (index_.has_arrived(message)) {
    return {};
  }
  Log& log = broker_.log();
  const Origin origin{log.log_bounds().frame_end, {m.topic}};
  tenon_topic_info topic{sizeof topic, 1, proto::kPermRead | proto::kPermWrite, 0};
  const tenon_host_feature& api = broker_.api();
  const bool retry = m.topic.starts_with(proto::kRetryPrefix);
  if (api.topic(api.ctx,
                plugin::str(m.topic),
                retry ? TENON_TOPIC_CREATE_DURABLY : TENON_TOPIC_FIND,
                &topic) < 0 ||
      topic.queue_count <= 0) {
    return fmt::format("it has no topic {}", excerpt(m.topic));
  }
  std::string properties(message.properties);
  if (m.queue_id >= topic.queue_count) {
    properties = proto::without_property(properties, proto::prop::kRealQueueId);
    proto::append_property(
        properties, proto::prop::kRealQueueId, std::to_string(m.queue_id % topic.queue_count));
  }
  m.topic = proto::kTimerTopic;
  m.queue_id = 0;
  m.store_host = broker_.store_host();
  m.properties = properties;
  const tenon_append_result put = put_message(log, m, 0, origin);
  if (put.status < 0) {
    return is_permanent_failure(put.status)
               ? "a message is too large for its store"
               : fmt::format("its store takes nothing now (status {})", put.status);
  }
  index_.note_arrival(message, put.phys);
  return {};
}

Reply Moves::recall_here(const RecallHandle& handle, const std::function<Reply()>& store) {
  const std::string key = recall_key(handle.topic, handle.uniq_key);
  const bool ours = handle.broker_name == broker_.text("broker.name");
  const std::scoped_lock lock(mutex_);
  if (!index_.read_outbox()) {
    return timer_busy();
  }
  if (ours && !index_.last_move(key, handle.timestamp_ms - 1)) {
    return store();
  }
  if (!index_.read_timer()) {
    return timer_busy();
  }
  const auto target = index_.last_move(key, handle.timestamp_ms - 1);
  if (target && target->empty()) {
    return store();
  }
  return {proto::ResponseCode::kIllegalOperation,
          target ? fmt::format("recall failed, the message has moved to {}", *target)
                 : "recall failed, broker service not available"};
}

std::int64_t Moves::first_pending() const {
  const Log& log = broker_.log();
  const tenon_queue_bounds bounds = log.group_bounds(log.find_queue(proto::kOutboxTopic, 0));
  const tenon_host_feature& api = broker_.api();
  const std::int64_t done =
      api.offset(api.ctx, plugin::str(proto::kOutboxGroup), plugin::str(proto::kOutboxTopic), 0);
  // One beyond the end is of another log. The targets pass over what they have.
  return done > bounds.max_offset ? bounds.min_offset : std::max(done, bounds.min_offset);
}

std::int64_t Moves::pending() const {
  const Log& log = broker_.log();
  const std::int64_t first = first_pending();
  return std::max<std::int64_t>(
      log.bounds(log.find_queue(proto::kOutboxTopic, 0)).max_offset - first, 0);
}

bool Moves::is_attended() const noexcept {
  return broker_.mono_ns() < attended_until_ns_.load();
}

void Moves::holds(const tenon_queue_sink& out) const {
  hold_from(broker_.log(), proto::kOutboxTopic, 0, first_pending(), out);
}

}  // namespace tenon::feature

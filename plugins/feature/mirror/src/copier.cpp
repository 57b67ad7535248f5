#include "copier.h"

#include "tenon/base/check.h"
#include "tenon/base/escape.h"
#include "tenon/base/log.h"
#include "tenon/feature/log_scan.h"
#include "tenon/feature/put.h"
#include "tenon/proto/java_layout.h"
#include "tenon/proto/mirror.h"
#include "tenon/proto/properties.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

namespace tenon::mirror {
namespace {

constexpr std::int32_t kReadMessages = 1024;
constexpr std::size_t kReadBytes = std::size_t{256} << 10;  // Brokers limit a response to this.
constexpr std::size_t kInFlightBytes = std::size_t{8} << 20;
constexpr std::uint64_t kMillisecondNs = 1'000'000;
constexpr std::uint64_t kQuickPollNs = 100 * kMillisecondNs;
/// A source that has just failed over may show a short queue for a moment.
constexpr int kShorterIntervals = 3;

std::size_t expected_bytes(const Queue& queue) {
  const auto behind = std::clamp<std::int64_t>(queue.source_end - queue.next, 1, kReadMessages);
  const std::size_t bytes = (static_cast<std::size_t>(behind) + 1) * queue.bytes_each;
  return std::min(bytes, std::max(kReadBytes, queue.bytes_each));
}

Error unstorable(tenon_status status, std::int64_t offset) {
  const bool never = feature::is_permanent_failure(status) || status == TENON_UNSUPPORTED;
  const std::string_view why =
      status == TENON_UNSUPPORTED ? "the storage or a wrapper cannot append at a given offset"
      : never                ? "it is too large for a log file, or of a kind that the store lacks"
      : status == TENON_FULL ? "the disk is full"
                             : to_string(static_cast<Errc>(status));
  return {never ? Errc::kLimit : Errc::kFull,
          fmt::format("the message at offset {} cannot be stored here: {}", offset, why)};
}

/// The result is false for a message that has only come due, or that the timer has stored again.
bool was_sent(const proto::MessageView& m, bool waits) {
  const auto has = [&m](std::string_view name) { return proto::find_property(m.properties, name); };
  if (waits) {
    return has(proto::prop::kTimerRollTimes).value_or("0") == "0" && !has(proto::kTimerRollLabel);
  }
  return !feature::has_come_due(m) || (m.sys_flag & proto::sys_flag::kTransactionMask) != 0;
}

}  // namespace

void stop_topic(
    State& state, const std::string& name, Topic& topic, Event event, std::string reason) {
  topic.on(event, std::move(reason));
  log_error("mirror",
            "a topic is not copied topic={} state={} reason={}",
            quote_if_needed(name),
            topic.stop(),
            quote_text(topic.reason));
  state.changed = true;
}

std::optional<Copier::Place> Copier::find(const Ticket& ticket) {
  Topic* const topic = state_.find(ticket.name);
  if (topic == nullptr || topic->serial != ticket.serial) {
    return std::nullopt;
  }
  return Place{ticket.name,
               ticket.id,
               *topic,
               topic->queues[ticket.id],
               state_.waiting.contains(ticket.name)};
}

void Copier::tick() {
  for (Topics* topics : {&state_.topics, &state_.waiting}) {
    for (auto& [name, topic] : *topics) {
      for (std::uint32_t id = 0; id < topic.readable; ++id) {
        request_next({name, id, topic, topic.queues[id], topics == &state_.waiting});
      }
    }
  }
  issue_reads();
}

void Copier::recheck(Topic& topic) {
  for (auto& [id, queue] : topic.queues) {
    queue.wants_read = true;
  }
}

void Copier::retry(Topic& topic) {
  recheck(topic);
  for (auto& [id, queue] : topic.queues) {
    if (queue.problem && queue.problem->code == Errc::kDenied) {
      queue.problem->code = Errc::kBusy;
      queue.due_ns = 0;
    }
  }
}

Result<> Copier::open(const std::string& name, Topic& topic, std::uint32_t id) {
  Queue& queue = topic.queues[id];
  if (queue.opened) {
    return ok();
  }
  queue.local_end = local_.end_of(name, id);
  queue.next = std::max(queue.next, queue.local_end);
  TENON_TRY(const Mark last, local_.last_of(name, id, topic.since));
  if (last.offset > queue.last.offset) {
    queue.last = last;
  }
  queue.opened = true;
  return ok();
}

void Copier::request_next(const Place& at) {
  Queue& queue = at.queue;
  if (queue.reading || (queue.polling && !queue.wants_read) || !is_copied(at.topic) ||
      at.id >= at.topic.readable) {
    return;
  }
  const std::uint64_t now_ns = local_.broker().mono_ns();
  if (queue.due_ns > now_ns) {
    return;
  }
  if (const auto opened = at.topic.is_promoted() ? ok() : open(at.name, at.topic, at.id); !opened) {
    fail(at, opened.error());
    return;
  }
  const Ticket ticket{at.name, at.id, at.topic.serial, now_ns};
  if (queue.wants_read) {
    queue.reading = true;
    reads_.push_back(ticket);
    return;
  }
  queue.polling = true;
  const std::int64_t commit = at.waits ? -1 : queue.next;
  source_.send(pull_request(at.name, at.id, queue.next, 1, commit, source_.options().timeout / 2),
               [this, ticket](Source::Response response) {
                 if (const auto place = find(ticket)) {
                   polled(*place, ticket, std::move(response));
                   request_next(*place);
                   issue_reads();
                 }
               });
}

void Copier::polled(const Place& at, const Ticket& ticket, Source::Response response) {
  Queue& queue = at.queue;
  queue.polling = false;
  if (!response) {
    fail(at, response.error());
    return;
  }
  const std::int32_t code = response.value().code;
  const std::int64_t end = response.value().field_long("maxOffset").value_or(-1);
  const std::uint64_t now_ns = local_.broker().mono_ns();
  if (end > queue.next && end <= kOffsetMax) {
    queue.source_end = end;
  } else if (code != proto::ResponseCode::kSuccess && now_ns - ticket.sent_ns < kQuickPollNs) {
    queue.due_ns = now_ns + kQuickPollNs;  // The source does not suspend polls.
  }
  if (end != queue.next ||
      (code != proto::ResponseCode::kPullNotFound && code != proto::ResponseCode::kSuccess)) {
    queue.wants_read = true;
  } else if (!queue.wants_read && !queue.reading) {
    queue.polled_ns = ticket.sent_ns;
    queue.complete_ms = local_.broker().wall_ms();
  }
}

void Copier::issue_reads() {
  while (!reads_.empty() && bytes_in_flight_ < kInFlightBytes) {
    Ticket ticket = std::move(reads_.front());
    reads_.pop_front();
    const auto at = find(ticket);
    if (!at) {
      continue;
    }
    Queue& queue = at->queue;
    queue.wants_read = false;
    ticket.sent_ns = local_.broker().mono_ns();
    const bool overlaps = queue.last.offset >= 0 && !queue.fetches;
    const bool rewinds = queue.rewind.has_value();
    const std::int64_t commit = at->waits || queue.source_end <= queue.next ? -1 : queue.next;
    const std::int64_t from = overlaps ? queue.last.offset : queue.next;
    proto::Command request = rewinds ? pull_request(at->name, at->id, queue.rewind->mark.offset, 1)
                                     : pull_request(at->name, at->id, from, kReadMessages, commit);
    const std::size_t bytes = expected_bytes(queue);
    bytes_in_flight_ += bytes;
    source_.send(std::move(request), [=, this](Source::Response response) {
      bytes_in_flight_ -= bytes;
      if (const auto place = find(ticket)) {
        place->queue.reading = false;
        const Result<> done = !is_copied(place->topic) ? Error{Errc::kCancelled, {}}
                              : rewinds                ? rewound(*place, std::move(response))
                                        : read(*place, ticket, overlaps, std::move(response));
        if (!done) {
          fail(*place, done.error());
        }
        request_next(*place);
      }
      issue_reads();
    });
  }
}

Result<> Copier::read(const Place& at,
                      const Ticket& ticket,
                      bool overlaps,
                      Source::Response response) {
  Queue& queue = at.queue;
  const auto held = std::exchange(queue.held, nullptr);
  queue.fetches = false;
  TENON_TRY(auto command, std::move(response));
  TENON_TRY(Pulled pulled, Pulled::from(std::move(command)));
  if (pulled.max_offset < queue.next) {
    return shorter(at, pulled);
  }
  queue.shorter_since_ns = 0;
  queue.source_begin = pulled.min_offset;
  queue.source_end = pulled.max_offset;
  if (!pulled.messages.empty()) {
    queue.bytes_each = pulled.bytes / pulled.messages.size();
  }
  if (!overlaps && queue.last.offset >= 0) {
    queue.held = std::make_shared<const Pulled>(std::move(pulled));
    queue.wants_read = true;
    return ok();
  }
  if (overlaps) {
    TENON_TRY(compare(at, pulled));
  }
  const std::int64_t before = queue.next;
  const bool has_more = !pulled.messages.empty() && pulled.messages.back().queue_offset >= before;
  if (held != nullptr) {
    TENON_TRY(take(at, *held));
  }
  if (!overlaps || has_more) {
    TENON_TRY(take(at, pulled));
  }
  const bool behind = queue.next < queue.source_end;
  if (behind && queue.next == before && (!overlaps || held != nullptr)) {
    return Error{Errc::kBusy, fmt::format("the source delivers nothing at offset {}", before)};
  }
  queue.problem.reset();
  queue.begun = queue.begun || !overlaps || !behind;
  queue.fetches = behind && !has_more;
  queue.wants_read = queue.wants_read || behind;
  note_progress(queue, pulled.max_offset, ticket.sent_ns);
  if (at.topic.compacted && !at.topic.was_complete && caught_ns_of(at.topic, false) > 0) {
    at.topic.was_complete = state_.changed = true;
  }
  return ok();
}

Result<> Copier::compare(const Place& at, const Pulled& pulled) {
  Mark& last = at.queue.last;
  if (const proto::MessageView* const theirs = pulled.find(last.offset)) {
    if (!last.describes(*theirs)) {
      return differ(at,
                    pulled,
                    fmt::format("the source's queue {} differs at offset {}", at.id, last.offset));
    }
    last = mark_of(*theirs);
  } else if (std::max(pulled.min_offset, pulled.next_offset) > last.offset) {
    // The message has expired at the source, but its mark still reveals a re-created topic. Retries
    // and waiting messages drop the mark: each round reads them, and RocketMQ logs every such pull.
    last.offset = at.waits || !at.topic.group.empty() ? -1 : last.offset;
  } else {
    return Error{Errc::kBusy, fmt::format("the source delivers nothing at offset {}", last.offset)};
  }
  return ok();
}

Result<> Copier::shorter(const Place& at, const Pulled& pulled) {
  Queue& queue = at.queue;
  const std::uint64_t now_ns = local_.broker().mono_ns();
  // A killed master returns as a replica, and shows its newest messages only after an election.
  if (queue.shorter_since_ns == 0 || !source_.has_master()) {
    queue.shorter_since_ns = now_ns;
  }
  std::string reason = fmt::format("queue {} ends at offset {} at the source, and {} was reached",
                                   at.id,
                                   pulled.max_offset,
                                   queue.next);
  if (std::chrono::nanoseconds(now_ns - queue.shorter_since_ns) <
      kShorterIntervals * source_.options().interval) {
    return Error{Errc::kStale, std::move(reason)};
  }
  return differ(at, pulled, std::move(reason));
}

Result<> Copier::differ(const Place& at, const Pulled& pulled, std::string reason) {
  if (at.topic.is_promoted()) {
    log_warn("mirror",
             "collecting goes back, so messages may come twice topic={} reason={}",
             quote_if_needed(at.name),
             quote_text(reason));
    begin_rewind(at, pulled);
  } else {
    stop_topic(state_, at.name, at.topic, Event::kDiffer, reason);
  }
  return Error{Errc::kConflict, std::move(reason)};
}

void Copier::fail(const Place& at, const Error& error) {
  const auto pause = std::min(std::chrono::milliseconds(1000), source_.options().interval);
  Queue& queue = at.queue;
  queue.wants_read = true;
  queue.target = -1;
  queue.shorter_since_ns = error.code == Errc::kStale ? queue.shorter_since_ns : 0;
  queue.due_ns =
      local_.broker().mono_ns() + static_cast<std::uint64_t>(pause.count()) * kMillisecondNs;
  if (error.code == Errc::kCancelled) {
    return;
  }
  if (error.code == Errc::kLimit && (!queue.problem || queue.problem->code != error.code)) {
    log_error("mirror",
              "a queue is stopped queue={}/{} reason={}",
              quote_if_needed(at.name),
              at.id,
              quote_text(error.detail));
  }
  queue.problem = error;
  failed_ = failed_ || (error.code != Errc::kLimit && error.code != Errc::kDenied);
}

void Copier::note_progress(Queue& queue, std::int64_t source_end, std::uint64_t sent_ns) const {
  if (queue.target >= 0 && queue.next >= queue.target) {
    queue.caught_ns = queue.target_ns;
    queue.target = -1;
  }
  if (queue.next >= source_end) {
    queue.caught_ns = sent_ns;
  } else if (queue.target < 0) {
    queue.target = source_end;
    queue.target_ns = sent_ns;
  }
  const feature::Broker& clock = local_.broker();
  const std::int64_t now_ms = clock.wall_ms();
  const auto age_ms =
      static_cast<std::int64_t>((clock.mono_ns() - queue.caught_ns) / kMillisecondNs);
  queue.complete_ms = std::max({std::min(queue.complete_ms, now_ms),
                                queue.caught_ns == 0 ? 0 : now_ms - age_ms,
                                std::min(queue.last.source_ms, now_ms)});
}

Result<> Copier::take(const Place& at, const Pulled& pulled) {
  Queue& queue = at.queue;
  if (pulled.messages.empty()) {
    skip_to(at, std::min(std::max(pulled.min_offset, pulled.next_offset), pulled.max_offset));
  }
  const auto has_waited = [&queue](const proto::MessageView& m) {
    return m.queue_offset >= queue.next && number_in(m, proto::prop::kTimerOutMs) > 0;
  };
  if (!at.waits && at.topic.is_promoted() && std::ranges::any_of(pulled.messages, has_waited)) {
    TENON_TRY(waiting_.recalls().read_local(local_.broker()));
  }
  for (Messages rest = pulled.messages; !rest.empty();) {
    const std::int64_t first = rest.front().queue_offset;
    std::size_t count = 1;
    skip_to(at, first);
    if (first < queue.next) {
      // The message is copied already.
    } else if (at.topic.is_promoted()) {
      TENON_TRY(collect(at, rest.front()));
    } else {
      while (count < rest.size() && std::cmp_equal(rest[count].queue_offset - first, count)) {
        ++count;
      }
      TENON_TRY(follow(at, rest.first(count)));
    }
    rest = rest.subspan(count);
  }
  return ok();
}

void Copier::skip_to(const Place& at, std::int64_t offset) {
  Queue& queue = at.queue;
  if (offset <= queue.next) {
    return;
  }
  const bool begins = queue.next == 0 && !queue.begun && !at.topic.begun;
  if (!begins && !at.topic.compacted && !at.waits) {
    log_warn(
        "mirror",
        "the source has deleted messages before they were copied queue={}/{} from={} missed={}",
        quote_if_needed(at.name),
        at.id,
        queue.next,
        offset - queue.next);
    at.topic.missed = std::min(at.topic.missed + (offset - queue.next), kOffsetMax);
    at.topic.missed_ns = local_.broker().mono_ns();
    state_.changed = true;
  }
  if (at.topic.compacted && at.topic.was_complete && queue.next > 0) {
    at.topic.unsure = std::min(at.topic.unsure + (offset - queue.next), kOffsetMax);
    state_.changed = true;
  }
  state_.moved = true;
  queue.next = offset;
}

/// Only the run's first message may follow a gap, so no message is stored after one that failed.
Result<> Copier::follow(const Place& at, Messages run) {
  Queue& queue = at.queue;
  TENON_CHECK(at.topic.phase == Phase::kFollowing && run.front().queue_offset == queue.next,
              "{} gets a copy out of turn",
              at.name);
  if (local_.is_full()) {
    return unstorable(TENON_FULL, queue.next);
  }
  const proto::HostAddr here = local_.broker().store_host();
  std::vector<tenon_record> records;
  std::vector<std::uint64_t> offsets;
  records.reserve(run.size());
  offsets.reserve(run.size());
  for (const proto::MessageView& message : run) {
    proto::MessageRecord m = local_copy(message, here);
    m.queue_id = static_cast<std::int32_t>(at.id);
    m.prepared_offset = proto::kSourceTimeBit | source_ms_of(message);
    tenon_record& record = records.emplace_back(record::to_record(at.name, 0, m));
    record.flags |= TENON_RECORD_AT_OFFSET;
    record.inner_phys = &offsets.emplace_back(static_cast<std::uint64_t>(message.queue_offset));
  }
  const std::int64_t gap = queue.next - queue.local_end;
  records.front().flags |= gap > 0 ? std::uint32_t{TENON_RECORD_AFTER_GAP} : 0;
  std::vector<tenon_append_result> results(run.size());
  const feature::Origin origin{static_cast<std::uint64_t>(at.topic.since), {at.name}};
  local_.log().append(records, results, TENON_APPEND_COUNT, {&origin, 1});

  const auto failed = std::ranges::find_if(results, [](const auto& r) { return r.status < 0; });
  if (const auto stored = static_cast<std::size_t>(failed - results.begin()); stored > 0) {
    queue.last = mark_of(run[stored - 1]);
    queue.next = queue.local_end = queue.last.offset + 1;
    arrival_ns_ = local_.broker().mono_ns();
  }
  if (failed == results.end()) {
    return ok();
  }
  if (failed->status == TENON_CONFLICT) {
    std::string why =
        fmt::format("a local message has taken offset {} of queue {}", queue.next, at.id);
    stop_topic(state_, at.name, at.topic, Event::kDiffer, why);
    return Error{Errc::kConflict, std::move(why)};
  }
  if (failed->status != TENON_LIMIT || queue.next <= queue.local_end) {
    return unstorable(failed->status, queue.next);
  }
  const tenon_status status = at.topic.compacted ? narrow_gap(at, records.front()) : failed->status;
  if (status == TENON_LIMIT) {
    const std::string why = fmt::format("queue {} cannot have a gap of {} offsets", at.id, gap);
    stop_topic(state_, at.name, at.topic, Event::kStop, why);
  }
  return status < 0 ? unstorable(status, queue.next) : follow(at, run);
}

/// If a gap is too wide for the storage, the message after it is also stored inside the gap. That
/// changes no key's last value, and compaction removes the extra copy.
tenon_status Copier::narrow_gap(const Place& at, tenon_record record) {
  constexpr std::int64_t kStepsMax = 1024;  // The index grows with the gap.
  Queue& queue = at.queue;
  const std::int64_t gap = queue.next - queue.local_end;
  const feature::Origin origin{static_cast<std::uint64_t>(at.topic.since), {at.name}};
  tenon_append_result put{};
  put.status = TENON_LIMIT;
  for (std::int64_t steps = 2; put.status == TENON_LIMIT && steps <= std::min(kStepsMax, gap);
       steps *= 2) {
    auto offset = static_cast<std::uint64_t>(queue.local_end + gap / steps);
    record.inner_phys = &offset;
    local_.log().append({&record, 1}, {&put, 1}, 0, {&origin, 1});
    queue.local_end = put.status < 0 ? queue.local_end : static_cast<std::int64_t>(offset) + 1;
  }
  return put.status;
}

/// Messages are appended singly, since without fixed offsets one could overtake another that failed.
Result<> Copier::collect(const Place& at, const proto::MessageView& message) {
  tenon_status status = TENON_UNCHANGED;
  if (local_.is_full()) {
    status = TENON_FULL;
  } else if (at.waits) {
    status = waiting_.keep(message);
  } else if (!at.topic.group.empty() || !waiting_.recalls().has(message)) {
    proto::MessageRecord m = local_copy(message, local_.broker().store_host());
    m.topic = at.name;
    m.queue_id = static_cast<std::int32_t>(at.id);
    m.prepared_offset = kProgressBit | message.queue_offset;
    std::string properties = proto::without_property(message.properties, kSourceTime);
    feature::append_if_room(properties, kSourceTime, std::to_string(source_ms_of(message)));
    m.properties = properties;
    const feature::Origin origin{static_cast<std::uint64_t>(at.topic.since), {at.name}};
    status = feature::put_message(local_.log(), m, TENON_APPEND_COUNT, origin).status;
  }
  if (status < 0) {
    return unstorable(status, message.queue_offset);
  }
  if (status != TENON_UNCHANGED && was_sent(message, at.waits)) {
    arrival_ns_ = local_.broker().mono_ns();
  }
  at.queue.last = mark_of(message);
  at.queue.next = message.queue_offset + 1;
  state_.moved = true;
  return ok();
}

}  // namespace tenon::mirror

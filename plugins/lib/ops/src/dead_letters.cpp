#include "tenon/ops/dead_letters.h"

#include "tenon/ops/send.h"
#include "tenon/ops/status.h"
#include "tenon/proto/message.h"
#include "tenon/proto/properties.h"
#include "tenon/proto/seek.h"
#include "tenon/proto/topics.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <map>
#include <memory>
#include <span>
#include <thread>
#include <utility>

namespace tenon::ops {
namespace {

using Mark = DeadLetterQueue::Mark;

constexpr std::string_view kResendGroup = "tenon_cli_dlq";
/// Of a dead letter that tenon.feature.pop has written.
constexpr std::string_view kPoppedProperty = "TENON_POP";

/// Keeps an entry of the journal far below the size limit of a message.
constexpr std::size_t kMarksPerEntry = 4096;

/// The offsets of one queue that a change concerns.
struct Chosen {
  QueueRange range{};
  std::vector<Mark> runs{};
  std::int64_t passable = 0;  ///< no letter in front of it stays pending
};

/// Spaces the resends of one change.
class Pace {
 public:
  explicit Pace(std::int64_t per_second)
      : interval_(per_second > 0 ? 1'000'000'000 / per_second : 0) {}

  /// @return false, and notes it in the outcome, if the change must end instead
  bool wait(const Cluster& cluster, Outcome& outcome) {
    using Clock = std::chrono::steady_clock;
    constexpr std::chrono::milliseconds kLookAgain{50};
    while (outcome.messages > 0) {
      if (!cluster.keep_going()) {
        outcome.more = true;
        return false;
      }
      if (Clock::now() >= due_) {
        break;
      }
      std::this_thread::sleep_until(std::min(due_, Clock::now() + kLookAgain));
    }
    // Time that a slow broker has cost is not made up for by a burst.
    due_ =
        outcome.messages == 0 ? Clock::now() + interval_ : std::max(due_ + interval_, Clock::now());
    return true;
  }

 private:
  std::chrono::nanoseconds interval_;
  std::chrono::steady_clock::time_point due_{};
};

proto::KvTable passed_fields(const std::string& group, const QueueRange& range) {
  return {{"consumerGroup", std::string(kResendGroup)},
          {"topic", dead_letter_topic(group)},
          {"queueId", std::to_string(range.queue)}};
}

/// Calls use(entry) for those with the tag, the oldest first. An account that may not read the
/// journal sees none.
template <class Use>
Result<> read_journal(Cluster& cluster, const std::string& tag, Use use) {
  const std::string topic(kJournalTopic);
  Cluster probe = cluster;  // a refusal leaves no broker missing
  const auto ranges = find_queues(probe, topic);
  for (const auto& [broker, failure] : probe.missing()) {
    if (failure.code != Errc::kDenied && !cluster.missing().contains(broker)) {
      return failure;
    }
  }
  if (ranges.has_error()) {
    return ranges.error().code == Errc::kDenied ? Result<>(ok()) : ranges.error();
  }
  for (Reader reader(cluster, topic, ranges.value(), {.filter = tag});;) {
    const auto entry = reader.next();
    if (entry.has_error() || !entry.value()) {
      return entry.has_value() || entry.error().code == Errc::kDenied ? Result<>(ok())
                                                                      : entry.error();
    }
    TENON_TRY(use(*entry.value()));
  }
}

/// {"queue":0,"state":"resent","offsets":[[3,5]]}: from 3 to before 5.
Result<> write_entry(const Cluster& cluster,
                     const LetterChange& change,
                     const QueueRange& range,
                     std::span<const Mark> marks) {
  Outgoing entry{.topic = std::string(kJournalTopic), .queue = 0, .born_ms = change.now_ms};
  proto::append_property(entry.properties, proto::prop::kTags, change.group);
  proto::JsonWriter out(entry.body);
  out.begin_object().member("queue", range.queue).member("state", to_string(change.to));
  out.key("offsets").begin_array();
  for (const Mark& mark : marks) {
    out.begin_array().value(mark.begin).value(mark.end).end_array();
  }
  out.end_array().end_object();
  const Request config{proto::RequestCode::kGetTopicConfig, {{"topic", entry.topic}}};
  // An account that may not create it is left with what the broker creates for a send.
  entry.create_topic = cluster.call(range.broker, config).has_error() &&
                       cluster
                           .call(range.broker,
                                 {proto::RequestCode::kUpdateAndCreateTopic,
                                  {{"topic", entry.topic},
                                   {"defaultTopic", "TBW102"},
                                   {"readQueueNums", "1"},
                                   {"writeQueueNums", "1"},
                                   {"perm", "6"},
                                   {"topicFilterType", "SINGLE_TAG"},
                                   {"order", "false"}}})
                           .has_error();
  TENON_TRY(const Receipt receipt, send_to(cluster, range.broker, entry));
  await_readable(cluster, entry.topic, receipt);
  return ok();
}

Result<> write_journal(const Cluster& cluster,
                       const LetterChange& change,
                       const QueueRange& range,
                       const std::vector<Mark>& marks) {
  for (std::size_t at = 0; at < marks.size(); at += kMarksPerEntry) {
    const std::size_t count = std::min(kMarksPerEntry, marks.size() - at);
    TENON_TRY(write_entry(cluster, change, range, std::span(marks).subspan(at, count)));
  }
  return ok();
}

void append_offset(std::vector<Mark>& runs, std::int64_t offset) {
  if (runs.empty() || runs.back().end != offset) {
    runs.push_back({offset, offset});
  }
  ++runs.back().end;
}

/// Without what steered an earlier delivery, and would delay, divert or multiply this one.
std::string properties_for_resend(std::string_view properties) {
  using namespace proto::prop;
  constexpr std::array kSpent{kDelay,
                              kWait,
                              kRealTopic,
                              kRealQueueId,
                              kTransactionPrepared,
                              kReconsumeTime,
                              kMaxReconsumeTimes,
                              kConsumeStartTime,
                              kMinOffset,
                              kMaxOffset,
                              kCluster,
                              kInnerMultiDispatch,
                              kInnerMultiQueueOffset,
                              kPoppedProperty,
                              std::string_view("POP_CK")};
  std::string kept;
  for (proto::PropertyIterator it(properties); it.next();) {
    if (std::ranges::count(kSpent, it.name()) == 0 && !it.name().starts_with("TIMER_")) {
      proto::append_property(kept, it.name(), it.value());
    }
  }
  return kept;
}

/// POP reads only %RETRY%group+topic, and other consumers only %RETRY%group. What the group does now
/// counts, and while it does nothing, how the letter has died.
Result<std::string> retry_topic_for(const Cluster& cluster,
                                    const std::string& group,
                                    const Message& letter) {
  const std::string plain = std::string(proto::kRetryPrefix) + group;
  const std::string topic(letter.property(proto::prop::kRetryTopic));
  if (topic.empty()) {
    return plain;
  }
  Cluster one = cluster;
  TENON_TRY(one.narrow(letter.broker));
  TENON_TRY(auto queues, group_progress(one, group));
  std::erase_if(queues, [&topic](const QueueProgress& q) { return q.topic != topic; });
  const bool pulled = std::ranges::any_of(queues, [](const auto& q) { return !q.holder.empty(); });
  const bool popped =
      std::ranges::any_of(queues, &QueueProgress::pop) || !letter.property(kPoppedProperty).empty();
  return popped && !pulled ? plain + '+' + topic : plain;
}

Result<> resend(const Cluster& cluster,
                const std::string& group,
                Message letter,
                Outcome& outcome) {
  using namespace proto::sys_flag;
  TENON_TRY(std::string topic, retry_topic_for(cluster, group, letter));
  TENON_TRY(const Receipt receipt,
            send_to(cluster,
                    letter.broker,
                    {.topic = std::move(topic),
                     .queue = 0,
                     .properties = properties_for_resend(letter.properties),
                     .body = std::move(letter.body),
                     .flag = letter.flag,
                     .sys_flag = letter.sys_flag & (kCompressed | kCompressionMask | kMultiTags),
                     .born_ms = letter.born_ms,
                     .create_topic = true}));
  if (!receipt.warning.empty() && outcome.warnings.empty()) {
    outcome.warnings.push_back(receipt.warning);
  }
  ++outcome.messages;
  return ok();
}

Result<> commit_handled_offset(const Cluster& cluster,
                               const std::string& group,
                               const QueueRange& range,
                               std::int64_t offset) {
  Request request{proto::RequestCode::kUpdateConsumerOffset, passed_fields(group, range)};
  request.fields["commitOffset"] = std::to_string(offset);
  request.fields[std::string(proto::kSeekField)] = "true";
  TENON_TRY(cluster.call(range.broker, std::move(request)));
  return ok();
}

void warn_of_unseen(std::int64_t count, Outcome& outcome) {
  if (count > 0) {
    outcome.warnings.push_back(
        fmt::format("letters that this account could not read stay pending: {}", count));
  }
}

/// Records its progress after each letter, so that a run that breaks off repeats one at most.
Result<> resend_runs(const Cluster& cluster,
                     const LetterChange& change,
                     const Chosen& chosen,
                     Pace& pace,
                     Outcome& outcome) {
  const QueueRange& range = chosen.range;
  std::int64_t unseen = 0;  // access control withholds them, so the offset must not pass them
  for (const Mark& run : chosen.runs) {
    std::int64_t next = run.begin;
    Reader reader(cluster,
                  dead_letter_topic(change.group),
                  {{range.broker, range.queue, run.begin, run.end}},
                  {.body = {.as_stored = true}});
    for (;;) {
      TENON_TRY(auto letter, reader.next());
      unseen += (letter ? letter->offset : run.end) - next;
      if (!letter) {
        break;
      }
      if (!pace.wait(cluster, outcome)) {
        return ok();
      }
      next = letter->offset + 1;
      TENON_TRY(resend(cluster, change.group, *std::move(letter), outcome));
      TENON_TRY(unseen == 0 && next <= chosen.passable
                    ? commit_handled_offset(cluster, change.group, range, next)
                    : write_journal(cluster, change, range, {{next - 1, next}}));
    }
  }
  warn_of_unseen(unseen, outcome);
  return ok();
}

std::int64_t offsets_in(const std::vector<Mark>& runs) {
  std::int64_t count = 0;
  for (const Mark& run : runs) {
    count += run.end - run.begin;
  }
  return count;
}

/// Letters that access control withholds stay. One that the broker cannot read is discarded, or it
/// would stop every resend.
Result<> discard_runs(const Cluster& cluster,
                      const LetterChange& change,
                      const Chosen& chosen,
                      Outcome& outcome) {
  const QueueRange& range = chosen.range;
  const std::vector<Mark>& runs = chosen.runs;
  std::vector<Mark> seen;
  std::int64_t unreadable = 0;
  bool stopped = false;
  for (auto run = runs.begin(); run != runs.end() && !stopped; ++run) {
    std::optional<Reader> reader;
    const auto read_from = [&](std::int64_t offset) {
      reader.emplace(cluster,
                     dead_letter_topic(change.group),
                     std::vector<QueueRange>{{range.broker, range.queue, offset, run->end}},
                     ReadOptions{.body = {0, true}});
    };
    for (read_from(run->begin); !stopped;) {
      const auto letter = reader->next();
      std::int64_t offset = 0;
      if (letter.has_error()) {
        if (letter.error().response != proto::ResponseCode::kSystemError ||
            letter.error().remark_kind != proto::RemarkKind::kOther) {
          return letter.error();
        }
        offset = reader->unread().front().begin;
        read_from(offset + 1);
        ++unreadable;
      } else if (letter.value()) {
        offset = letter.value()->offset;
      } else {
        break;
      }
      append_offset(seen, offset);
      stopped = seen.back().end != runs.back().end && !cluster.keep_going();
    }
  }
  TENON_TRY(write_journal(cluster, change, range, seen));
  outcome.messages += offsets_in(seen);
  outcome.more = outcome.more || stopped;
  if (unreadable > 0) {
    outcome.warnings.push_back(
        fmt::format("discarded letters that the broker could not read: {}", unreadable));
  }
  const std::int64_t left = offsets_in(runs) - offsets_in(seen);
  warn_of_unseen(stopped ? 0 : left, outcome);
  return left == 0 && runs.back().end <= chosen.passable
             ? commit_handled_offset(cluster, change.group, range, runs.back().end)
             : ok();
}

/// What was resent is recorded also if a later letter fails.
Result<> resend_named(const Cluster& cluster,
                      const LetterChange& change,
                      const Chosen& chosen,
                      Pace& pace,
                      Outcome& outcome) {
  const QueueRange& range = chosen.range;
  std::vector<Mark> sent;
  Result<> result = [&]() -> Result<> {
    for (const Mark& mark : chosen.runs) {
      if (!pace.wait(cluster, outcome)) {
        break;
      }
      TENON_TRY(
          auto letter,
          read_one(
              cluster, dead_letter_topic(change.group), range, mark.begin, {.as_stored = true}));
      if (letter) {
        TENON_TRY(resend(cluster, change.group, *std::move(letter), outcome));
        sent.push_back(mark);
      }
    }
    return ok();
  }();
  if (const auto written = write_journal(cluster, change, range, sent); written.has_error()) {
    outcome.warnings.push_back("it stays pending, because the journal was not written: " +
                               written.error().detail);
  }
  return result;
}

/// The pending letters of a queue that pass the filter.
Result<std::vector<Mark>> filtered_runs(const Cluster& cluster,
                                        const LetterChange& change,
                                        DeadLetterQueue queue) {
  TENON_TRY(queue.range, change.filter.narrow(cluster, change.group, queue.range));
  queue.passed = std::clamp(queue.passed, queue.range.begin, queue.range.end);
  if (change.filter.topic.empty()) {
    return queue.pending_runs();
  }
  std::vector<Mark> runs;
  queue.range.begin = queue.passed;
  Reader reader(cluster, dead_letter_topic(change.group), {queue.range}, {.body = {0, true}});
  while (cluster.keep_going()) {
    TENON_TRY(const auto letter, reader.next());
    if (!letter) {
      return runs;
    }
    if (change.filter.has_topic_of(*letter) &&
        queue.state_of(letter->offset) == LetterState::kPending) {
      append_offset(runs, letter->offset);
    }
  }
  return Error{Errc::kTimeout, "the search among the dead letters was broken off"};
}

Result<Chosen> choose_letters(const Cluster& cluster,
                              const LetterChange& change,
                              const DeadLetterQueue& queue) {
  Chosen chosen{queue.range};
  if (change.letters.empty()) {
    TENON_TRY(chosen.runs, filtered_runs(cluster, change, queue));
    DeadLetterQueue after = queue;
    for (const Mark& run : chosen.runs) {
      after.add(run);
    }
    const std::vector<Mark> left = after.pending_runs();
    chosen.passable = left.empty() ? queue.range.end : left.front().begin;
  }
  for (const LetterId& id : change.letters) {
    if (id.broker == queue.range.broker && id.queue == queue.range.queue &&
        (change.again || queue.state_of(id.offset) == LetterState::kPending)) {
      chosen.runs.push_back({id.offset, id.offset + 1});
    }
  }
  return chosen;
}

}  // namespace

std::string_view to_string(LetterState state) noexcept {
  return std::array{"pending", "resent", "discarded"}[static_cast<std::size_t>(state)];
}

void DeadLetterQueue::add(const Mark& mark) {
  if (mark.begin >= mark.end) {
    return;
  }
  for (auto it = marks.upper_bound(mark.begin); it != marks.end() && it->second.begin < mark.end;) {
    Mark& old = it->second;
    if (old.begin < mark.begin) {
      marks[mark.begin] = {old.begin, mark.begin, old.state};
    }
    old.begin = mark.end;
    it = old.begin < old.end ? std::next(it) : marks.erase(it);
  }
  marks[mark.end] = mark;
}

LetterState DeadLetterQueue::state_of(std::int64_t offset) const {
  if (const auto it = marks.upper_bound(offset); it != marks.end() && it->second.begin <= offset) {
    return it->second.state;
  }
  return offset < passed ? LetterState::kResent : LetterState::kPending;
}

std::vector<Mark> DeadLetterQueue::pending_runs() const {
  std::vector<Mark> runs;
  std::int64_t at = passed;
  for (auto it = marks.upper_bound(at); at < range.end; at = it++->first) {
    const std::int64_t end = it == marks.end() ? range.end : std::min(it->second.begin, range.end);
    if (at < end) {
      runs.push_back({at, end, LetterState::kPending});
    }
    if (it == marks.end()) {
      break;
    }
  }
  return runs;
}

bool LetterFilter::has_topic_of(const Message& letter) const {
  return topic.empty() || letter.property(proto::prop::kRetryTopic) == topic;
}

Result<QueueRange> LetterFilter::narrow(const Cluster& cluster,
                                        const std::string& group,
                                        QueueRange range) const {
  const std::string letters = dead_letter_topic(group);
  if (since_ms > 0 && range.begin < range.end) {
    TENON_TRY(range.begin, offset_at(cluster, letters, range, since_ms));
  }
  const std::int64_t last_ms = range.last_ms > 0 ? range.last_ms : LetterFilter().until_ms;
  if (until_ms < last_ms && range.begin < range.end) {
    TENON_TRY(range.end, offset_at(cluster, letters, range, until_ms + 1));
  }
  range.end = std::max(range.begin, range.end);
  return range;
}

std::int64_t DeadLetterQueue::pending() const {
  return offsets_in(pending_runs());
}

std::string dead_letter_topic(std::string_view group) {
  return std::string(proto::kDlqPrefix).append(group);
}

Result<std::vector<DeadLetterQueue>> dead_letter_queues(Cluster& cluster,
                                                        const std::string& group) {
  const std::string topic = dead_letter_topic(group);
  TENON_TRY(const auto ranges, find_queues(cluster, topic));
  std::vector<DeadLetterQueue> queues;
  for (const QueueRange& range : ranges) {
    const auto told = cluster.call(range.broker,
                                   {proto::RequestCode::kQueryConsumerOffset,
                                    passed_fields(group, range),
                                    {proto::ResponseCode::kQueryNotFound}});
    if (told.has_error() && told.error().code != Errc::kDenied) {
      return told.error();
    }
    const std::int64_t passed =
        told.has_value() ? told.value().field_long("offset").value_or(0) : 0;
    // An offset behind the end is that of a deleted topic of the same name.
    queues.push_back({range, passed > range.end ? range.begin : std::max(passed, range.begin)});
  }
  std::map<const DeadLetterQueue*, std::int64_t> first_phys;
  const auto take = [&](const Message& entry) -> Result<> {
    const auto document = proto::JsonDocument::parse(entry.body);
    const proto::JsonNode root = document.has_value() ? document.value().root() : proto::JsonNode();
    const auto queue = std::ranges::find_if(queues, [&](const DeadLetterQueue& q) {
      return q.range.broker == entry.broker && q.range.queue == root["queue"].integer();
    });
    if (queue == queues.end() || entry.property(proto::prop::kTags) != group) {
      return ok();
    }
    if (!first_phys.contains(&*queue)) {
      TENON_TRY(const auto first,
                read_one(cluster, topic, queue->range, queue->range.begin, {0, true}));
      first_phys[&*queue] = first ? first->phys : 0;
    }
    // An entry in front of the first letter is about deleted ones, whose offsets may be in use again.
    const proto::JsonNode runs =
        entry.phys > first_phys[&*queue] ? root["offsets"] : proto::JsonNode();
    for (std::size_t i = 0; i < runs.size(); ++i) {
      queue->add(
          {runs.at(i).at(0).integer().value_or(0),
           runs.at(i).at(1).integer().value_or(0),
           root["state"].string() == "resent" ? LetterState::kResent : LetterState::kDiscarded});
    }
    return ok();
  };
  if (!queues.empty()) {
    // As a filter, the name a||b would mean the groups a and b.
    TENON_TRY(read_journal(cluster, group.find("||") == std::string::npos ? group : "*", take));
  }
  return queues;
}

LetterState state_of(const std::vector<DeadLetterQueue>& queues, const Message& letter) {
  for (const DeadLetterQueue& queue : queues) {
    if (queue.range.broker == letter.broker && queue.range.queue == letter.queue) {
      return queue.state_of(letter.offset);
    }
  }
  return LetterState::kPending;
}

Result<std::set<std::string>> journaled_groups(Cluster& cluster) {
  std::set<std::string> groups;
  TENON_TRY(read_journal(cluster, "*", [&groups](const Message& entry) -> Result<> {
    groups.emplace(entry.property(proto::prop::kTags));
    return ok();
  }));
  return groups;
}

Result<std::set<LetterId>> find_letters(Cluster& cluster,
                                        const std::string& group,
                                        const std::vector<std::string>& ids) {
  const std::string topic = dead_letter_topic(group);
  TENON_TRY(const auto ranges, find_queues(cluster, topic));
  const std::set<std::string_view> wanted(ids.begin(), ids.end());
  std::map<std::string, LetterId> found;
  for (Reader reader(cluster, topic, ranges, {.body = {0, true}}); cluster.keep_going();) {
    TENON_TRY(const auto letter, reader.next());
    if (!letter) {
      break;
    }
    for (const std::string_view id : {letter->id(), std::string_view(letter->offset_id)}) {
      if (wanted.contains(id)) {
        found[std::string(id)] = {letter->broker, letter->queue, letter->offset};
      }
    }
  }
  if (!cluster.keep_going()) {
    return Error{Errc::kTimeout, "the search among the dead letters was broken off"};
  }
  std::set<LetterId> letters;
  for (const std::string& id : ids) {
    if (!found.contains(id)) {
      return cluster.not_found(fmt::format("consumer group {} has no dead letter {}", group, id));
    }
    letters.insert(found[id]);
  }
  return letters;
}

Result<Plan> plan_dead_letters(Cluster& cluster, const LetterChange& change) {
  TENON_TRY(const auto queues, dead_letter_queues(cluster, change.group));
  const bool resends = change.to == LetterState::kResent;
  Plan plan{.action = resends ? "resend" : "discard", .object = dead_letter_topic(change.group)};
  for (const LetterId& id : change.letters) {
    if (std::ranges::none_of(queues, [&id](const DeadLetterQueue& q) {
          return q.range.broker == id.broker && q.range.queue == id.queue &&
                 id.offset >= q.range.begin && id.offset < q.range.end;
        })) {
      return cluster.not_found(fmt::format(
          "consumer group {} has no dead letter at offset {}", change.group, id.offset));
    }
    plan.object += change.letters.size() <= 10 ? fmt::format(" {}:{}", id.broker, id.offset) : "";
  }
  std::int64_t count = 0;
  const auto pace = std::make_shared<Pace>(change.per_second);
  for (const DeadLetterQueue& queue : queues) {
    TENON_TRY(const auto chosen, choose_letters(cluster, change, queue));
    if (chosen.runs.empty()) {
      continue;
    }
    count += offsets_in(chosen.runs);
    const std::string letters = counted(offsets_in(chosen.runs), "dead letter");
    plan.steps.push_back(
        {queue.range.broker,
         resends ? fmt::format("resend {} to consumer group {} only", letters, change.group)
                 : "discard " + letters,
         [change, chosen, pace](Cluster& c, Outcome& outcome) {
           if (change.to == LetterState::kDiscarded) {
             return discard_runs(c, change, chosen, outcome);
           }
           return (change.letters.empty() ? resend_runs : resend_named)(
               c, change, chosen, *pace, outcome);
         }});
  }
  if (count < std::ssize(change.letters)) {
    plan.warnings.push_back(fmt::format("left out, because already resent or discarded: {}",
                                        std::ssize(change.letters) - count));
  }
  if (!resends && count > 0) {
    plan.warnings.emplace_back("discarded letters can be read until retention deletes them");
  }
  return plan;
}

}  // namespace tenon::ops

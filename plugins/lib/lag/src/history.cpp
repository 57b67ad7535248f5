#include "tenon/lag/history.h"

#include <algorithm>

namespace tenon::lag {
namespace {

/// A member that pulls may fetch ahead of a message that hangs. One that pops is not held up then.
std::pair<std::int64_t, std::int64_t> progress_of(const ObservedQueue& queue) {
  return {queue.done, queue.reading == Reading::kPull ? 0 : queue.next};
}

Standstill& standstill_for(const ObservedQueue& queue, Facts& facts) {
  if (queue.next <= queue.oldest) {
    return facts.unread;
  }
  const bool unordered = queue.reading == Reading::kPop && queue.next >= queue.end;
  return unordered && queue.lag > 1 ? facts.unacked : facts.stuck;
}

TopicFacts backlog_of(const ObservedTopic& topic, std::int64_t window_ms) {
  TopicFacts facts{.topic = topic.name,
                   .queues = std::ssize(topic.queues),
                   .broker_queues = std::ssize(topic.queues),
                   .unmatched = topic.unmatched};
  for (const ObservedQueue& queue : topic.queues) {
    facts.shares_queues =
        facts.shares_queues || queue.reading == Reading::kPop || queue.reading == Reading::kLite;
    if (queue.lag > 0) {
      facts.lag += queue.lag;
      facts.age_ms = std::max(facts.age_ms, queue.age_ms);
      // Clients commit every few seconds, so even the fastest always has some lag.
      facts.late_queues += queue.age_ms && *queue.age_ms < window_ms / 2 ? 0 : 1;
    }
  }
  if (facts.age_ms && topic.retention_ms > 0) {
    (topic.keeps_unconsumed ? facts.abandoned_in_ms : facts.expires_in_ms) =
        std::max<std::int64_t>(topic.retention_ms - *facts.age_ms, 0);
    facts.retention_ms = topic.retention_ms;
  }
  return facts;
}

}  // namespace

History::Totals History::totals_of(const ObservedTopic& topic) {
  Totals totals{.queues = topic.queues.size()};
  for (const ObservedQueue& queue : topic.queues) {
    totals.end += queue.end;
    totals.done += queue.done;
  }
  return totals;
}

void History::add(const Observation& now) {
  if (now.present.members == 0) {
    *this = {};
    return;
  }
  Sample sample{now.at_ms, now.delivered, now.retried};
  decltype(marks_) marks;
  for (const ObservedTopic& topic : now.topics) {
    sample.topics[topic.name] = totals_of(topic);
    for (std::size_t id = 0; id < topic.queues.size(); ++id) {
      if (const ObservedQueue& queue = topic.queues[id]; queue.lag > 0) {
        marks[{topic.name, id}] = {progress_of(queue), now.at_ms - stood_ms(topic, id, now.at_ms)};
      }
    }
  }
  marks_ = std::move(marks);
  samples_.push_back(std::move(sample));
  while (samples_.size() > 1 && now.at_ms - samples_[1].at_ms >= now.present.window_ms) {
    samples_.erase(samples_.begin());
  }
}

std::int64_t History::stood_ms(const ObservedTopic& topic,
                               std::size_t id,
                               std::int64_t now_ms) const {
  const auto mark = marks_.find({topic.name, id});
  return mark != marks_.end() && mark->second.progress == progress_of(topic.queues[id])
             ? now_ms - mark->second.since_ms
             : 0;
}

void History::measure(const ObservedTopic& topic, const Observation& now, TopicFacts& facts) const {
  // A reset to earlier offsets, other queues or a new topic of the same name begin a new window.
  const Totals last = totals_of(topic);
  Totals first = last;
  std::int64_t span_ms = 0;
  for (auto sample = samples_.rbegin(); sample != samples_.rend(); ++sample) {
    const auto then = sample->topics.find(topic.name);
    if (then == sample->topics.end() || then->second.queues != first.queues ||
        then->second.end > first.end || then->second.done > first.done) {
      break;
    }
    first = then->second;
    span_ms = now.at_ms - sample->at_ms;
  }
  facts.measured = facts.late_queues == 0 || span_ms >= now.present.window_ms;
  if (span_ms > 0) {
    const double seconds = static_cast<double>(span_ms) / 1000;
    facts.in_per_s = static_cast<double>(last.end - first.end) / seconds;
    facts.out_per_s = static_cast<double>(last.done - first.done) / seconds;
  }
}

void History::find_standstills(const ObservedTopic& topic,
                               const Observation& now,
                               Facts& facts) const {
  for (std::size_t id = 0; id < topic.queues.size(); ++id) {
    const ObservedQueue& queue = topic.queues[id];
    const std::int64_t ms = stood_ms(topic, id, now.at_ms);
    if (queue.lag == 0 || queue.reading == Reading::kLite || ms < now.present.window_ms) {
      continue;
    }
    Standstill& found = standstill_for(queue, facts);
    if (++found.queues == 1 || ms > found.stood_ms) {
      found = {found.queues,
               topic.name,
               now.broker,
               static_cast<std::int64_t>(id),
               queue.oldest,
               ms,
               queue.member};
    }
  }
}

Facts History::facts(const Observation& now) const {
  Facts facts = now.present;
  if (!samples_.empty()) {
    facts.delivered = std::max<std::int64_t>(now.delivered - samples_.front().delivered, 0);
    facts.retried =
        std::clamp<std::int64_t>(now.retried - samples_.front().retried, 0, facts.delivered);
  }
  for (const ObservedTopic& topic : now.topics) {
    measure(topic, now, facts.topics.emplace_back(backlog_of(topic, facts.window_ms)));
    find_standstills(topic, now, facts);
  }
  return facts;
}

}  // namespace tenon::lag

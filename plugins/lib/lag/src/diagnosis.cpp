#include "tenon/lag/diagnosis.h"

#include "tenon/proto/topics.h"

#include <algorithm>
#include <array>
#include <utility>

namespace tenon::lag {
namespace {

/// Fewer are the retries of one or two messages, which say little about the consumer.
constexpr std::int64_t kRetriesMin = 5;
/// Messages are expiring in this last part of their retention.
constexpr std::int64_t kLastPartOfRetention = 4;
/// A rare match is no fault, so this changes no verdict.
constexpr std::int64_t kUnmatchedMin = 100;
constexpr double kCatchUpMaxMs = 1e15;

Verdict unknown_because(Reason reason, Diagnosis& d) {
  d.reason = reason;
  return Verdict::kUnknown;
}

Verdict standing(Verdict verdict, const Standstill& where, Diagnosis& d) {
  d.standstill = where;
  return verdict;
}

Reason limit_of(const TopicFacts& topic, std::int64_t members) {
  if (topic.shares_queues) {
    return Reason::kFewMembers;
  }
  if (topic.late_queues == 1 && topic.queues > 1) {
    return Reason::kHotQueue;
  }
  return members < topic.queues ? Reason::kFewMembers : Reason::kFewQueues;
}

Verdict judge_rates(Diagnosis& d) {
  const TopicFacts* behind = nullptr;
  bool measuring = false;
  for (const TopicFacts& topic : d.facts.topics) {
    if (topic.late_queues == 0) {
      continue;
    }
    if (!topic.measured) {
      measuring = true;
    } else if (topic.out_per_s <= topic.in_per_s) {
      behind = behind == nullptr || topic.lag > behind->lag ? &topic : behind;
    } else {
      const double gain_per_ms = (topic.out_per_s - topic.in_per_s) / 1000;
      const auto ms = static_cast<std::int64_t>(
          std::min(kCatchUpMaxMs, static_cast<double>(topic.lag) / gain_per_ms));
      if (ms >= d.catch_up_ms) {
        d.catch_up_ms = ms;
        d.flow = topic;
      }
    }
  }
  if (behind != nullptr) {
    d.flow = *behind;
    d.reason = limit_of(*behind, d.facts.members);
    return Verdict::kFallingBehind;
  }
  if (measuring) {
    d.flow.reset();
    return unknown_because(Reason::kMeasuring, d);
  }
  return d.flow ? Verdict::kCatchingUp : Verdict::kKeepingUp;
}

/// A fault that one broker group shows is one, whatever the others would say.
std::optional<Verdict> find_fault(Diagnosis& d) {
  const Facts& f = d.facts;
  if (f.disabled) {
    return Verdict::kDisabled;
  }
  if (f.broadcasts) {  // Its members share no queues, so they may differ.
    return unknown_because(Reason::kBroadcasting, d);
  }
  if (!f.duplicate_id.empty()) {
    return Verdict::kDuplicateClientId;
  }
  if (f.mismatch) {
    return Verdict::kSubscriptionsDiffer;
  }
  if (f.members == 0) {
    return d.lag == 0  ? std::nullopt
           : f.settled ? std::optional(Verdict::kOffline)
                       : unknown_because(Reason::kNewMaster, d);
  }
  if (f.stuck.queues > 0) {
    return standing(Verdict::kStuck, f.stuck, d);
  }
  if (f.unread.queues > 0) {
    return standing(Verdict::kUnreadQueue, f.unread, d);
  }
  if (f.retried >= kRetriesMin && f.retried * 2 > f.delivered) {
    return Verdict::kRetrying;
  }
  if (f.unacked.queues > 0) {
    return standing(Verdict::kStuck, f.unacked, d);
  }
  return std::nullopt;
}

Verdict find_cause(Diagnosis& d) {
  if (const auto fault = find_fault(d)) {
    return *fault;
  }
  if (!d.facts.silent_broker.empty()) {
    return unknown_because(Reason::kSilentBroker, d);
  }
  if (d.facts.members == 0) {
    return Verdict::kIdle;
  }
  const auto is_retries = [](const auto& t) { return t.topic.starts_with(proto::kRetryPrefix); };
  return d.lag == 0 && std::ranges::all_of(d.facts.topics, is_retries)
             ? unknown_because(Reason::kNoTopic, d)
             : judge_rates(d);
}

bool is_near_expiry(const TopicFacts& topic) {
  return *topic.expires_in_ms * kLastPartOfRetention < topic.retention_ms;
}

std::optional<TopicFacts> find_expiry(const Diagnosis& d) {
  if (d.cause == Verdict::kKeepingUp || d.cause == Verdict::kCatchingUp) {
    return std::nullopt;
  }
  std::optional<TopicFacts> first;
  const auto rank = [](const TopicFacts& t) {
    return std::pair(!is_near_expiry(t), *t.expires_in_ms);
  };
  for (const TopicFacts& topic : d.facts.topics) {
    if (topic.expires_in_ms && (d.cause == Verdict::kOffline || is_near_expiry(topic)) &&
        (!first || rank(topic) < rank(*first))) {
      first = topic;
    }
  }
  return first;
}

std::optional<TopicFacts> find_abandonment(const Diagnosis& d) {
  std::optional<TopicFacts> first;
  for (const TopicFacts& topic : d.facts.topics) {
    if (topic.abandoned_in_ms && (!first || topic.abandoned_in_ms < first->abandoned_in_ms)) {
      first = topic;
    }
  }
  return d.facts.members == 0 && d.facts.settled ? first : std::nullopt;
}

}  // namespace

Diagnosis diagnose(Facts facts) {
  Diagnosis d{.facts = std::move(facts)};
  for (const TopicFacts& topic : d.facts.topics) {
    d.lag += std::min(topic.lag, INT64_MAX - d.lag);
    if (topic.unmatched >= kUnmatchedMin &&
        (!d.unmatched || topic.unmatched > d.unmatched->unmatched)) {
      d.unmatched = topic;
    }
  }
  for (const Deleted& one : d.facts.deleted.value_or(std::vector<Deleted>())) {
    d.deleted += std::min(one.messages, INT64_MAX - d.deleted);
  }
  d.cause = find_cause(d);
  d.abandonment = find_abandonment(d);
  d.expiry = find_expiry(d);
  d.verdict = d.expiry && is_near_expiry(*d.expiry) ? Verdict::kExpiring : d.cause;
  return d;
}

std::string_view name_of(Verdict verdict) {
  constexpr std::array kNames{"unknown",
                              "idle",
                              "keeping_up",
                              "catching_up",
                              "falling_behind",
                              "retrying",
                              "unread_queue",
                              "stuck",
                              "offline",
                              "subscriptions_differ",
                              "duplicate_client_id",
                              "disabled",
                              "expiring"};
  return kNames.at(static_cast<std::size_t>(verdict));
}

std::string_view name_of(Reason reason) {
  constexpr std::array kNames{"",
                              "silent_broker",
                              "new_master",
                              "measuring",
                              "broadcasting",
                              "no_topic",
                              "few_members",
                              "few_queues",
                              "hot_queue"};
  return kNames.at(static_cast<std::size_t>(reason));
}

}  // namespace tenon::lag

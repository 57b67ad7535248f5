#include "tenon/lag/facts.h"

#include <algorithm>

namespace tenon::lag {
namespace {

/// No real figure is greater, and sums of a few stay in range.
constexpr std::int64_t kFigureMax = std::int64_t{1} << 50;

std::int64_t capped_sum(std::int64_t a, std::int64_t b) {
  return std::min(a + b, kFigureMax);
}

void merge_standstill(Standstill& all, const Standstill& more) {
  const std::int64_t queues = capped_sum(all.queues, more.queues);
  if (more.queues > 0 && (all.queues == 0 || more.stood_ms > all.stood_ms)) {
    all = more;
  }
  all.queues = queues;
}

void merge_topic(TopicFacts& all, const TopicFacts& more) {
  all.queues = capped_sum(all.queues, more.queues);
  all.broker_queues = std::max(all.broker_queues, more.broker_queues);
  all.late_queues = capped_sum(all.late_queues, more.late_queues);
  all.lag = capped_sum(all.lag, more.lag);
  all.age_ms = std::max(all.age_ms, more.age_ms);
  if (more.expires_in_ms && (!all.expires_in_ms || more.expires_in_ms < all.expires_in_ms)) {
    all.expires_in_ms = more.expires_in_ms;
    all.retention_ms = more.retention_ms;
  }
  all.shares_queues = all.shares_queues || more.shares_queues;
  all.measured = all.measured && more.measured;
  all.in_per_s += more.in_per_s;
  all.out_per_s += more.out_per_s;
  if (more.unmatched) {  // Nobody knows which broker group has had the last match.
    all.unmatched = std::min(*more.unmatched, all.unmatched.value_or(kFigureMax));
  }
  if (more.abandoned_in_ms) {
    all.abandoned_in_ms = std::min(*more.abandoned_in_ms, all.abandoned_in_ms.value_or(kFigureMax));
  }
}

void merge_deleted(std::vector<Deleted>& all, const std::vector<Deleted>& more) {
  for (const Deleted& one : more) {
    if (const auto known = std::ranges::find(all, one.topic, &Deleted::topic); known == all.end()) {
      all.push_back(one);
    } else {
      known->messages = capped_sum(known->messages, one.messages);
      known->last_ms = std::max(known->last_ms, one.last_ms);
    }
  }
}

void write_standstill(proto::JsonWriter& out, std::string_view name, const Standstill& s) {
  if (s.queues > 0) {
    out.key(name).begin_object().member("queues", s.queues).member("topic", s.topic);
    out.member("broker", s.broker).member("queue", s.queue).member("offset", s.offset);
    out.member("stood_ms", s.stood_ms).member("member", s.member).end_object();
  }
}

void write_topic_facts(proto::JsonWriter& out, const TopicFacts& t) {
  out.begin_object().member("topic", t.topic).member("queues", t.queues);
  out.member("late_queues", t.late_queues).member("lag", t.lag);
  if (t.age_ms) {
    out.member("age_ms", *t.age_ms);
  }
  if (t.expires_in_ms) {
    out.member("expires_in_ms", *t.expires_in_ms).member("retention_ms", t.retention_ms);
  }
  if (t.unmatched) {
    out.member("unmatched", *t.unmatched);
  }
  if (t.abandoned_in_ms) {
    out.member("abandoned_in_ms", *t.abandoned_in_ms);
  }
  out.member("shares_queues", t.shares_queues).member("measured", t.measured);
  out.member("in_per_s", t.in_per_s).member("out_per_s", t.out_per_s).end_object();
}

std::int64_t figure_in(const proto::JsonNode& node) {
  return std::clamp<std::int64_t>(node.integer().value_or(0), 0, kFigureMax);
}

double rate_in(const proto::JsonNode& node) {
  const double rate = node.number().value_or(0);
  return rate > 0 ? std::min(rate, static_cast<double>(kFigureMax)) : 0;
}

Standstill standstill_in(const proto::JsonNode& node) {
  return {.queues = figure_in(node["queues"]),
          .topic = std::string(node["topic"].string()),
          .broker = std::string(node["broker"].string()),
          .queue = figure_in(node["queue"]),
          .offset = figure_in(node["offset"]),
          .stood_ms = figure_in(node["stood_ms"]),
          .member = std::string(node["member"].string())};
}

TopicFacts topic_facts_in(const proto::JsonNode& node) {
  const auto if_known = [&node](std::string_view name) {
    return node[name].is_number() ? std::optional(figure_in(node[name])) : std::nullopt;
  };
  return {.topic = std::string(node["topic"].string()),
          .queues = figure_in(node["queues"]),
          .broker_queues = figure_in(node["queues"]),
          .late_queues = figure_in(node["late_queues"]),
          .lag = figure_in(node["lag"]),
          .age_ms = if_known("age_ms"),
          .expires_in_ms = if_known("expires_in_ms"),
          .retention_ms = figure_in(node["retention_ms"]),
          .shares_queues = node["shares_queues"].boolean() == true,
          .measured = node["measured"].boolean() == true,
          .in_per_s = rate_in(node["in_per_s"]),
          .out_per_s = rate_in(node["out_per_s"]),
          .unmatched = if_known("unmatched"),
          .abandoned_in_ms = if_known("abandoned_in_ms")};
}

std::vector<Deleted> deleted_in(const proto::JsonNode& list) {
  std::vector<Deleted> all(list.size());
  for (std::size_t i = 0; i < all.size(); ++i) {
    const proto::JsonNode row = list.at(i);
    all[i] = {.topic = std::string(row["topic"].string()),
              .messages = figure_in(row["messages"]),
              .last_ms = figure_in(row["last_ms"])};
  }
  return all;
}

}  // namespace

void merge(Facts& all, const Facts& more) {
  all.window_ms = std::max(all.window_ms, more.window_ms);
  all.silent_broker = all.silent_broker.empty() ? more.silent_broker : all.silent_broker;
  all.settled = all.settled || more.settled;
  all.members = std::max(all.members, more.members);
  all.disabled = all.disabled || more.disabled;
  all.broadcasts = all.broadcasts || more.broadcasts;
  all.mismatch = all.mismatch || more.mismatch;
  all.duplicate_id = all.duplicate_id.empty() ? more.duplicate_id : all.duplicate_id;
  all.unordered_topic = all.unordered_topic.empty() ? more.unordered_topic : all.unordered_topic;
  all.delivered = capped_sum(all.delivered, more.delivered);
  all.retried = capped_sum(all.retried, more.retried);
  all.set_aside = capped_sum(all.set_aside, more.set_aside);
  merge_standstill(all.stuck, more.stuck);
  merge_standstill(all.unacked, more.unacked);
  merge_standstill(all.unread, more.unread);
  for (const TopicFacts& topic : more.topics) {
    const auto known = std::ranges::find(all.topics, topic.topic, &TopicFacts::topic);
    if (known == all.topics.end()) {
      all.topics.push_back(topic);
    } else {
      merge_topic(*known, topic);
    }
  }
  if (more.deleted) {
    merge_deleted(all.deleted ? *all.deleted : all.deleted.emplace(), *more.deleted);
  }
  all.uncounted_broker =
      all.uncounted_broker.empty() ? more.uncounted_broker : all.uncounted_broker;
}

void write_deleted(proto::JsonWriter& out, const std::vector<Deleted>& deleted) {
  out.begin_array();
  for (const Deleted& one : deleted) {
    out.begin_object().member("topic", one.topic).member("messages", one.messages);
    out.member("last_ms", one.last_ms).end_object();
  }
  out.end_array();
}

void write_facts(proto::JsonWriter& out, const Facts& facts) {
  out.begin_object().member("window_ms", facts.window_ms).member("settled", facts.settled);
  out.member("members", facts.members).member("disabled", facts.disabled);
  out.member("broadcasts", facts.broadcasts).member("mismatch", facts.mismatch);
  out.member("duplicate_id", facts.duplicate_id);
  if (!facts.unordered_topic.empty()) {
    out.member("unordered_topic", facts.unordered_topic);
  }
  out.member("delivered", facts.delivered).member("retried", facts.retried);
  out.member("set_aside", facts.set_aside);
  write_standstill(out, "stuck", facts.stuck);
  write_standstill(out, "unacked", facts.unacked);
  write_standstill(out, "unread", facts.unread);
  if (facts.deleted) {
    write_deleted(out.key("deleted"), *facts.deleted);
  }
  out.key("topics").begin_array();
  for (const TopicFacts& topic : facts.topics) {
    write_topic_facts(out, topic);
  }
  out.end_array().end_object();
}

Facts facts_in(const proto::JsonNode& node) {
  Facts facts{.window_ms = figure_in(node["window_ms"]),
              .settled = node["settled"].boolean() == true,
              .members = figure_in(node["members"]),
              .disabled = node["disabled"].boolean() == true,
              .broadcasts = node["broadcasts"].boolean() == true,
              .mismatch = node["mismatch"].boolean() == true,
              .duplicate_id = std::string(node["duplicate_id"].string()),
              .unordered_topic = std::string(node["unordered_topic"].string()),
              .delivered = figure_in(node["delivered"]),
              .retried = figure_in(node["retried"]),
              .stuck = standstill_in(node["stuck"]),
              .unacked = standstill_in(node["unacked"]),
              .unread = standstill_in(node["unread"])};
  facts.set_aside = figure_in(node["set_aside"]);
  for (std::size_t i = 0; i < node["topics"].size(); ++i) {
    facts.topics.push_back(topic_facts_in(node["topics"].at(i)));
  }
  if (node["deleted"].is_array()) {
    facts.deleted = deleted_in(node["deleted"]);
  }
  return facts;
}

}  // namespace tenon::lag

#include "tenon/lag/wording.h"

#include "tenon/base/units.h"

#include <fmt/format.h>

#include <algorithm>

namespace tenon::lag {
namespace {

/// The most that `tenon topic create` takes.
constexpr std::int64_t kSuggestedQueuesMax = 1024;

std::string span_text(std::int64_t ms) {
  const std::int64_t s = ms / 1000;
  return s < 120      ? fmt::format("{} s", s)
         : s < 7200   ? fmt::format("{} min", s / 60)
         : s < 360000 ? fmt::format("{} h", s / 3600)
                      : fmt::format("{} d", s / 86400);
}

std::string rate_text(double per_s) {
  return fmt::format("{:.{}f}/s", per_s, per_s > 0 && per_s < 10 ? 1 : 0);
}

/// A name may begin with a dash, which the tool would take for an option.
std::string with_name(std::string_view command, std::string_view name, std::string_view options) {
  return name.starts_with('-') ? fmt::format("{} {} -- {}", command, options, shell_word(name))
                               : fmt::format("{} {} {}", command, shell_word(name), options);
}

std::string queue_text(const Standstill& s) {
  return fmt::format("queue {} of {} on {}", s.queue, s.topic, s.broker);
}

std::string others_text(const Standstill& s) {
  return s.queues > 1 ? fmt::format(" In all, {} queues stand still.", s.queues) : "";
}

std::string flow_text(const TopicFacts& t) {
  return fmt::format("{} gets {} and {} are consumed, with a lag of {}",
                     t.topic,
                     rate_text(t.in_per_s),
                     rate_text(t.out_per_s),
                     t.lag);
}

Wording word_stuck(const Diagnosis& d, std::string_view group) {
  const Standstill& s = *d.standstill;
  std::string text = fmt::format(
      "Stuck: {} has stood at offset {} for {}.", queue_text(s), s.offset, span_text(s.stood_ms));
  if (d.keys && !d.keys->empty()) {
    text += fmt::format(" The message has the key {}.", *d.keys);
  }
  if (!s.member.empty()) {
    text += fmt::format(" Member {} holds it.", s.member);
  }
  const std::string place = fmt::format("--topic={} --broker-name={} --queue={} --offset={}",
                                        shell_word(s.topic),
                                        shell_word(s.broker),
                                        s.queue,
                                        s.offset);
  return {text + others_text(s),
          "The listener hangs or keeps failing. Look at the message, then fix the listener or skip "
          "the message.",
          {fmt::format("peek {} --count=1", place), with_name("group skip", group, place)}};
}

Wording word_falling_behind(const Diagnosis& d) {
  const TopicFacts& t = *d.flow;
  Wording w{fmt::format("Falling behind: {}.", flow_text(t))};
  if (d.reason == Reason::kHotQueue) {
    w.advice =
        "Only one queue is behind, so more members would not help. Spread its keys over the "
        "queues, or make its member faster.";
  } else if (d.reason == Reason::kFewQueues) {
    w.advice =
        "Each queue has its own member, so more members would not help. Make them faster, or add "
        "queues and members. New queues take only new messages, and keys move between queues.";
    if (t.broker_queues * 2 <= kSuggestedQueuesMax) {
      w.commands = {
          with_name("topic create", t.topic, fmt::format("--queues={}", t.broker_queues * 2))};
    }
  } else if (t.shares_queues) {
    w.advice = "More members would help, because they share every queue.";
  } else {
    w.advice = fmt::format(
        "More members would help: it has {}, and the queues allow {}.", d.facts.members, t.queues);
  }
  return w;
}

Wording word_unknown(const Diagnosis& d) {
  const std::string later = fmt::format("Ask again in {}.", span_text(d.facts.window_ms));
  switch (d.reason) {
    case Reason::kSilentBroker:
      return {fmt::format("Unknown: {} has not told its share.", d.facts.silent_broker),
              "It is down, or is a broker that gives no verdicts.",
              {"cluster status"}};
    case Reason::kNewMaster:
      return {"Unknown: no member is connected, but the master has only just begun to lead.",
              later};
    case Reason::kBroadcasting:
      return {"Unknown: it broadcasts, so only its members know their offsets."};
    case Reason::kNoTopic:
      return {"Unknown: its members read no topic that the brokers know.",
              "Compare its subscriptions with the topics.",
              {"topic list"}};
    default:
      return {fmt::format("Unknown: the lag is {}, and its rates are still being measured.", d.lag),
              later};
  }
}

Wording word_cause(const Diagnosis& d, std::string_view group) {
  const Facts& f = d.facts;
  switch (d.cause) {
    case Verdict::kIdle:
      return {"Idle: no member is connected, and no message waits."};
    case Verdict::kKeepingUp:
      return {fmt::format("Keeping up: no message has waited for {}.", span_text(f.window_ms / 2))};
    case Verdict::kCatchingUp:
      return {fmt::format("Catching up: {}. It will have caught up in about {}.",
                          flow_text(*d.flow),
                          span_text(d.catch_up_ms))};
    case Verdict::kFallingBehind:
      return word_falling_behind(d);
    case Verdict::kRetrying:
      return {fmt::format("Mostly retrying: its last {} deliveries came with {} retries.",
                          f.delivered,
                          f.retried),
              "The listener fails, or acknowledges too late. Look at the members' logs, and for "
              "dead letters.",
              {"dlq list"}};
    case Verdict::kUnreadQueue:
      return {fmt::format("Unread queue: no member has read {} for {}.{}",
                          queue_text(*d.standstill),
                          span_text(d.standstill->stood_ms),
                          others_text(*d.standstill)),
              "Check that no listener hangs, and that all members reach that broker and use one "
              "allocator. If the broker reports log_damaged, repair its log."};
    case Verdict::kStuck:
      return word_stuck(d, group);
    case Verdict::kOffline:
      return {fmt::format("Offline: no member is connected, and the lag is {}.", d.lag),
              "Start a member. If one runs, check its name server and its rights."};
    case Verdict::kSubscriptionsDiffer:
      return {
          "Subscriptions differ: the members subscribe differently, so a message can wait until "
          "a member that wants it has its queue.",
          "Give all members the same subscriptions, or give each its own consumer group."};
    case Verdict::kDuplicateClientId:
      return {fmt::format("Duplicate client id: several members have the client id {}, so they "
                          "consume the same queues.",
                          f.duplicate_id),
              "Give each its own instance name."};
    case Verdict::kDisabled:
      return {"Disabled: its settings do not let it consume.",
              "Turn consuming on.",
              {with_name("group set", group, "--consume")}};
    default:
      return word_unknown(d);
  }
}

void add_expiry(const Diagnosis& d, Wording& w) {
  const TopicFacts& t = *d.expiry;
  const std::string when = *t.expires_in_ms < 1000
                               ? "can expire at any moment"
                               : fmt::format("can expire in {}", span_text(*t.expires_in_ms));
  const std::string what = fmt::format("oldest unread message of {} {}.", t.topic, when);
  if (d.verdict != Verdict::kExpiring) {
    w.text += " The " + what;
    return;
  }
  w.text = fmt::format("Expiring: the {} {}", what, w.text);
  w.advice += w.advice.empty() ? "" : " ";
  w.advice += "To gain time, keep the topic's messages longer.";
  w.commands.push_back(
      with_name("topic create", t.topic, "--retention=" + format_duration_ms(t.retention_ms * 2)));
}

std::string abandonment_text(const TopicFacts& t) {
  const std::int64_t ms = t.abandoned_in_ms.value_or(0);
  return fmt::format(" {} a filling disk can delete its unread messages of {}.",
                     ms < 1000 ? "It has been away so long that"
                               : fmt::format("If it stays away for another {},", span_text(ms)),
                     t.topic);
}

void write_losses(proto::JsonWriter& out, const Diagnosis& d) {
  if (out.key("abandonment"); const auto& t = d.abandonment) {
    out.begin_object().member("topic", t->topic);
    out.member("in_ms", t->abandoned_in_ms.value_or(0)).end_object();
  } else {
    out.null();
  }
  const Facts& f = d.facts;
  out.key("deleted").begin_object().key("messages");
  (f.uncounted_broker.empty() ? out.value(d.deleted) : out.null());
  out.member("unknown_on", f.uncounted_broker);
  write_deleted(out.key("topics"), f.deleted.value_or(std::vector<Deleted>()));
  out.end_object();
}

void write_details(proto::JsonWriter& out, const Diagnosis& d) {
  if (out.key("standstill"); const auto& s = d.standstill) {
    out.begin_object().member("queues", s->queues).member("topic", s->topic);
    out.member("broker", s->broker).member("queue_id", s->queue).member("offset", s->offset);
    out.member("stood_ms", s->stood_ms).member("client_id", s->member).key("keys");
    (d.keys ? out.value(*d.keys) : out.null()).end_object();
  } else {
    out.null();
  }
  if (out.key("flow"); const auto& t = d.flow) {
    out.begin_object().member("topic", t->topic).member("lag", t->lag);
    out.member("in_per_s", t->in_per_s).member("out_per_s", t->out_per_s);
    out.member("queues", t->queues).member("shares_queues", t->shares_queues).key("catch_up_ms");
    (d.cause == Verdict::kCatchingUp ? out.value(d.catch_up_ms) : out.null()).end_object();
  } else {
    out.null();
  }
  if (out.key("unmatched"); const auto& t = d.unmatched) {
    out.begin_object().member("topic", t->topic).member("messages", *t->unmatched).end_object();
  } else {
    out.null();
  }
  if (out.key("expiry"); const auto& t = d.expiry) {
    out.begin_object().member("topic", t->topic).member("lag", t->lag);
    out.member("in_ms", *t->expires_in_ms).end_object();
  } else {
    out.null();
  }
}

}  // namespace

Wording wording_of(const Diagnosis& diagnosis, std::string_view group, std::string_view tool) {
  Wording wording = word_cause(diagnosis, group);
  if (diagnosis.expiry) {
    add_expiry(diagnosis, wording);
  }
  if (diagnosis.abandonment) {
    wording.text += abandonment_text(*diagnosis.abandonment);
  }
  if (diagnosis.deleted > 0) {
    wording.text += fmt::format(" Retention has deleted {}{} of its messages unconsumed.",
                                diagnosis.facts.uncounted_broker.empty() ? "" : "at least ",
                                diagnosis.deleted);
  }
  if (diagnosis.facts.set_aside > 0) {
    wording.text += fmt::format(" At least {} of its messages are set aside for another filter.",
                                diagnosis.facts.set_aside);
  }
  if (const auto& t = diagnosis.unmatched) {
    wording.text += fmt::format(
        " Its filter has matched none of the last {} messages of {}.", *t->unmatched, t->topic);
  }
  if (const std::string& topic = diagnosis.facts.unordered_topic; !topic.empty()) {
    wording.text += fmt::format(
        " It is no FIFO consumer group, so it can get the messages of the FIFO topic {} out of "
        "order.",
        topic);
    wording.commands.push_back(with_name("group set", group, "--fifo"));
  }
  for (std::string& command : wording.commands) {
    command = fmt::format("{} {}", tool, command);
  }
  return wording;
}

void write_diagnosis(proto::JsonWriter& out, const Diagnosis& diagnosis, const Wording& wording) {
  const Facts& f = diagnosis.facts;
  out.key("diagnosis").begin_object().member("verdict", name_of(diagnosis.verdict));
  out.member("cause", name_of(diagnosis.cause)).member("reason", name_of(diagnosis.reason));
  out.member("text", wording.text).member("advice", wording.advice).key("commands").begin_array();
  for (const std::string& command : wording.commands) {
    out.value(command);
  }
  out.end_array().member("window_ms", f.window_ms).member("lag", diagnosis.lag);
  out.member("members", f.members).member("delivered", f.delivered).member("retried", f.retried);
  out.member("duplicate_client_id", f.duplicate_id).member("silent_broker", f.silent_broker);
  out.member("set_aside", f.set_aside);
  out.member("unordered_topic", f.unordered_topic);
  write_details(out, diagnosis);
  write_losses(out, diagnosis);
  out.end_object();
}

std::string shell_word(std::string_view text) {
  const auto is_plain = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
           std::string_view("%+,-./:@_").find(c) != std::string_view::npos;
  };
  if (!text.empty() && std::ranges::all_of(text, is_plain)) {
    return std::string(text);
  }
  std::string word = "'";
  for (const char c : text) {
    word += c == '\'' ? std::string(R"('\'')") : std::string(1, c);
  }
  return word + "'";
}

}  // namespace tenon::lag

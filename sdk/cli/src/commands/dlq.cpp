// tenon dlq list|resend|discard
#include "commands/changes.h"
#include "commands/messages.h"
#include "report/table.h"
#include "report/times.h"

#include "tenon/base/escape.h"
#include "tenon/ops/dead_letters.h"
#include "tenon/proto/properties.h"
#include "tenon/proto/topics.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <vector>

namespace tenon::app {
namespace {

struct DlqCommand {
  std::string group{};
  std::string cluster{};
  std::vector<std::string> ids{};
  std::string topic{};
  std::string since{};
  std::string until{};
  std::int64_t rate = 0;
  bool all = false;
  bool with_resent = false;
  bool record = false;
  BodyFormat format{};
  Consent consent{};
};

ops::LetterFilter letter_filter(const DlqCommand& o) {
  ops::LetterFilter filter{.topic = o.topic};
  filter.since_ms = o.since.empty() ? filter.since_ms : time_of(o.since);
  filter.until_ms = o.until.empty() ? filter.until_ms : time_of(o.until);
  return filter;
}

/// Those that have dead letters of the group, or else all. Fails for an unknown group.
ops::Cluster brokers_with_letters(Cluster& cluster, const DlqCommand& o) {
  const std::string& group = o.group;
  const std::string topic = ops::dead_letter_topic(group);
  if (cluster.find_route(topic)) {
    return cluster.brokers_of_topic(topic, o.cluster);
  }
  if (!cluster.find_route("%RETRY%" + group) && cluster.admin().progress(group).value().empty()) {
    fail(sdk::Errc::kNotFound, fmt::format("consumer group {} has never consumed anything", group));
  }
  return cluster.brokers(o.cluster.empty() ? "" : cluster.choose(o.cluster));
}

int list_dlq_groups(const Context& context, Cluster& cluster) {
  Table table({"CONSUMER GROUP", ">DEAD LETTERS", ">NOT RESENT"});
  Json json;
  json.begin_array();
  ops::Cluster brokers = cluster.brokers();
  const auto topics = cluster.admin().topics().value();
  for (const std::string& topic : topics) {
    if (topic.starts_with(proto::kDlqPrefix)) {
      const std::string group = topic.substr(proto::kDlqPrefix.size());
      std::int64_t kept = 0;
      std::int64_t pending = 0;
      for (const ops::DeadLetterQueue& queue : must(ops::dead_letter_queues(brokers, group))) {
        kept += queue.kept();
        pending += queue.pending();
      }
      table.add(group, kept, pending);
      json.begin_object().field("group", group).field("messages", kept);
      json.field("not_resent", pending).end_object();
    }
  }
  print_line(context.json ? json.end_array().text() : table.text());
  return report_missing(context, brokers);
}

int list_dlq(const Context& context, const DlqCommand& o) {
  Cluster cluster(connect(context).value(), context.access);
  if (o.group.empty()) {
    return list_dlq_groups(context, cluster);
  }
  ops::Cluster brokers = brokers_with_letters(cluster, o);
  const auto queues = must(ops::dead_letter_queues(brokers, o.group));
  std::vector<ops::QueueRange> ranges;
  const ops::LetterFilter filter = letter_filter(o);
  for (const ops::DeadLetterQueue& queue : queues) {
    ops::QueueRange& range =
        ranges.emplace_back(must(filter.narrow(brokers, o.group, queue.range)));
    range.end = queue.range.end;
    range.begin = o.with_resent ? range.begin : std::clamp(queue.passed, range.begin, range.end);
  }
  ops::Reader reader(brokers, ops::dead_letter_topic(o.group), ranges, {});
  const auto stopped = [&] { return context.stop.wait(std::chrono::milliseconds(0)); };
  while (auto letter = must(reader.next())) {
    const ops::LetterState state = ops::state_of(queues, *letter);
    if ((!o.with_resent && state != ops::LetterState::kPending) ||
        state == ops::LetterState::kCarried || !filter.passes(*letter)) {
      continue;
    }
    letter->store_ms = ops::died_ms(*letter);
    std::string text = message_output(context, o.format, *letter, ops::to_string(state));
    if (!context.json && !o.format.raw && !o.format.lines) {
      const std::string_view topic = letter->property(proto::prop::kRetryTopic);
      text = fmt::format("{} topic={} {}",
                         time_text(letter->store_ms),
                         quote_if_needed(topic.empty() ? "?" : topic),
                         text);
    }
    if (stopped() || !write_output(text, stopped)) {
      break;
    }
  }
  return report_missing(context, brokers);
}

int change_letters(const Context& context, const DlqCommand& o, ops::LetterState to) {
  const bool unnamed = o.all || !o.topic.empty() || !o.since.empty() || !o.until.empty();
  if (unnamed == !o.ids.empty()) {
    return failed(
        context,
        "say which dead letters: --all or --id. --topic, --since and --until narrow --all down",
        kExitUsage);
  }
  const bool resends = to == ops::LetterState::kResent;
  const std::string_view done = ops::to_string(to);
  Cluster cluster(connect(context).value(), context.access);
  ops::Cluster brokers = brokers_with_letters(cluster, o);
  ops::LetterChange change{.group = o.group,
                           .to = to,
                           .filter = letter_filter(o),
                           .again = resends && !o.record,
                           .per_second = o.rate,
                           .now_ms = epoch_ms(std::chrono::system_clock::now())};
  if (!unnamed) {
    auto found = ops::find_letters(brokers, o.group, o.ids);
    if (found.has_error()) {
      found.error().detail += fmt::format("; nothing was {}", done);
    }
    change.letters = must(std::move(found));
  }
  const ops::Plan plan = must(ops::plan_dead_letters(brokers, change));
  must(brokers.demand_registered());
  const auto outcome =
      carry_out(context, resends ? o.consent : o.consent.asking_at_a_terminal(), brokers, plan);
  if (!outcome) {
    return kExitOk;
  }
  Json json;
  json.begin_object().field("group", o.group).field(done, outcome->messages).end_object();
  return print_line(context.json ? json.text()
                                 : fmt::format("{} {} {} consumer group {}",
                                               outcome->messages,
                                               done,
                                               resends ? "to" : "of",
                                               o.group));
}

void add_letter_filter(CLI::App& command, DlqCommand& o) {
  add_scope(command, "--topic,-t", o.topic, "Only those that were sent to this topic");
  command
      .add_option(
          "--since", o.since, "Only those that died at this time or later: 2026-11-30T06:59")
      ->check(check_moment);
  command.add_option("--until", o.until, "Only those that died at this time or before")
      ->check(check_moment);
}

CLI::App* add_letter_change(CLI::App& dlq, const char* name, const char* help, DlqCommand& o) {
  CLI::App* one = dlq.add_subcommand(name, help);
  one->add_option("GROUP", o.group, "Consumer group")->required();
  one->add_flag("--all", o.all, "All that are neither resent nor discarded");
  one->add_option("--id", o.ids, "The message with this id; may be repeated");
  add_letter_filter(*one, o);
  add_scope(*one, "--cluster", o.cluster, "Only in this cluster");
  return one;
}

}  // namespace

void add_dlq(CLI::App& app, Context& context) {
  const auto o = std::make_shared<DlqCommand>();
  CLI::App* dlq = app.add_subcommand("dlq", "List, resend and discard dead letters");
  dlq->require_subcommand(1);
  CLI::App* one = dlq->add_subcommand(
      "list", "The consumer groups with dead letters, or the dead letters of one");
  CLI::Option* group = one->add_option("GROUP", o->group, "Consumer group");
  one->add_flag("--with-resent", o->with_resent, "Also those that are resent or discarded")
      ->needs(group);
  add_letter_filter(*one, *o);
  for (const char* flag : {"--topic", "--since", "--until"}) {
    one->get_option(flag)->needs(group);
  }
  add_body_format(*one, context, o->format);
  set_run(*one, context, o, list_dlq);

  one = add_letter_change(
      *dlq, "resend", "Deliver dead letters again (redrive), to their consumer group only", *o);
  one->add_flag(
      "--record", o->record, "With --id: resend only if it is not yet resent or discarded");
  one->add_option("--rate", o->rate, "Messages a second at most; 0: no limit")
      ->check(CLI::NonNegativeNumber);
  add_consent(*one, o->consent);
  set_run(*one, context, o, [](const Context& c, const DlqCommand& options) {
    return change_letters(c, options, ops::LetterState::kResent);
  });

  one = add_letter_change(
      *dlq, "discard", "Mark dead letters as discarded, so that nobody resends them", *o);
  add_consent(*one, o->consent);
  set_run(*one, context, o, [](const Context& c, const DlqCommand& options) {
    return change_letters(c, options, ops::LetterState::kDiscarded);
  });
}

}  // namespace tenon::app

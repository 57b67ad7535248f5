// tenon archive flush
#include "commands/archive.h"
#include "commands/changes.h"
#include "remote/cluster.h"

#include "tenon/base/escape.h"
#include "tenon/ops/changes.h"

#include <fmt/format.h>

#include <utility>

namespace tenon::app {
namespace {

struct FlushCommand {
  std::string cluster{};
  std::string broker{};
  std::string wait = "10m";
};

/// How far one broker group has come.
struct Flush {
  proto::KvTable ticket{{"flush", "0"}};
  bool done = false;
  std::int64_t topics = 0;
  std::int64_t later_messages = 0;
  std::string catalog{};
  std::string problem{};
};

/// @return a failure if asking again will not help
ops::Result<> go_on_flushing(const ops::Cluster& brokers, const std::string& name, Flush& flush) {
  const auto json = brokers.call_json(name, {proto::RequestCode::kGetRetention, flush.ticket});
  if (!json) {
    if (json.error().code == Errc::kDenied) {
      return json.error();
    }
    if (json.error().code == Errc::kUnsupported) {
      return Error{Errc::kUnsupported, name + " cannot flush: it runs without tenon.archive"};
    }
    flush = {.problem = json.error().detail};  // another master may follow
    return ok();
  }
  const proto::JsonNode root = json.value().root();
  for (const char* field : {"flush", "flushEnd"}) {
    flush.ticket[field] = std::to_string(root[field].integer().value_or(0));
  }
  flush.done = root["done"].boolean().value_or(false);
  flush.topics = root["topics"].integer().value_or(0);
  flush.later_messages = root["unarchivedMessages"].integer().value_or(0);
  flush.catalog = root["catalog"].string();
  flush.problem = root["problem"].string();
  return ok();
}

std::string flush_text(const Flush& flush) {
  if (flush.topics == 0) {
    return "no topic is archived";
  }
  const std::string text =
      fmt::format("{} flushed to catalog {}", ops::counted(flush.topics, "topic"), flush.catalog);
  return flush.later_messages == 0 ? text
                                   : fmt::format("{}; not archived: {} that came meanwhile",
                                                 text,
                                                 ops::counted(flush.later_messages, "message"));
}

int show_flushes(const Context& context, const std::map<std::string, Flush>& flushes) {
  Json json;
  json.begin_object().key("brokers").begin_array();
  std::string text;
  for (const auto& [name, flush] : flushes) {
    if (!flush.done) {
      return failed(context,
                    escape_controls(fmt::format(
                        "{} is not flushed: {}",
                        name,
                        flush.problem.empty() ? "its uploads are still running" : flush.problem)));
    }
    json.begin_object().field("broker", name).field("topics", flush.topics);
    json.field("catalog", flush.catalog).field("later_messages", flush.later_messages).end_object();
    text += (text.empty() ? "" : "\n") + escape_controls(name + ": " + flush_text(flush));
  }
  return print_line(context.json ? json.end_array().end_object().text() : text);
}

int flush_archives(const Context& context, const FlushCommand& o) {
  Cluster cluster(connect(context).value(), context.access);
  const std::string cluster_name = cluster.choose(o.cluster);
  const auto deadline = std::chrono::steady_clock::now() + duration_of(o.wait);
  std::map<std::string, Flush> flushes;
  for (bool done = false; !done;) {
    ops::Cluster brokers = cluster.brokers(cluster_name);
    if (flushes.empty()) {
      must(brokers.narrow(o.broker));
      for (const ops::Broker& broker : brokers.brokers()) {
        flushes.try_emplace(broker.name);
      }
    }
    done = true;
    for (auto& [name, flush] : flushes) {
      const std::string told = flush.problem;
      if (!flush.done) {
        must(go_on_flushing(brokers, name, flush));
      }
      if (!flush.done && !flush.problem.empty() && flush.problem != told) {
        print_note(escape_controls(fmt::format("waiting for {}: {}", name, flush.problem)));
      }
      done = done && flush.done;
    }
    done = done || context.stop.wait(std::chrono::milliseconds(300)) ||
           std::chrono::steady_clock::now() >= deadline;
  }
  return show_flushes(context, flushes);
}

}  // namespace

void add_archive_flush(CLI::App& archive, Context& context) {
  const auto o = std::make_shared<FlushCommand>();
  CLI::App& flush = *archive.add_subcommand(
      "flush", "Upload the messages and offsets of archived topics now, as before a move");
  add_scope(flush, "--broker-name,--broker", o->broker, "Name of a broker group; default: all");
  flush.add_option("--cluster", o->cluster, "Cluster; default: the only one");
  flush.add_option("--wait", o->wait, "How long to wait for the upload; then exit code 1 [10m]")
      ->check(check_duration);
  flush.footer("Example:\n  tenon archive flush --broker-name broker-a");
  set_run(flush, context, o, flush_archives);
}

}  // namespace tenon::app

// tenon store resend
#include "commands/broker_link.h"
#include "commands/store.h"
#include "local/store_owner.h"
#include "remote/cluster.h"

#include "tenon/base/clock.h"
#include "tenon/base/escape.h"
#include "tenon/base/file.h"
#include "tenon/base/text.h"
#include "tenon/ops/backlog.h"
#include "tenon/ops/changes.h"
#include "tenon/ops/reader.h"
#include "tenon/ops/status.h"
#include "tenon/proto/cut_tail.h"
#include "tenon/proto/unconfirmed.h"
#include "tenon/store_tool/log_walk.h"
#include "tenon/store_tool/tail.h"

#include <fmt/format.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <map>
#include <set>

#include <sys/file.h>
#include <unistd.h>

namespace tenon::app {
namespace {

using store_tool::TailMessage;

struct ResendCommand {
  std::string path{};
  std::string address{};
  bool dry_run = false;
  bool force = false;
  bool misplaced = false;
  std::string log_folder{};
};

/// The file .resent, with a line for each message of its directory that was sent. A line begins with
/// its version. One that is torn or unknown matches no message, which is then sent again.
class ResentJournal {
 public:
  ResentJournal(const std::filesystem::path& directory, bool writes)
      : path_(directory / ".resent") {
    if (writes) {
      file_.reset(std::fopen(path_.c_str(), "ae"));
      check(file_ != nullptr);
      if (::flock(::fileno(file_.get()), LOCK_EX | LOCK_NB) != 0) {
        fail(sdk::Errc::kInvalidArgument, "another tenon store resend uses " + path_.string());
      }
    }
    if (auto text = read_whole_file(path_); text || text.error().code != Errc::kNotFound) {
      for (std::string& line : split_list(must(std::move(text)), "\n")) {
        lines_.insert(std::move(line));
      }
    }
  }

  bool has(const TailMessage& m) const { return lines_.contains(line_of(m)); }
  void add(const TailMessage& m) {
    const std::string& line = *lines_.insert(line_of(m)).first;
    check(!file_ ||
          (std::fprintf(file_.get(), "\n%s", line.c_str()) > 0 && std::fflush(file_.get()) == 0));
  }
  void sync() const { check(!file_ || ::fdatasync(::fileno(file_.get())) == 0); }

 private:
  struct Close {
    void operator()(std::FILE* file) const { std::fclose(file); }
  };
  static std::string line_of(const TailMessage& m) {
    return fmt::format("1 {} {} {}", m.stored.phys_offset, m.stored.store_ms, m.stored.body_crc);
  }
  void check(bool done) const {
    if (!done) {
      const std::string why = std::strerror(errno);
      fail(sdk::Errc::kInvalidArgument,
           fmt::format("cannot record what is sent in {}: {}", path_.string(), why));
    }
  }

  std::filesystem::path path_;
  std::unique_ptr<std::FILE, Close> file_{};
  std::set<std::string> lines_{};
};

/// Of a store, those in diverged/ and those that repairs have left; in the order of the log.
std::vector<std::filesystem::path> tail_files(const std::filesystem::path& path) {
  namespace fs = std::filesystem;
  const auto begin_of = [](const fs::path& p) { return proto::tail_begin(p.filename().string()); };
  std::error_code error;
  if (fs::is_regular_file(path, error)) {
    if (!begin_of(path)) {
      fail(sdk::Errc::kInvalidArgument,
           path.string() + " is no part of a log: its name does not begin with a position");
    }
    return {path};
  }
  std::vector<fs::path> files;
  for (fs::directory_iterator it(path, error); !error && it != end(it); it.increment(error)) {
    const std::string name = it->path().filename().string();
    const fs::path below = name.starts_with("repair-") ? it->path() / "commitlog" : it->path();
    if (std::error_code absent;
        name == "diverged" || (below != it->path() && fs::exists(below, absent))) {
      std::ranges::copy(tail_files(below), std::back_inserter(files));
    } else if (begin_of(below) && !name.ends_with(".tmp") && !it->is_directory(absent)) {
      files.push_back(below);
    }
  }
  if (error) {
    fail(sdk::Errc::kInvalidArgument,
         fmt::format("cannot read {}: {}", path.string(), error.message()));
  }
  std::ranges::sort(files, {}, [&](const fs::path& p) { return std::pair(begin_of(p), p); });
  return files;
}

/// Whether the record's queue has an earlier record at its offset.
bool is_misplaced(const store_tool::Folder& folder, const proto::MessageView& m) {
  const auto* queue = folder.find_queue(m.topic, static_cast<std::uint32_t>(m.queue_id));
  if (queue == nullptr || folder.is_deleted(m)) {
    return false;
  }
  const bool is_simple = queue->type == store_tool::QueueType::kSimple;
  const auto there =
      unit_at(*queue, is_simple ? m.queue_offset : first_unit_from(*queue, m.queue_offset));
  return there && !there->unit.is_end() && std::cmp_less(there->unit.phys, m.phys_offset);
}

class Resender {
 public:
  Resender(const Context& context, const ResendCommand& options, ops::Cluster master)
      : context_(context),
        o_(options),
        master_(std::move(master)),
        name_(master_.brokers().front().name) {}

  void resend_file(const std::filesystem::path& path);
  /// @return the number of segments that have some
  std::size_t resend_misplaced();
  int report(std::size_t files) const;

 private:
  struct Target {
    std::optional<proto::TopicConfig> config{};
    std::uint64_t deleted_at = 0;
  };
  ops::Result<Target> target_of(const std::string& topic);
  bool is_queued(const ops::Message& theirs) const;
  bool master_has(const TailMessage& m) const;
  void resend(const store_tool::Tail& tail, ResentJournal& journal);
  ops::Result<> handle(const store_tool::Tail& tail, const TailMessage& m, ResentJournal& journal);
  ops::Result<> send_again(const TailMessage& m, std::int32_t queues);

  const Context& context_;
  const ResendCommand& o_;
  const ops::Cluster master_;
  const std::string name_;
  std::map<std::string, Target> targets_{};
  std::uint64_t sent_ = 0;
  std::uint64_t unconfirmed_ = 0;
  std::uint64_t present_ = 0;
  std::uint64_t deleted_ = 0;
  std::uint64_t damaged_ = 0;
  std::uint64_t rejected_ = 0;
  std::map<std::string, std::string> reasons_{};  ///< the first of each topic
};

ops::Result<Resender::Target> Resender::target_of(const std::string& topic) {
  if (!targets_.contains(topic)) {
    ops::Cluster probe = master_;  // a rejection leaves no broker missing
    TENON_TRY(const auto configs, ops::topic_configs(probe, topic));
    const ops::Request request{
        proto::RequestCode::kGetMaxOffset,
        {{"topic", topic}, {"queueId", "0"}, {std::string(proto::kDeletedAtField), "true"}}};
    TENON_TRY(const auto end, master_.call(name_, request));
    targets_[topic] = {
        configs.empty() ? std::nullopt : std::optional(configs.begin()->second),
        static_cast<std::uint64_t>(end.field_long(proto::kDeletedAtField).value_or(0))};
  }
  return targets_.at(topic);
}

bool Resender::is_queued(const ops::Message& theirs) const {
  const ops::QueueRange one{name_, theirs.queue, theirs.offset, theirs.offset + 1};
  const auto there = ops::read_one(master_, theirs.topic, one, theirs.offset, {.as_stored = true});
  return there && there.value() && there.value()->phys == theirs.phys;
}

/// A master that cannot or may not show the message counts as lacking it.
bool Resender::master_has(const TailMessage& m) const {
  const ops::BodyLimit raw{.as_stored = true};
  const std::string id(proto::find_property(m.properties, proto::prop::kUniqKey).value_or(""));
  const auto is_it = [&](const ops::Message& theirs) {
    return theirs.born_ms == m.stored.born_ms && theirs.body == as_text(m.stored.body) &&
           theirs.property(proto::prop::kUniqKey) == id &&
           theirs.reconsume_times == m.stored.reconsume_times &&
           (theirs.topic == m.topic || theirs.property(proto::prop::kRealTopic) == m.topic) &&
           (!o_.misplaced || is_queued(theirs));
  };
  if (const auto same = ops::message_at(master_, name_, m.stored.phys_offset, raw);
      same && same.value() && same.value()->store_ms == m.stored.store_ms && is_it(*same.value())) {
    return true;
  }
  if (!o_.misplaced && m.origin && m.origin->offset < INT64_MAX) {
    const auto [topic, queue_id, offset] = *m.origin;
    const auto waiting = ops::read_one(
        master_, std::string(topic), {name_, queue_id, offset, offset + 1}, offset, raw);
    if (waiting && waiting.value() && is_it(*waiting.value())) {
      return true;
    }
  }
  if (id.empty()) {
    return false;
  }
  // It may have been sent from the same tail of another replica.
  const auto found = master_.call(name_,
                                  {proto::RequestCode::kQueryMessage,
                                   {{"topic", std::string(m.topic)},
                                    {"key", id},
                                    {"maxNum", "8"},
                                    {"beginTimestamp", "0"},
                                    {"endTimestamp", std::to_string(INT64_MAX)},
                                    {"_UNIQUE_KEY_QUERY", "true"}}});
  const auto all = ops::decode_messages(found ? found.value().body : "", name_, raw);
  return all && std::ranges::any_of(all.value(), [&](const ops::Message& theirs) {
           return theirs.queue == m.queue_id && is_it(theirs);
         });
}

ops::Result<> Resender::send_again(const TailMessage& m, std::int32_t queues) {
  // A broker gives up an old half message without a check-back.
  const bool is_half = (m.sys_flag & proto::sys_flag::kTransactionPrepared) != 0;
  const std::int64_t born_ms = is_half ? system_clock().wall_ms() : m.stored.born_ms;
  const auto group = proto::find_property(m.properties, proto::prop::kProducerGroup);
  ops::Request request{
      proto::RequestCode::kSendMessage,
      {{"producerGroup", std::string(group.value_or("TENON_CONSOLE"))},
       {"topic", std::string(m.topic)},
       {"defaultTopic", std::string(proto::holds_failed_messages(m.topic) ? "TBW102" : m.topic)},
       {"defaultTopicQueueNums", "1"},
       {"queueId", std::to_string(m.queue_id % std::max(queues, 1))},
       {"sysFlag", std::to_string(m.sys_flag)},
       {"bornTimestamp", std::to_string(born_ms)},
       {"flag", std::to_string(m.stored.flag)},
       {"properties", m.properties},
       {"reconsumeTimes", std::to_string(m.stored.reconsume_times)},
       {"maxReconsumeTimes", std::to_string(INT32_MAX)}},
      {},
      std::string(as_text(m.stored.body))};
  TENON_TRY(master_.call(name_, std::move(request)));
  return ok();
}

ops::Result<> Resender::handle(const store_tool::Tail& tail,
                               const TailMessage& m,
                               ResentJournal& journal) {
  if (journal.has(m)) {
    ++present_;
    return ok();
  }
  TENON_TRY(const Target target, target_of(std::string(m.topic)));
  const std::uint64_t deleted_here = tail.deleted_at(m.topic);
  const bool deleted_since = target.deleted_at > 0 && target.deleted_at >= tail.begin() &&
                             target.deleted_at != deleted_here;
  if (!o_.force && (deleted_since || std::cmp_less(m.stored.phys_offset, deleted_here))) {
    ++deleted_;
    return ok();
  }
  if (master_has(m)) {
    ++present_;
    return ok();
  }
  if (!target.config && !proto::holds_failed_messages(m.topic)) {
    return Error{Errc::kConflict, "the master lacks the topic; create it"};
  }
  if (target.config && ops::is_compacted(*target.config) && !o_.force) {
    return Error{
        Errc::kConflict,
        "it is compacted, so an old value could replace a newer one; --force accepts that"};
  }
  if (!o_.dry_run) {
    TENON_TRY(send_again(m, target.config ? target.config->write_queue_count : 1));
  }
  journal.add(m);
  ++sent_;
  return ok();
}

void Resender::resend_file(const std::filesystem::path& path) {
  const auto file = must(store_tool::ReadFile::open(path.string()));
  ResentJournal journal(path.parent_path(), !o_.dry_run);
  // A segment ends with zeros, of which a record without properties has two.
  const std::size_t size = file->bytes().size();
  const auto bytes = file->bytes().first(std::min<std::size_t>(size, file->data_end(0, size) + 2));
  const store_tool::Tail tail(std::as_bytes(bytes),
                              proto::tail_begin(path.filename().string()).value_or(0));
  resend(tail, journal);
}

std::size_t Resender::resend_misplaced() {
  const auto folder =
      must(open_store({.root = o_.path, .log_folder = o_.log_folder, .snapshot = true}));
  const store_tool::Sequence& log = folder->log();
  ResentJournal journal(o_.path, !o_.dry_run);
  std::set<std::uint64_t> segments;
  std::uint64_t frames = 0;
  store_tool::LogWalk walk(log, log.first_base(), false);
  for (store_tool::Frame frame; walk.next(frame);) {
    if (++frames % 4096 == 0 && context_.stop.wait(std::chrono::milliseconds(0))) {
      fail(sdk::Errc::kInvalidArgument, "interrupted; run the command again for the rest");
    }
    damaged_ += frame.kind == store_tool::Frame::Kind::kDamage ? 1U : 0U;
    if (frame.has_record() && is_misplaced(*folder, frame.record)) {
      segments.insert(frame.at / log.file_bytes());
      resend({std::as_bytes(log.at(frame.at, frame.bytes)), frame.at}, journal);
    }
  }
  return segments.size();
}

void Resender::resend(const store_tool::Tail& tail, ResentJournal& journal) {
  damaged_ += tail.for_each([&](const TailMessage& m) {
    const ops::Result<> done = context_.stop.wait(std::chrono::milliseconds(0))
                                   ? ops::Result<>(Error{Errc::kCancelled, "interrupted"})
                                   : handle(tail, m, journal);
    if (done) {
      return;
    }
    const ops::Failure& why = done.error();
    if (const auto cause = proto::unconfirmed_cause(why.response)) {
      ++unconfirmed_;  // It is in the master's log, so the order holds.
      reasons_.try_emplace(std::string(m.topic), *cause);
      return;
    }
    // After a failure that passes, later messages would overtake this one.
    if (why.code == Errc::kBusy || why.code == Errc::kNotReady ||
        (why.response < 0 && why.code != Errc::kConflict)) {
      journal.sync();
      fail(sdk::Errc::kInvalidArgument,
           fmt::format("stopped after {}: {}; run the command again for the rest",
                       ops::counted(sent_, "message"),
                       why.detail));
    }
    ++rejected_;
    reasons_.try_emplace(std::string(m.topic), why.detail);
  });
  journal.sync();
}

int Resender::report(std::size_t files) const {
  if (context_.json) {
    Json json;
    json.begin_object().field("dry_run", o_.dry_run).field("files", files).field("sent", sent_);
    json.field("unconfirmed", unconfirmed_).field("present", present_).field("deleted", deleted_);
    print_line(json.field("rejected", rejected_).field("damaged", damaged_).end_object().text());
  } else {
    print_line(fmt::format("{} {} from {}; the master already has {}",
                           o_.dry_run ? "would send" : "sent",
                           ops::counted(sent_, "message"),
                           ops::counted(files, "file"),
                           present_));
  }
  for (const auto& [count, what] :
       {std::pair(unconfirmed_, "not confirmed, so keep the files and run the command again later"),
        std::pair(deleted_, "not sent without --force, because their topic was deleted since"),
        std::pair(damaged_, "damaged places, whose messages cannot be sent"),
        std::pair(rejected_, "not sent, and left for the next run")}) {
    if (count > 0) {
      print_note(fmt::format("{}: {}", what, count));
    }
  }
  for (const auto& [topic, reason] : reasons_) {
    print_note(escape_controls(fmt::format("topic {}: {}", topic, reason)));
  }
  return rejected_ + damaged_ + unconfirmed_ > 0 ? kExitFailed : kExitOk;
}

/// A broker that does not tell its role, such as RocketMQ's, is taken for the master.
ops::Broker master_behind(const Context& context, const std::string& address) {
  const auto status = must(BrokerLink::open(context.access)).status(address);
  if (!status || status.value().root()["role"].string() == "master") {
    return {address, address};
  }
  const std::string master(status.value().root()["master"].string());
  if (master.empty()) {
    fail(sdk::Errc::kInvalidArgument, address + " is a replica that knows no master");
  }
  return {master, master};
}

int resend_tails(const Context& context, const ResendCommand& o) {
  const auto files = tail_files(o.path);
  if (const auto owner = o.dry_run ? Result<>(ok()) : create_files_as_owner_of(o.path); !owner) {
    return failed(context, owner.error().detail);
  }
  const auto address = chosen_broker(context, o.address);
  if (!address) {
    return kExitUsage;
  }
  Cluster cluster(connect(context).value(), context.access);
  Resender resender(context, o, cluster.brokers_at({master_behind(context, *address)}));
  if (o.misplaced) {
    return resender.report(resender.resend_misplaced());
  }
  for (const std::filesystem::path& file : files) {
    resender.resend_file(file);
  }
  return resender.report(files.size());
}

}  // namespace

void add_store_resend(CLI::App& store, Context& context) {
  const auto o = std::make_shared<ResendCommand>();
  CLI::App* c = store.add_subcommand(
      "resend",
      "Send the messages that were truncated from a log to the "
      "master, once; exit code 1 if some are rejected, unconfirmed or damaged");
  c->add_option(
       "PATH", o->path, "A store, which may be in use; or parts of a log: a directory or file")
      ->required();
  c->add_option(
      "--broker", o->address, "Any broker of its broker group, host:port; default: the only one");
  c->add_flag("--dry-run", o->dry_run, "Only count what the master lacks");
  c->add_flag(
      "--force", o->force, "Also send to compacted topics, and to those that were created again");
  auto* misplaced = c->add_flag(
      "--misplaced",
      o->misplaced,
      "Instead, send the store's messages that have the queue offset of an earlier one");
  c->add_option("--commitlog-folder",
                o->log_folder,
                "All directories of the log, between commas, if it is not commitlog in PATH")
      ->needs(misplaced);
  set_run(*c, context, o, resend_tails);
}

}  // namespace tenon::app

#include "mirror.h"

#include "tenon/base/check.h"
#include "tenon/base/endian.h"
#include "tenon/base/log.h"
#include "tenon/feature/dispatch.h"
#include "tenon/feature/log_scan.h"
#include "tenon/feature/put.h"
#include "tenon/ops/changes.h"
#include "tenon/proto/mirror.h"
#include "tenon/proto/topics.h"

#include <fmt/format.h>

#include <algorithm>
#include <thread>

namespace tenon::mirror {
namespace {

using namespace std::chrono_literals;

constexpr auto kTickPeriod = 50ms;
constexpr auto kPublishPeriod = 250ms;
constexpr auto kCursorPeriod = 10s;
constexpr auto kSavePeriod = 60s;
constexpr std::uint64_t kTableRounds = 60;  // Denied tables are requested once in so many rounds.

}  // namespace

Mirror::Mirror(Shared& shared)
    : shared_(shared),
      local_(shared.local),
      source_(
          shared.options, std::string(local_.broker().text("broker.name")), shared.inbox, [this] {
            tick();
          }) {}

void Mirror::load() {
  auto state = read_state(local_.log(), saved_end_);
  if (!state) {
    unreadable_ = state.error().detail;
    return;
  }
  state_ = std::move(state).value();
  if (const Names marked = local_.marked_topics(); !state_.is_active() && !marked.empty()) {
    unreadable_ = "the log has lost the state of " + ops::some_names(marked);
    return;
  }
  unreadable_.clear();
  for (Topics* topics : {&state_.topics, &state_.waiting}) {
    for (auto& [name, topic] : *topics) {
      topic.serial = topics == &state_.topics ? ++serial_ : 0;
    }
  }
  if (state_.is_active()) {
    replay(saved_end_);
    state_.changed = true;
  }
  for (auto& [name, group] : state_.groups) {
    group.promoted_ns = now_ns();
    for (const auto& [topic, queues] : group.handed_over) {
      for (const auto& [id, offset] : queues) {
        if (group.phase == Phase::kOpening || local_.offset(name, topic, id) < offset) {
          local_.commit(name, topic, id, offset);
        }
      }
    }
  }
}

void Mirror::replay(std::uint64_t from) {
  feature::scan_log(
      local_.log(), from, shared_.inbox.closed(), [this](const proto::MessageView& m) {
        if (m.prepared_offset < kProgressBit) {
          return;
        }
        if (m.topic == kWaitingTopic || m.topic == proto::kTimerTopic) {
          waiting_.replay(m);
        } else if (Topic* const topic = state_.find(m.topic)) {
          Queue& queue = topic->queues[static_cast<std::uint32_t>(m.queue_id)];
          queue.last = mark_in(m, topic->since);
          queue.next = queue.last.offset + 1;
        }
      });
  abandoned_ = shared_.inbox.closed();  // An interrupted replay leaves the cursors incomplete.
}

Result<> Mirror::save(bool kept) {
  if (abandoned_) {
    return Error{Errc::kBusy, "the mirror starts over from the log"};
  }
  for (auto& [name, topic] : state_.topics) {
    topic.complete_ms = complete_ms_of(topic);
  }
  std::string body = encode(state_);
  if (body.size() > local_.log().info().segment_bytes / 2) {
    body = encode(state_, false);  // A mirror with small segments must go on too.
  }
  feature::Broker& broker = local_.broker();
  const tenon_append_result put = feature::put_message(broker.log(),
                                                       {.topic = kStateTopic,
                                                        .born_ms = broker.wall_ms(),
                                                        .born_host = broker.store_host(),
                                                        .store_host = broker.store_host(),
                                                        .body = as_bytes(body)});
  saved_ns_ = now_ns();
  if (put.status < 0) {
    const bool never = feature::is_permanent_failure(put.status);
    return Error{never ? Errc::kLimit : Errc::kBusy,
                 fmt::format("the mirror's state of {} bytes cannot be stored: {}",
                             body.size(),
                             never ? "it is too large for a log file"
                                   : to_string(static_cast<Errc>(put.status)))};
  }
  saved_end_ = put.phys + put.bytes;
  state_.changed = state_.moved = false;
  if (kept && !broker.log().await_kept(saved_end_)) {
    return Error{Errc::kTimeout, "the disk or the replicas have not confirmed the mirror's state"};
  }
  return ok();
}

/// An order takes effect only once the log has the new state. The sends that it admits are stored
/// after that record, so no fail-over keeps them and loses the state.
Result<> Mirror::save_order() {
  const Result<> saved = save(true);
  abandoned_ = abandoned_ || (!saved && saved.error().code != Errc::kTimeout);
  publish();
  return saved;
}

void Mirror::publish() {
  if (abandoned_) {
    return;
  }
  published_ns_ = now_ns();
  Report report = report_of(state_, published_ns_);
  report.master = source_.master();
  const auto grace_period = std::max<std::chrono::nanoseconds>(3 * shared_.options.interval, 5s);
  if (state_.is_active() && !state_.ending &&
      std::chrono::nanoseconds(published_ns_ - succeeded_ns_) > grace_period) {
    // An unfinished round either waits for a frozen source or has much local work.
    const bool silent = source_.silence() > grace_period;
    report.problem = problem_.empty() && silent ? "the source does not respond" : problem_;
    for (auto& [name, row] : report.topics) {
      row.lag = silent ? std::nullopt : row.lag;
    }
  }
  report.unreleased = unreleased_;
  report.unreadable = unreadable_;
  shared_.latest.publish(std::move(report));
}

void Mirror::tick() {
  const auto since = [now = now_ns()](std::uint64_t then) {
    return std::chrono::nanoseconds(now - then);
  };
  if (since(ticked_ns_) < kTickPeriod || !state_.is_active() || abandoned_) {
    return;
  }
  if (std::string why = why_unprotected(state_); why != state_.unprotected) {
    state_.changed = state_.changed || why.empty() != state_.unprotected.empty();
    state_.unprotected = std::move(why);
  }
  // The state's record must stay within the last two segments, which also bounds the replay.
  const feature::Log& log = local_.log();
  const bool log_has_grown = log.log_bounds().frame_end - saved_end_ > log.info().segment_bytes / 2;
  const bool saves = log_has_grown || state_.changed ||
                     since(saved_ns_) > (state_.moved ? kCursorPeriod : kSavePeriod);
  const bool publishes = since(published_ns_) >= kPublishPeriod;
  copier_.tick();
  commit_pending();
  if (const Result<> saved = saves ? save() : ok(); !saved) {
    problem_ = saved.error().detail;
  }
  if (publishes) {
    publish();
  }
  ticked_ns_ = now_ns();  // The period starts now, so a slow tick leaves time for other work.
}

Result<> Mirror::locate(const Patterns& topics) {
  const Result<> located = source_.locate(topics.all);
  for (const std::string& name : source_.broker_groups()) {
    if (state_.is_active() && state_.source_groups.insert(name).second) {
      state_.changed = true;
    }
  }
  TENON_TRY(located);
  if (source_.master() == checked_master_) {
    return ok();
  }
  proto::Command request{.code = proto::MirrorCode::kStatus};
  const bool own_address = source_.master() == proto::to_string(local_.broker().store_host());
  TENON_TRY(const auto response, source_.ask(request.set("brief", "true")));
  if (own_address || response.field("instance") == shared_.instance) {
    return Error{Errc::kInvalid, "the source is this broker; namesrv must name another cluster"};
  }
  checked_master_ = source_.master();
  return ok();
}

Result<> Mirror::round() {
  TENON_TRY(locate(state_.topic_patterns));
  // The progress is read first, so that the catalog has the topics of those deliveries.
  TENON_TRY(waiting_.read_progress());
  const std::uint64_t read_ns = now_ns();
  TENON_TRY(const Catalog catalog,
            read_catalog(source_,
                         state_.topic_patterns,
                         state_.group_patterns,
                         from_tables_ || ++rounds_ % kTableRounds == 0));
  from_tables_ = catalog.from_tables;
  TENON_TRY(waiting_.read_levels());
  Result<> trimmed = waiting_.trim();  // A failure here must not stop the copying.
  discover_groups(catalog);
  discover_topics(catalog, false);
  sync_waiting(catalog);
  if (state_.changed) {
    TENON_TRY(save());  // The stored state must name a topic before the log has its messages.
    publish();          // on_send() must know a topic before it has the attribute.
  }
  TENON_TRY(sync_topics(catalog));
  TENON_TRY(sync_groups(catalog, read_ns));
  TENON_TRY(waiting_.read_deletions());
  waiting_.confirm_progress();
  return trimmed;
}

/// The call completes a promotion or the end of the mirror. It sends no request to the source.
Result<> Mirror::finish() {
  TENON_TRY(open_groups());
  if (waiting_.has_release()) {
    const Result<> released = waiting_.release();
    unreleased_ =
        released || released.error().code == Errc::kCancelled ? "" : released.error().detail;
    TENON_TRY(released);
  }
  if (!state_.ending) {
    return ok();
  }
  for (const std::string& name : local_.marked_topics()) {
    if (const auto config = local_.topic(name)) {
      TENON_TRY(local_.set_topic(*config, {{fmt::format("-{}", proto::kMirrorAttribute), ""}}));
    }
  }
  State ended{.moved_groups = state_.moved_groups, .moved_topics = state_.moved_topics};
  for (const auto& [name, topic] : state_.topics) {
    if (topic.is_ours() && topic.group.empty()) {
      ended.moved_topics.insert(name);
    }
  }
  for (const auto& [name, group] : state_.groups) {
    TENON_CHECK(group.phase != Phase::kOpening, "the mirror ends before {} can consume", name);
    if (group.is_promoted()) {
      ended.moved_groups.insert(name);
    }
  }
  state_ = std::move(ended);
  unreadable_.clear();
  log_info("mirror", "the mirror has ended");
  return save_order();
}

/// The call stores at the end of the log what holds the part that retention wants to delete.
Result<> Mirror::relieve() {
  const std::uint64_t below = shared_.wanted_below;
  if (below == relieved_below_ || !unreadable_.empty()) {
    return ok();
  }
  TENON_TRY(state_.is_active() ? waiting_.carry(below) : ok());
  const bool is_in_the_way = saved_end_ <= below && local_.end_of(kStateTopic, 0) > 0;
  TENON_TRY(state_.changed || is_in_the_way ? save() : ok());
  relieved_below_ = below;
  return ok();
}

void Mirror::run() {
  Inbox& inbox = shared_.inbox;
  // The queues must first show what an earlier Mirror of this tenure has stored.
  while (!feature::wait_dispatched(local_.log()) && !inbox.closed()) {
    std::this_thread::sleep_for(kTickPeriod);
  }
  load();
  publish();
  bool round_due = true;
  while (!inbox.closed() && !abandoned_) {
    source_.defer_orders(true);
    if (const auto order = inbox.take_order()) {
      serve(*order);
      round_due = true;
      continue;
    }
    const std::chrono::nanoseconds waited(now_ns() - round_ns_);
    if (std::exchange(compares_, false) || round_due || waited >= shared_.options.interval ||
        (waited >= 1s && copier_.take_failure())) {
      if (!unreadable_.empty() && !state_.ending) {
        load();
      }
      Result<> done = finish();
      source_.defer_orders(false);
      if (state_.is_active() && !state_.ending && !abandoned_) {
        const Result<> followed = round();
        done = done ? followed : done;
      }
      const Result<> relieved = relieve();  // It needs no source.
      done = done ? relieved : done;
      round_due = !done && done.error().code == Errc::kCancelled;
      if (!round_due) {
        problem_ = done ? "" : done.error().detail;
        round_ns_ = now_ns();
        succeeded_ns_ = done ? round_ns_ : succeeded_ns_;
      }
      publish();
    }
    // The result is not needed, because the loop checks the inbox itself.
    static_cast<void>(source_.handle_events(kTickPeriod).has_value());
  }
}

}  // namespace tenon::mirror

#include "pop_service.h"

#include "lite_probe.h"
#include "reconcile.h"
#include "settle.h"

#include "tenon/base/log.h"
#include "tenon/plugin/views.hpp"
#include "tenon/proto/topics.h"
#include "tenon/record/convert.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <exception>

#include <malloc.h>
#include <pthread.h>

namespace tenon::pop {
namespace {

constexpr std::size_t kEntriesWorthTrim = 1'000;
constexpr std::int64_t kSweepEveryMs = 1'000;
constexpr std::int64_t kIdleWaitMs = 3'600'000;
/// For the owners of leases to find a new master.
constexpr std::int64_t kPromotionGraceMs = 15'000;
constexpr std::size_t kUnreadRequestsMax = 1024;
constexpr std::size_t kOutboxBytes = std::size_t{4} << 20;
constexpr std::chrono::milliseconds kAdoptionSafeWait{30'000};

feature::Reply not_master() {
  return {proto::ResponseCode::kServiceNotAvailable,
          "this broker is not the master, or is stopping; try again"};
}

/// Fills in what depends on the settings of the feature and of the group.
void complete_receive(Core& core, Receive& request) {
  if (request.awaits_confirmation) {
    request.invisible_ms = std::min(core.options.lease_ms, kLeaseMs);
  }
  if (request.fifo_queue_id != kAnyQueue && core.catalog.has_group(request.group)) {
    const auto group = core.catalog.group(request.group);
    const auto topic = core.catalog.topic(request.topic);
    if (group != nullptr && group->ordered && topic != nullptr &&
        request.fifo_queue_id < topic->read_queues) {
      request.queue_id = request.fifo_queue_id;
    }
  }
}

Outcome renew_lease(Core& core, LiteSubscribers& lite, Polls& polls, const RenewLease& request) {
  if (request.end) {
    polls.cancel_all_of(request.group, request.owner);
    lite.forget(request.group, request.owner);
  }
  Lease* const lease = core.ledger->find_lease(request.group, request.owner);
  if (request.arrived) {
    return confirm_arrival(core, lease, *request.arrived);
  }
  if (lease != nullptr && request.doubt) {
    lease->doubted_ms = core.now_ms;
  } else if (lease != nullptr && !request.end) {
    lease->until_ms = std::max(lease->until_ms, core.now_ms + core.options.lease_ms);
  } else if (lease != nullptr) {
    lease->until_ms = core.now_ms;
    for (const Window* window : core.ledger->end_leases(core.now_ms)) {
      core.wake(window->place());
    }
  }
  return {};
}

}  // namespace

PopService::PopService(feature::Broker& broker, const Options& options)
    : broker_(broker),
      options_(options),
      catalog_(broker),
      journal_(broker) {}

std::int64_t PopService::now_ms() const noexcept {
  return static_cast<std::int64_t>(broker_.mono_ns() / 1'000'000);
}

void PopService::replay() {
  auto ledger = journal_.replay(
      now_ms(), now_ms() + options_.lease_ms + std::min(options_.lease_ms, kPromotionGraceMs));
  const std::scoped_lock lock(mutex_);
  Core& core =
      core_.emplace(broker_, options_, catalog_, lites_, totals_, mixed_, std::move(ledger));
  core.now_ms = now_ms();
  for (const auto& [id, window] : core.ledger->windows()) {
    const Place& place = window.place();
    replayed_[{place.group, window.stored_topic(), place.source.queue_id}] = window.highest();
  }
  reconcile(core, journal_.replayed_phys());
}

std::size_t PopService::adopt(std::string_view group,
                              std::string_view topic,
                              std::int32_t queue_id,
                              std::span<const Adopted> messages) {
  const std::scoped_lock lock(mutex_);
  Ledger& ledger = *core_->ledger;
  const Place place = place_of(group, topic, queue_id);
  const feature::Log& log = broker_.log();
  const tenon_queue_bounds bounds =
      log.group_bounds(log.find_queue(topic, static_cast<std::uint32_t>(queue_id)));
  const auto known = replayed_.find({place.group, std::string(topic), queue_id});
  const std::int64_t from =
      std::max(known != replayed_.end() ? known->second : 0, bounds.min_offset);
  std::size_t taken = 0;
  for (const Adopted& m : messages) {
    if (m.offset < from || m.offset >= bounds.max_offset || m.pop_ms <= 0 ||
        m.pop_ms > INT64_MAX / 8) {
      continue;
    }
    Window* window = ledger.find(place);
    window = window != nullptr ? window : &ledger.open(place, core_->start_of(place, true));
    window->used_ms = core_->now_ms;
    // The committed offset may be behind, and then nobody knows what became of those between.
    while (window->next() < m.offset) {
      ledger.hold(*window, window->next(), {.due_ms = core_->now_ms});
    }
    const std::int64_t invisible_ms = std::clamp(m.visible_ms, m.pop_ms, INT64_MAX / 8) - m.pop_ms;
    const std::int64_t left_ms = m.pop_ms + invisible_ms - broker_.wall_ms();
    ledger.hold(*window,
                m.offset,
                {.pop_ms = m.pop_ms,
                 .first_pop_ms = m.pop_ms,
                 .invisible_ms = invisible_ms,
                 .due_ms = core_->now_ms + std::clamp<std::int64_t>(left_ms, 0, invisible_ms),
                 .attempts = std::min<std::uint32_t>(m.attempts, INT32_MAX)});
    ++taken;
  }
  return taken;
}

Result<> PopService::flush() {
  if (const tenon_status status = journal_.flush(*core_->ledger, now_ms()); status < 0) {
    return Error{static_cast<Errc>(status), "the POP journal cannot be written"};
  }
  if (!broker_.log().wait_safe(journal_.end(), kAdoptionSafeWait)) {
    return Error{Errc::kTimeout, "the POP journal has not become safe in time"};
  }
  return ok();
}

void PopService::start() {
  const std::scoped_lock lock(mutex_);
  replayed_.clear();
  for (auto& [id, window] : core_->ledger->windows()) {
    core_->commit(window);
    if (const Place& place = window.place(); place.source.kind == Kind::kLite) {
      mark_lite_group(*core_, place.group, place.topic);
    }
  }
  core_->loader.emplace(broker_, [this](const Place& place) { inbox_.post(Loaded{place}); });
  polls_.emplace(*core_,
                 lite_.emplace(*core_),
                 Polls::Hooks{[this](tenon_token ticket, Outcome outcome) {
                                enqueue(ticket, std::move(outcome));
                              },
                              [this](const std::string& topic) { return inbox_.listen(topic); },
                              [this] { return congested(); },
                              [this](const std::string& topic) { inbox_.stop_listening(topic); }});
  sweeper_.emplace(*core_, *polls_);
  sweep_ms_ = 0;
  inbox_.open();
  thread_ = std::thread([this] { run(); });
  pthread_setname_np(thread_.native_handle(), "pop");
}

void PopService::stop() {
  inbox_.close();
  if (thread_.joinable()) {
    thread_.join();
  }
  const std::scoped_lock lock(mutex_);
  sweeper_.reset();
  polls_.reset();
  lite_.reset();
  core_.reset();
  replayed_.clear();
}

tenon_status PopService::serve(tenon_exchange& exchange) {
  const feature::Request request(exchange);
  auto parsed = parse_request(request.command);
  if (parsed.has_error()) {
    return feature::respond(exchange,
                            {proto::ResponseCode::kInvalidParameter, parsed.error().detail});
  }
  const std::size_t weight = weight_of(parsed.value());
  const tenon_status status =
      inbox_.post(RequestJob{exchange.ticket, std::move(parsed).value()}, weight);
  if (status == TENON_BUSY) {
    return feature::respond(
        exchange,
        {proto::ResponseCode::kSystemBusy, "too many POP requests are queued; try again"});
  }
  return status < 0 ? feature::respond(exchange, not_master()) : tenon_status{TENON_PENDING};
}

void PopService::arrived(std::string_view topic) {
  if (topic.starts_with(kLitePrefix)) {
    return inbox_.lite_arrived(topic);
  }
  inbox_.arrived(topic);
  if (topic.starts_with(proto::kRetryPrefix)) {
    // The name ends with that of the popped topic, which may begin behind any separator.
    for (auto at = topic.find_first_of("+_"); at != std::string_view::npos;
         at = topic.find_first_of("+_", at + 1)) {
      inbox_.arrived(topic.substr(at + 1));
    }
  }
}

Journaled PopService::run_journaled(std::function<bool()> apply) {
  Changed job{std::move(apply)};
  std::future<Journaled> done = job.done.get_future();
  return inbox_.post(std::move(job)) < 0 ? Journaled{TENON_NOT_LEADER} : done.get();
}

Result<> PopService::await_kept(const Journaled& result) {
  if (result.status < 0) {
    return Error{static_cast<Errc>(result.status), "the POP journal cannot be written; try again"};
  }
  if (result.end != 0 && !broker_.log().await_kept(result.end)) {
    return Error{Errc::kTimeout, "not committed by a majority of the group; try again"};
  }
  return ok();
}

Result<> PopService::change(const std::function<bool(Core&, LiteSubscribers&)>& apply) {
  return await_kept(run_journaled([&] { return apply(*core_, *lite_); }));
}

void PopService::read(const std::function<void(Core&, LiteSubscribers&)>& use) {
  const std::scoped_lock lock(mutex_);
  if (lite_) {
    use(*core_, *lite_);
  }
}

Result<> PopService::changed(const tenon_change& told) {
  TableChange what{told.kind,
                   place_of(plugin::text(told.group),
                            plugin::text(told.topic),
                            static_cast<std::int32_t>(told.queue_id)),
                   told.offset};
  if (told.kind == TENON_CHANGE_TOPIC_DELETED) {
    what.place.topic = plugin::text(told.topic);
  }
  bool shrunk = false;
  const Journaled result = run_journaled([&] {
    const auto entries = [this] {
      return core_->ledger->unsettled() + core_->ledger->windows().size() + lite_->size();
    };
    const std::size_t before = entries();
    if (told.kind == TENON_CHANGE_GROUP_DELETED) {
      lite_->forget_group(what.place.group);
    }
    const bool any = apply_change(*core_, what);
    shrunk = entries() + kEntriesWorthTrim <= before;
    return any;
  });
  if (shrunk) {
    ::malloc_trim(0);  // by itself, the allocator returns only the top of its heap
  }
  // A replay drops the windows of a missing topic anyway, and a full disk must not prevent this.
  return told.kind == TENON_CHANGE_TOPIC_DELETED && result.status < 0 ? ok() : await_kept(result);
}

tenon_status PopService::position(const Place& place, tenon_position& out) {
  const std::scoped_lock lock(mutex_);
  const Window* const window = core_ ? core_->ledger->find(place) : nullptr;
  if (window == nullptr) {
    return TENON_NOT_FOUND;
  }
  out.next = window->next();
  out.oldest = window->oldest();
  out.unsettled = static_cast<std::int64_t>(window->unsettled().size());
  return TENON_OK;
}

std::optional<OffsetRanges> PopService::unconsumed(const Place& place) {
  const std::scoped_lock lock(mutex_);
  const Window* const window = core_ ? core_->ledger->find(place) : nullptr;
  if (window == nullptr) {
    return std::nullopt;
  }
  OffsetRanges ranges;
  for (const auto& [offset, delivery] : window->unsettled()) {
    if (ranges.empty() || ranges.back().second != offset) {
      ranges.emplace_back(offset, offset);
    }
    ++ranges.back().second;
  }
  ranges.emplace_back(window->next(), INT64_MAX);
  return ranges;
}

void PopService::run() {
  std::vector<Job> jobs;
  std::vector<std::string> arrivals;
  std::int64_t wait_ms = 0;
  while (inbox_.take(wait_ms, jobs, arrivals)) {
    try {
      work(jobs, arrivals);
    } catch (const std::exception& e) {
      log_error("broker", "a round of POP has failed reason=\"{}\"", e.what());
      core_->failed = true;
    }
    Ledger& ledger = *core_->ledger;
    const bool idle = ledger.windows().empty() && polls_->size() == 0 && lite_->empty();
    const bool pending = !core_->woken.empty() || !core_->woken_lites.empty() || !outbox_.empty();
    const std::int64_t next_ms =
        std::min({polls_->next_ms(), lite_->next_ms(), sweeper_->next_ms(), sweep_ms_});
    wait_ms = pending ? 0 : idle && !journal_.outdated() ? kIdleWaitMs : next_ms - now_ms();
  }
  const std::scoped_lock lock(mutex_);
  polls_->respond_to_all({not_master()});
  for (const Job& job : std::exchange(unread_, {})) {
    send(std::get<RequestJob>(job).ticket, not_master());
  }
  for (Job& job : jobs) {
    if (const auto* const asked = std::get_if<RequestJob>(&job)) {
      send(asked->ticket, not_master());
    } else if (auto* const changed = std::get_if<Changed>(&job)) {
      changed->done.set_value({TENON_NOT_LEADER});
    }
  }
  for (const auto& [ticket, outcome] : std::exchange(outbox_, {})) {
    send(ticket, not_master());
  }
  changes_.clear();
}

void PopService::work(std::vector<Job>& jobs, const std::vector<std::string>& arrivals) {
  if (!arrivals.empty()) {
    const std::scoped_lock lock(mutex_);
    core_->now_ms = now_ms();
    for (const std::string& topic : arrivals) {
      if (topic.starts_with(kLitePrefix)) {
        lite_->arrived(topic);
      } else {
        polls_->wake(topic);
      }
    }
  }
  for (auto job = jobs.begin(); job != jobs.end();) {
    {
      const std::scoped_lock lock(mutex_);
      core_->now_ms = now_ms();
      for (; job != jobs.end() && !congested(); ++job) {
        handle(*job);
      }
    }
    if (congested()) {
      send_outbox();
    }
  }
  {
    const std::scoped_lock lock(mutex_);
    core_->now_ms = now_ms();
    housekeeping();
    sweeper_->run();
    lite_->run();
    for (const auto& [topic, group] : core_->woken) {
      polls_->wake(topic, group, core_->now_ms);
    }
    core_->woken.clear();
    polls_->run();
  }
  send_outbox();
}

void PopService::handle(Job& job) {
  if (auto* const asked = std::get_if<RequestJob>(&job)) {
    try {
      handle(*asked);
    } catch (const std::exception& e) {
      core_->failed = true;
      send(asked->ticket, {proto::ResponseCode::kSystemError, e.what()});
    }
  } else if (const auto* const cancelled = std::get_if<Cancelled>(&job)) {
    polls_->cancel(cancelled->ticket);
  } else if (const auto* const loaded = std::get_if<Loaded>(&job)) {
    core_->wake(loaded->place);
    lite_->loaded(loaded->place);
    for (Job& again : std::exchange(unread_, {})) {
      handle(again);
    }
  } else if (const auto* const queue = std::get_if<QueueLoaded>(&job)) {
    core_->loader->resume(*queue);
  } else if (auto& changed = std::get<Changed>(job); changed.apply()) {
    changes_.push_back(std::move(changed.done));
  } else {
    changed.done.set_value({});
  }
}

void PopService::handle(RequestJob& asked) {
  Request& request = asked.request;
  const auto respond_or_wait = [&](Outcome outcome) {
    if (outcome.loading && unread_.size() < kUnreadRequestsMax) {
      unread_.emplace_back(std::move(asked));
    } else {
      enqueue(asked.ticket, std::move(outcome));
    }
  };
  if (auto* const receive = std::get_if<Receive>(&request)) {
    complete_receive(*core_, *receive);
    polls_->receive(asked.ticket, std::move(*receive));
  } else if (const auto* const ack = std::get_if<Acknowledge>(&request)) {
    enqueue(asked.ticket, acknowledge(*core_, *ack));
  } else if (const auto* const change = std::get_if<ChangeInvisible>(&request)) {
    enqueue(asked.ticket, change_invisible(*core_, *change));
  } else if (const auto* const dead = std::get_if<DeadLetter>(&request)) {
    respond_or_wait(dead_letter(*core_, *dead));
  } else if (const auto* const lease = std::get_if<RenewLease>(&request)) {
    enqueue(asked.ticket, renew_lease(*core_, *lite_, *polls_, *lease));
  } else if (const auto* const message = std::get_if<Inspect>(&request)) {
    enqueue(asked.ticket, inspect(*core_, *message));
  } else {
    respond_or_wait(lite_->change(std::get<SubscribeLite>(request)));
  }
}

void PopService::housekeeping() {
  if (core_->now_ms >= sweep_ms_) {
    sweep_ms_ = core_->now_ms + kSweepEveryMs;
    core_->loader->sweep();
    forget_unused_stamps(*core_);
    sweeper_->plan();
    lite_->drop_idle_readers();
    if (!core_->ledger->windows().empty()) {
      journal_.keep_ahead_of_retention(core_->now_ms);
    }
  }
}

void PopService::enqueue(tenon_token ticket, Outcome outcome) {
  outbox_bytes_ += outcome.reply.body.size();
  outbox_.emplace_back(ticket, std::move(outcome));
}

bool PopService::congested() const noexcept {
  return outbox_bytes_ >= kOutboxBytes;
}

void PopService::send_outbox() {
  if (std::exchange(core_->failed, false)) {
    journal_.invalidate();
    sweeper_->plan_all();  // a wake-up may be lost too
  }
  const tenon_status written = journal_.flush(*core_->ledger, core_->now_ms);
  const bool master = broker_.log().writable();
  const tenon_status status = master ? written : tenon_status{TENON_NOT_LEADER};
  const std::scoped_lock lock(mutex_);
  for (Window* window : core_->ledger->take_moved()) {
    if (master) {
      core_->commit(*window);
    }
    if (window->place().source.kind == Kind::kLite) {
      core_->wake(window->place());
    } else if (!window->unsettled().empty()) {
      polls_->wake(window->place().topic, window->place().group, window->due_ms(false));
    }
  }
  for (auto& done : std::exchange(changes_, {})) {
    done.set_value({status, journal_.end()});
  }
  for (auto& [ticket, outcome] : outbox_) {
    const bool lost = !master || (outcome.durable && status < 0);
    if (lost) {
      outcome.reply = {.append_status = status};
    } else if (outcome.durable) {
      outcome.reply.end = journal_.end();
      outcome.reply.tenure = broker_.log().tenure();
    }
    if (send(ticket, outcome.reply) < 0 || lost) {
      release_undelivered(*core_, std::exchange(outcome, {}));
    }
  }
  outbox_.clear();
  outbox_bytes_ = 0;
}

tenon_status PopService::send(tenon_token ticket, const feature::Reply& reply) const {
  std::array<tenon_kv, 8> fields{};
  tenon_response response{};
  for (const auto& [key, value] : reply.fields) {
    fields.at(response.field_count++) = {plugin::str(key), plugin::str(value)};
  }
  response.size = sizeof response;
  response.code = reply.code;
  response.remark = plugin::str(reply.remark);
  response.fields = fields.data();
  response.body = record::bytes_of(reply.body);
  response.append_status = reply.append_status;
  response.end = reply.end;
  response.tenure = reply.tenure;
  return broker_.api().respond(broker_.api().ctx, ticket, &response);
}

void PopService::metrics(const tenon_metric_sink& out) {
  std::vector<std::pair<std::pair<std::string, std::string>, std::size_t>> unsettled;
  std::unique_lock lock(mutex_);
  const Totals totals = totals_;
  const std::size_t parked = polls_ ? polls_->size() : 0;
  if (core_) {
    for (const auto& [group, topics] : core_->ledger->subscriptions()) {
      for (const auto& [topic, windows] : topics) {
        std::size_t& count = unsettled.emplace_back(std::pair(group, topic), 0).second;
        for (const auto& [source, window] : windows) {
          count += window->unsettled().size();
        }
      }
    }
  }
  lock.unlock();
  for (const auto& [of, count] : unsettled) {
    const std::array<tenon_kv, 2> labels{{{plugin::str("consumer_group"), plugin::str(of.first)},
                                          {plugin::str("topic"), plugin::str(of.second)}}};
    tenon_metric metric{};
    metric.size = sizeof metric;
    metric.kind = TENON_METRIC_GAUGE;
    metric.name = plugin::str("tenon_pop_unsettled_messages");
    metric.help = plugin::str("Messages that a group has popped and not acknowledged.");
    metric.labels = labels.data();
    metric.label_count = labels.size();
    metric.value = static_cast<double>(count);
    out.put(out.ctx, &metric);
  }
  const auto put = [&out](std::string_view name, std::string_view help, std::uint64_t value) {
    const bool counter = name.ends_with("_total");
    feature::put_metric(out,
                        counter ? TENON_METRIC_COUNTER : TENON_METRIC_GAUGE,
                        name,
                        help,
                        static_cast<double>(value));
  };
  put("tenon_pop_parked_requests", "Pops and notifications that wait.", parked);
  put("tenon_pop_acknowledged_total", "Messages that were acknowledged.", totals.acknowledged);
  put("tenon_pop_redelivered_total", "Deliveries after the first.", totals.redelivered);
  put("tenon_pop_expired_total", "Messages that expired unacknowledged.", totals.expired);
  put("tenon_pop_queue_visits_total",
      "Times that a request or a sweep has looked at a queue of a group.",
      totals.visits);
}

}  // namespace tenon::pop

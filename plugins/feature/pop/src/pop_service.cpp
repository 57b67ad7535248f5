#include "pop_service.h"

#include "reconcile.h"

#include "tenon/plugin/views.hpp"
#include "tenon/proto/topics.h"

#include <algorithm>
#include <array>
#include <atomic>
#include <bit>
#include <chrono>
#include <mutex>
#include <utility>

#include <malloc.h>

namespace tenon::pop {
namespace {

constexpr std::size_t kEntriesWorthTrim = 1'000;
/// For the owners of leases to find a new master.
constexpr std::int64_t kPromotionGraceMs = 15'000;
constexpr std::chrono::milliseconds kAdoptionSafeWait{30'000};

std::size_t shard_count_of(const feature::Broker& broker) {
  return static_cast<std::size_t>(
      std::clamp<std::int64_t>(broker.number("threads.io_threads"), 1, Listeners::kShardsMax));
}

struct HeldCounts {
  std::size_t unsettled = 0;
  std::size_t unwanted = 0;
};

/// @param of  consumer group and topic
void put_group_gauge(const tenon_metric_sink& out,
                     const std::pair<std::string, std::string>& of,
                     std::string_view name,
                     std::string_view help,
                     std::size_t value) {
  const std::array<tenon_kv, 2> labels{{{plugin::str("consumer_group"), plugin::str(of.first)},
                                        {plugin::str("topic"), plugin::str(of.second)}}};
  tenon_metric metric{};
  metric.size = sizeof metric;
  metric.kind = TENON_METRIC_GAUGE;
  metric.name = plugin::str(name);
  metric.help = plugin::str(help);
  metric.labels = labels.data();
  metric.label_count = labels.size();
  metric.value = static_cast<double>(value);
  out.put(out.ctx, &metric);
}

}  // namespace

PopService::PopService(feature::Broker& broker, const Options& options)
    : broker_(broker),
      common_{broker, options, shard_count_of(broker)},
      journal_(broker) {
  const auto route = [this](RequestJob job) {
    Inbox& inbox = shard_for(group_of(job.request)).inbox();
    return inbox.post(std::move(job));
  };
  while (shards_.size() < common_.shard_count) {
    shards_.push_back(std::make_unique<Shard>(common_, shards_.size(), journal_, route));
  }
}

Shard& PopService::shard_for(std::string_view group) const {
  return *shards_[shard_of(group, shards_.size())];
}

void PopService::replay() {
  const std::int64_t now_ms = mono_ms_of(broker_);
  const std::int64_t lease_ms = common_.options.lease_ms;
  const auto whole =
      journal_.replay(now_ms, now_ms + lease_ms + std::min(lease_ms, kPromotionGraceMs));
  for (const auto& [id, window] : whole->windows()) {
    const Place& place = window.place();
    replayed_[{place.group, window.stored_topic(), place.source.queue_id}] = window.highest();
  }
  std::vector<JournalPart> parts;
  for (auto& ledger : std::move(*whole).split(shards_.size())) {
    Shard& shard = *shards_[parts.size()];
    parts.push_back(shard.load(std::move(ledger)));
    shard.read([this](Core& core, LiteSubscribers&) { reconcile(core, journal_.replayed_phys()); });
  }
  journal_.set_parts(std::move(parts));
}

std::size_t PopService::adopt(std::string_view group,
                              std::string_view topic,
                              std::int32_t queue_id,
                              std::span<const Adopted> messages) {
  const Place place = place_of(group, topic, queue_id);
  const feature::Log& log = broker_.log();
  const tenon_queue_bounds bounds =
      log.group_bounds(log.find_queue(topic, static_cast<std::uint32_t>(queue_id)));
  const auto known = replayed_.find({place.group, std::string(topic), queue_id});
  const std::int64_t from =
      std::max(known != replayed_.end() ? known->second : 0, bounds.min_offset);
  std::size_t taken = 0;
  shard_for(group).read([&](Core& core, LiteSubscribers&) {
    Ledger& ledger = *core.ledger;
    for (const Adopted& m : messages) {
      if (m.offset < from || m.offset >= bounds.max_offset || m.pop_ms <= 0 ||
          m.pop_ms > INT64_MAX / 8) {
        continue;
      }
      Window* window = ledger.find(place);
      window = window != nullptr ? window : &ledger.open(place, core.start_of(place, true));
      window->used_ms = core.now_ms;
      // The committed offset may be behind, and then nobody knows what became of those between.
      while (window->next() < m.offset) {
        ledger.hold(*window, window->next(), {.due_ms = core.now_ms});
      }
      const std::int64_t invisible_ms =
          std::clamp(m.visible_ms, m.pop_ms, INT64_MAX / 8) - m.pop_ms;
      const std::int64_t left_ms = m.pop_ms + invisible_ms - broker_.wall_ms();
      ledger.hold(*window,
                  m.offset,
                  {.pop_ms = m.pop_ms,
                   .first_pop_ms = m.pop_ms,
                   .invisible_ms = invisible_ms,
                   .due_ms = core.now_ms + std::clamp<std::int64_t>(left_ms, 0, invisible_ms),
                   .attempts = std::min<std::uint32_t>(m.attempts, INT32_MAX)});
      ++taken;
    }
  });
  return taken;
}

Result<> PopService::flush() {
  journal_.invalidate();  // so that one flush has all shards
  const Journaled written = journal_.flush(0, mono_ms_of(broker_));
  if (written.status < 0) {
    return Error{static_cast<Errc>(written.status), "the POP journal cannot be written"};
  }
  if (!broker_.log().wait_safe(written.end, kAdoptionSafeWait)) {
    return Error{Errc::kTimeout, "the POP journal has not become safe in time"};
  }
  return ok();
}

void PopService::relieve(std::uint64_t below) {
  if (const std::shared_lock lock(running_mutex_); running_) {
    journal_.relieve(below, mono_ms_of(broker_));
  }
}

void PopService::start() {
  replayed_.clear();
  common_.loader.emplace(
      broker_, [this](const Place& place) { shard_for(place.group).inbox().post(Loaded{place}); });
  for (const auto& shard : shards_) {
    shard->start();
  }
  const std::scoped_lock lock(running_mutex_);
  running_ = true;
}

void PopService::stop() {
  for (const auto& shard : shards_) {
    shard->stop();
  }
  const std::scoped_lock lock(running_mutex_);
  running_ = false;
  common_.loader.reset();
  journal_.set_parts({});
  for (const auto& shard : shards_) {
    shard->unload();
  }
  common_.listeners.clear();
  common_.parked_weight = 0;
  common_.lite_subscriptions = 0;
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
  Inbox& inbox = shard_for(group_of(parsed.value())).inbox();
  const tenon_status status =
      inbox.post(RequestJob{exchange.ticket, std::move(parsed).value()}, weight);
  if (status == TENON_BUSY) {
    return feature::respond(
        exchange,
        {proto::ResponseCode::kSystemBusy, "too many POP requests are queued; try again"});
  }
  return status < 0 ? feature::respond(exchange, not_master()) : tenon_status{TENON_PENDING};
}

void PopService::cancelled(tenon_token ticket) {
  for (const auto& shard : shards_) {
    shard->inbox().post(Cancelled{ticket});
  }
}

void PopService::queue_loaded(QueueLoaded loaded) {
  shards_.front()->inbox().post(std::move(loaded));  // any will do, since they share the loader
}

void PopService::wake(std::uint64_t shards, std::string_view topic) const {
  for (; shards != 0; shards &= shards - 1) {
    shards_[static_cast<std::size_t>(std::countr_zero(shards))]->inbox().arrived(topic);
  }
}

void PopService::arrived(std::string_view topic) {
  if (topic.starts_with(kLitePrefix)) {
    return wake(common_.listeners.of_lites(), topic);
  }
  wake(common_.listeners.take(topic), topic);
  if (topic.starts_with(proto::kRetryPrefix)) {
    // The name ends with that of the popped topic, which may begin behind any separator.
    for (auto at = topic.find_first_of("+_"); at != std::string_view::npos;
         at = topic.find_first_of("+_", at + 1)) {
      wake(common_.listeners.take(topic.substr(at + 1)), topic.substr(at + 1));
    }
  }
}

Journaled PopService::run_on_all(const Shard::Change& apply) const {
  std::vector<std::future<Journaled>> results;
  results.reserve(shards_.size());
  for (const auto& shard : shards_) {
    results.push_back(shard->change(apply));
  }
  for (const auto& result : results) {
    result.wait();  // before any get() throws, since `apply` refers to the caller's variables
  }
  Journaled all;
  for (auto& result : results) {
    const Journaled one = result.get();
    all = {std::min(all.status, one.status), std::max(all.end, one.end)};
  }
  return all;
}

Result<> PopService::await_kept(const Journaled& result) {
  if (result.status < 0) {
    return Error{static_cast<Errc>(result.status), "the POP journal cannot be written; try again"};
  }
  if (result.end != 0 && !broker_.log().await_kept(result.end)) {
    return Error{Errc::kTimeout, "the disk or the replicas have not confirmed it; try again"};
  }
  return ok();
}

Result<> PopService::change(std::string_view group, const Shard::Change& apply) {
  return await_kept(shard_for(group).change(apply).get());
}

Result<> PopService::change_all(const Shard::Change& apply) {
  return await_kept(run_on_all(apply));
}

void PopService::read(std::string_view group,
                      const std::function<void(Core&, LiteSubscribers&)>& use) {
  if (const std::shared_lock lock(running_mutex_); running_) {
    shard_for(group).read(use);
  }
}

void PopService::read_all(const std::function<void(Core&, LiteSubscribers&)>& use) {
  if (const std::shared_lock lock(running_mutex_); running_) {
    for (const auto& shard : shards_) {
      shard->read(use);
    }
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
  std::atomic<std::size_t> freed{0};
  const Shard::Change apply = [&](Core& core, LiteSubscribers& lite) {
    const auto entries = [&] {
      return core.ledger->unsettled() + core.ledger->windows().size() + lite.size();
    };
    const std::size_t before = entries();
    if (told.kind == TENON_CHANGE_GROUP_DELETED) {
      lite.forget_group(what.place.group);
    }
    const bool any = apply_change(core, what);
    freed += before - std::min(entries(), before);
    return any;
  };
  const Journaled result = told.kind == TENON_CHANGE_TOPIC_DELETED
                               ? run_on_all(apply)
                               : shard_for(what.place.group).change(apply).get();
  if (freed >= kEntriesWorthTrim) {
    ::malloc_trim(0);  // by itself, the allocator returns only the top of its heap
  }
  // A replay drops the windows of a missing topic anyway, and a full disk must not prevent this.
  return told.kind == TENON_CHANGE_TOPIC_DELETED && result.status < 0 ? ok() : await_kept(result);
}

tenon_status PopService::position(const Place& place, tenon_position& out) {
  tenon_status status = TENON_NOT_FOUND;
  shard_for(place.group).read([&](Core& core, LiteSubscribers&) {
    if (const Window* const window = core.ledger->find(place)) {
      out.next = window->next();
      out.oldest = window->oldest();
      out.unsettled = static_cast<std::int64_t>(window->unsettled().size());
      status = TENON_OK;
    }
  });
  return status;
}

std::optional<OffsetRanges> PopService::unconsumed(const Place& place) {
  std::optional<OffsetRanges> found;
  shard_for(place.group).read([&](Core& core, LiteSubscribers&) {
    const Window* const window = core.ledger->find(place);
    if (window == nullptr) {
      return;
    }
    OffsetRanges& ranges = found.emplace();
    for (const auto& [offset, delivery] : window->unsettled()) {
      if (ranges.empty() || ranges.back().second != offset) {
        ranges.emplace_back(offset, offset);
      }
      ++ranges.back().second;
    }
    ranges.emplace_back(window->next(), INT64_MAX);
  });
  return found;
}

void PopService::list_findings(const plugin::FindingSink& out) {
  common_.mixed.list_findings(mono_ms_of(broker_), out);
}

void PopService::metrics(const tenon_metric_sink& out) {
  std::map<std::pair<std::string, std::string>, HeldCounts> held;
  Totals totals;
  std::size_t parked = 0;
  for (const auto& shard : shards_) {
    totals.add(shard->totals());
    parked += shard->parked();
    shard->read([&held](Core& core, LiteSubscribers&) {
      for (const auto& [group, topics] : core.ledger->subscriptions()) {
        for (const auto& [topic, windows] : topics) {
          HeldCounts& counts = held[{group, topic}];
          for (const auto& [source, window] : windows) {
            counts.unsettled += window->unsettled().size();
            counts.unwanted += window->unwanted().size();
          }
        }
      }
    });
  }
  for (const auto& [of, counts] : held) {
    put_group_gauge(out,
                    of,
                    "tenon_pop_unsettled_messages",
                    "Messages that a group has popped and not acknowledged.",
                    counts.unsettled);
    if (counts.unwanted > 0) {
      put_group_gauge(out,
                      of,
                      "tenon_pop_unwanted_messages",
                      "Messages that wait for a filter which no connected member has.",
                      counts.unwanted);
    }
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

#include "lite.h"

#include "lite_probe.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>

namespace tenon::pop {
namespace {

using LiteAction = LiteChange::Action;

constexpr std::int64_t kSilenceMs = 120'000;

/// Where a subscriber has asked to begin.
std::int64_t wanted_start(const LiteChange& change,
                          const tenon_queue_bounds& bounds,
                          LiteStamps& stamps) {
  using Start = LiteChange::Start;
  switch (change.start) {
    case Start::kEnd:
      return INT64_MAX;
    case Start::kOffset:
      return change.start_value;
    case Start::kTail:
      return bounds.max_offset - change.start_value;
    case Start::kTime:
      return stamps.first_since(change.start_value, bounds.min_offset, bounds.max_offset);
    default:
      return 0;
  }
}

void notify_unsubscribed(const Core& core, const Place& place, std::string_view client) {
  const std::array<tenon_kv, 3> fields{
      {{plugin::str("consumerGroup"), plugin::str(place.group)},
       {plugin::str("clientId"), plugin::str(client)},
       {plugin::str("liteTopic"), plugin::str(place.source.lite)}}};
  tenon_request request{};
  request.size = sizeof request;
  request.code = proto::RequestCode::kNotifyUnsubscribeLite;
  request.fields = fields.data();
  request.field_count = fields.size();
  const tenon_host_feature& api = core.broker.api();
  api.notify_consumer(api.ctx, plugin::str(place.group), plugin::str(client), &request);
}

/// Moves a consumer group past expired messages.
ReadResult skip_expired(Core& core, const Place& place) {
  if (Window* const window = core.ledger->find(place)) {
    return expire_lite(core, *window);
  }
  const tenon_queue queue = core.broker.log().find_queue(place.stored_topic(), 0);
  LiteProbe probe(core, place, queue);
  StoreTime searched;
  core.commit(
      place,
      core.lites.first_unexpired(place.topic, queue, core.start_of(place, true), searched, probe));
  return probe.result();
}

}  // namespace

ReadResult expire_lite(Core& core, Window& window) {
  const Place& place = window.place();
  if (place.source.kind != Kind::kLite || window.oldest() >= core.bounds(window).max_offset) {
    return {};
  }
  core.expire(window, core.bounds(window).min_offset);
  LiteProbe probe(core, place, window.queue);
  core.expire(window,
              core.lites.first_unexpired(
                  place.topic, window.queue, window.oldest(), window.searched, probe),
              "a lite topic has expired with");
  return probe.result();
}

void move_lite(Core& core, const Place& place, std::int64_t offset) {
  const std::string lmq = place.stored_topic();
  const tenon_queue queue = core.broker.log().find_queue(lmq, 0);
  if (queue == 0 || core.freeing.contains(lmq)) {
    return;
  }
  const tenon_queue_bounds bounds = core.broker.log().group_bounds(queue);
  offset = std::clamp(offset, bounds.min_offset, bounds.max_offset);
  // A window puts the move into the journal, but a reset of very many must leave some to the pops.
  if (core.ledger->find(place) != nullptr ||
      core.ledger->windows_in_all() < core.options.windows_max / 2) {
    Window& window = core.ledger->open(place, offset, core.committed(place));
    window.used_ms = core.now_ms;
    core.commit(window);
  } else {
    core.commit(place, offset);
  }
  core.wake(place);
}

void mark_lite_group(const Core& core, const std::string& group, const std::string& topic) {
  for (const Place& mark : {Place{group, topic}, lite_place(group, topic, {})}) {
    if (core.committed(mark) < 0) {
      core.commit(mark, 0);
    }
  }
}

std::string lite_line(std::string_view topic, std::string_view group) {
  return fmt::format("{}/{}", group, topic);
}

LiteSubscribers::GroupReaders* LiteSubscribers::group_readers(std::string_view topic,
                                                              std::string_view group) {
  auto* const groups = groups_reading(topic);
  return groups != nullptr ? find_in(*groups, group) : nullptr;
}

Outcome LiteSubscribers::change(const SubscribeLite& request) {
  Outcome outcome{.durable = request.moved};
  for (auto it = request.changes.begin(); it != request.changes.end() && outcome.reply.code == 0;
       ++it) {
    if (!core_.serves(it->group)) {
      outcome.rest =
          std::make_shared<Request>(SubscribeLite{{it, request.changes.end()}, outcome.durable});
      break;
    }
    const bool durable = outcome.durable;
    outcome = apply(*it);
    outcome.durable = outcome.durable || durable;
  }
  return outcome;
}

Outcome LiteSubscribers::apply(const LiteChange& change) {
  const auto topic = core_.catalog.topic(change.topic);
  if (const auto usable = check_lite_parent(core_.broker, change.topic, topic.get());
      usable.has_error()) {
    return Outcome::refusal(proto::ResponseCode::kInvalidParameter, usable.error().detail);
  }
  const auto group = core_.catalog.group(change.group);
  if (group == nullptr) {
    return Outcome::refusal(proto::ResponseCode::kSubscriptionGroupNotExist,
                            fmt::format("subscription group [{}] does not exist", change.group));
  }
  if (group->lite_wildcard) {
    join(change.topic, change.group, {});
    return change.action != LiteAction::kAdd
               ? Outcome{}
               : Outcome::refusal(proto::ResponseCode::kInvalidParameter,
                                  "a consumer group with lite.sub.wildcard gets all lite topics, "
                                  "and subscribes none by name");
  }
  Reader& reader = join(change.topic, change.group, change.client);
  const Names named(change.names.begin(), change.names.end());
  std::vector<std::string> added;
  std::vector<std::string> removed;
  if (change.action == LiteAction::kAdd || change.action == LiteAction::kReplace) {
    std::ranges::copy_if(named, std::back_inserter(added), [&](const auto& name) {
      return !reader.names.contains(name);
    });
  }
  if (change.action == LiteAction::kReplace) {
    std::ranges::set_difference(reader.names, named, std::back_inserter(removed));
  } else if (change.action != LiteAction::kAdd) {
    std::ranges::copy(change.action == LiteAction::kClear ? reader.names : named,
                      std::back_inserter(removed));
  }
  if (const std::size_t growth = added.size() - std::min(added.size(), removed.size());
      growth > 0 &&
      (reader.names.size() + growth > group->lite_quota ||
       core_.common.lite_subscriptions + growth > core_.options.lite_subscriptions_max)) {
    return Outcome::refusal(
        proto::ResponseCode::kLiteSubscriptionQuotaExceeded,
        fmt::format("a client may subscribe {} lite topics (lite.sub.client.quota), and all "
                    "together {} (lite_subscriptions_max)",
                    group->lite_quota,
                    core_.options.lite_subscriptions_max));
  }
  std::vector<std::pair<Place, std::int64_t>> starts;
  for (const std::string& name : added) {
    const Place place = lite_place(change.group, change.topic, name);
    const tenon_queue queue = core_.broker.log().find_queue(place.stored_topic(), 0);
    LiteProbe probe(core_, place, queue);
    starts.emplace_back(place,
                        change.action == LiteAction::kAdd
                            ? wanted_start(change, core_.broker.log().group_bounds(queue), probe)
                            : 0);
    if (probe.result().status < 0) {
      return read_failure(place, probe.result());
    }
  }
  bool moved = false;
  for (const std::string& name : removed) {
    if (unsubscribe(*group_readers(change.topic, change.group), reader, name) &&
        change.action == LiteAction::kRemove && group->lite_rewind_on_unsubscribe) {
      move_lite(core_, lite_place(change.group, change.topic, name), 0);
      moved = true;
    }
  }
  for (const auto& [place, start] : starts) {
    moved = subscribe(reader, place, change, *group, start) || moved;
  }
  return {.durable = moved};
}

LiteSubscribers::Reader& LiteSubscribers::join(const std::string& topic,
                                               const std::string& group,
                                               const std::string& id) {
  mark_lite_group(core_, group, topic);
  if (topics_.empty()) {
    core_.common.listeners.listen_to_lites(core_.shard);
  }
  const auto [at, is_new] =
      entry_of(entry_of(topics_, topic), group).readers.try_emplace(id, Reader{id});
  at->second.heard_ms = core_.now_ms;
  if (is_new && id.empty()) {
    update_group_readiness(topic, group);
  }
  return at->second;
}

/// @return whether it has moved the consumer group
bool LiteSubscribers::subscribe(Reader& reader,
                                const Place& place,
                                const LiteChange& change,
                                const GroupSettings& group,
                                std::int64_t start) {
  GroupReaders& of = *group_readers(place.topic, place.group);
  const std::string& name = place.source.lite;
  const bool contested = group.lite_exclusive && of.by_name.contains(name);
  if (contested &&
      change.action != LiteAction::kAdd) {  // it has not heard that it lost the lite topic
    notify_unsubscribed(core_, place, reader.id);
    return false;
  }
  for (Reader* previous_owner : contested ? of.by_name.at(name) : std::vector<Reader*>()) {
    unsubscribe(of, *previous_owner, name);
    notify_unsubscribed(core_, place, previous_owner->id);
  }
  of.by_name[name].push_back(&reader);
  reader.names.insert(name);
  ++names_;
  ++core_.common.lite_subscriptions;
  const bool moves =
      (contested && group.lite_rewind_on_takeover) ||
      (change.action == LiteAction::kAdd && change.start != LiteChange::Start::kCommitted);
  if (moves) {
    move_lite(core_, place, start);
  }
  update_readiness(place);
  return moves;
}

bool LiteSubscribers::unsubscribe(GroupReaders& of, Reader& reader, const std::string& name) {
  const auto readers = of.by_name.find(name);
  if (readers == of.by_name.end() || std::erase(readers->second, &reader) == 0) {
    return false;
  }
  if (readers->second.empty()) {
    of.by_name.erase(readers);
  }
  reader.ready.erase(name);
  reader.loaded.erase(name);
  const std::size_t erased = reader.names.erase(name);
  names_ -= erased;
  core_.common.lite_subscriptions -= erased;
  return true;
}

/// How many messages a pop could take now.
std::int64_t LiteSubscribers::available(const Place& place) {
  if (Window* const window = core_.ledger->find(place)) {
    watch(*window);
    const bool blocked = !window->unsettled().empty() && window->due_ms(true) > core_.now_ms;
    return blocked ? 0
                   : core_.bounds(*window).max_offset - window->next() +
                         std::ssize(window->unsettled());
  }
  const std::string lmq = place.stored_topic();
  const tenon_queue queue = core_.freeing.contains(lmq) ? 0 : core_.broker.log().find_queue(lmq, 0);
  const tenon_queue_bounds bounds = core_.broker.log().group_bounds(queue);
  const std::int64_t committed = core_.committed(place);
  if (committed < 0 && bounds.max_offset > 0) {
    core_.commit(place, bounds.min_offset);  // from now on it counts in the lag
  }
  return bounds.max_offset - std::max(committed, bounds.min_offset);
}

void LiteSubscribers::update_readiness(const Place& place) {
  GroupReaders* const of = group_readers(place.topic, place.group);
  Reader* const all = of != nullptr ? find_in(of->readers, "") : nullptr;
  const auto* const named = of != nullptr ? find_in(of->by_name, place.source.lite) : nullptr;
  if (all == nullptr && named == nullptr && core_.ledger->find(place) == nullptr) {
    return;
  }
  const bool ready = available(place) > 0;
  const auto tell = [&](Reader* reader) {
    if (ready) {
      reader->ready.insert(place.source.lite);
      core_.woken.emplace_back(lite_line(place.topic, place.group), reader->id);
    } else {
      reader->ready.erase(place.source.lite);
    }
  };
  if (all != nullptr) {
    tell(all);
  }
  if (named != nullptr) {
    std::ranges::for_each(*named, tell);
  }
}

void LiteSubscribers::watch(const Window& window) {
  unwatch(window.id());
  if (!window.unsettled().empty() && window.due_ms(true) > core_.now_ms) {
    const Watch now{window.due_ms(true), window.unsettled().begin()->second.attempt_id};
    watched_.emplace(window.id(), now);
    alarms_.emplace(now.due_ms, window.id());
    attempts_.emplace(now.attempt_id, window.id());
  }
}

void LiteSubscribers::unwatch(std::uint64_t window) {
  if (const auto known = watched_.find(window); known != watched_.end()) {
    alarms_.erase({known->second.due_ms, window});
    attempts_.erase({known->second.attempt_id, window});
    watched_.erase(known);
  }
}

void LiteSubscribers::arrived(std::string_view lmq) {
  const auto [parent, name] = split_lite_queue_name(lmq);
  if (const auto* const groups = groups_reading(parent); groups != nullptr && is_lite_name(name)) {
    for (const auto& [group, of] : *groups) {
      update_readiness(lite_place(group, parent, name));
    }
  }
}

void LiteSubscribers::loaded(const Place& place) {
  GroupReaders* const of =
      place.source.kind == Kind::kLite ? group_readers(place.topic, place.group) : nullptr;
  if (of == nullptr) {
    return;
  }
  if (Reader* const all = find_in(of->readers, "")) {
    all->loaded.insert(place.source.lite);
  }
  if (const auto* const named = find_in(of->by_name, place.source.lite)) {
    for (Reader* reader : *named) {
      reader->loaded.insert(place.source.lite);
    }
  }
}

void LiteSubscribers::run() {
  for (const Place& place : std::exchange(core_.woken_lites, {})) {
    update_readiness(place);
  }
  while (next_ms() <= core_.now_ms) {
    const std::uint64_t id = alarms_.begin()->second;
    unwatch(id);
    if (const Window* const window = core_.ledger->find(id)) {
      update_readiness(window->place());
    }
  }
}

void LiteSubscribers::update_group_readiness(const std::string& topic, const std::string& group) {
  core_.lites.visit(lite_queue_name(topic, {}), [&](const std::string& lmq, tenon_queue) {
    if (const std::string_view name = split_lite_queue_name(lmq).second; is_lite_name(name)) {
      update_readiness(lite_place(group, topic, name));
    }
    return true;
  });
}

std::string LiteSubscribers::reader_of(const Receive& request) const {
  const auto topic = core_.catalog.topic(request.topic);
  const auto group = core_.catalog.known_group(request.group);
  return topic != nullptr && topic->lite && group != nullptr && group->lite_wildcard
             ? ""
             : request.lite_client;
}

std::vector<Source> LiteSubscribers::sources(const Receive& request,
                                             bool& more,
                                             std::optional<Outcome>& unread) {
  run();
  std::vector<Source> found;
  const std::string id = reader_of(request);
  GroupReaders* const of = group_readers(request.topic, request.group);
  if (!id.empty() && (of == nullptr || !of->readers.contains(id))) {
    return found;
  }
  Reader& reader = join(request.topic, request.group, id);
  // What the same attempt has taken before did not arrive.
  for (auto it = attempts_.lower_bound({request.attempt_id, 0});
       request.attempt_id != 0 && it != attempts_.end() && it->first == request.attempt_id;
       ++it) {
    const Window* const window = core_.ledger->find(it->second);
    if (window != nullptr &&
        window->place() == lite_place(request.group, request.topic, window->place().source.lite) &&
        (id.empty() || reader.names.contains(window->place().source.lite))) {
      found.push_back(window->place().source);
    }
  }
  auto wanted = static_cast<std::int64_t>(request.count_max);
  const auto offer = [&](const std::string& name) {
    Place place = lite_place(request.group, request.topic, name);
    if (std::ranges::find(found, place.source) != found.end()) {
      return;
    }
    if (const ReadResult passed = available(place) > 0 ? skip_expired(core_, place) : ReadResult{};
        passed.status < 0) {
      --wanted;
      unread = read_failure(place, passed);
    } else if (const std::int64_t count = available(place); count > 0) {
      wanted -= count;
      found.push_back(std::move(place.source));
    } else {
      reader.ready.erase(name);
    }
  };
  while (!reader.loaded.empty() && wanted > 0) {
    offer(reader.loaded.extract(reader.loaded.begin()).value());
  }
  std::size_t unseen = reader.ready.size();
  for (; unseen > 0 && wanted > 0; --unseen) {
    const auto behind = reader.ready.upper_bound(reader.served);
    reader.served = behind != reader.ready.end() ? *behind : *reader.ready.begin();
    offer(reader.served);
  }
  more = unseen > 0;
  return found;
}

template <class Predicate>
void LiteSubscribers::forget_if(const Predicate& predicate) {
  for (auto& [topic, groups] : topics_) {
    for (auto& [group, of] : groups) {
      for (auto it = of.readers.begin(); it != of.readers.end();) {
        const auto reader = it++;
        if (!predicate(group, reader->second)) {
          continue;
        }
        for (const std::string& name : Names(reader->second.names)) {
          unsubscribe(of, reader->second, name);
        }
        of.readers.erase(reader);
      }
    }
    std::erase_if(groups, [](const auto& group) { return group.second.readers.empty(); });
  }
  std::erase_if(topics_, [](const auto& topic) { return topic.second.empty(); });
}

void LiteSubscribers::forget(std::string_view group, std::string_view client) {
  forget_if([&](std::string_view of, const Reader& reader) {
    return of == group && reader.id == client;
  });
}

void LiteSubscribers::forget_group(std::string_view group) {
  forget_if([&](std::string_view of, const Reader&) { return of == group; });
}

void LiteSubscribers::drop_idle_readers() {
  forget_if([this](std::string_view, const Reader& reader) {
    return core_.now_ms - reader.heard_ms > kSilenceMs ||
           (!reader.id.empty() && reader.names.empty());
  });
  for (auto it = watched_.begin(); it != watched_.end();) {
    if (const std::uint64_t id = (it++)->first; core_.ledger->find(id) == nullptr) {
      unwatch(id);
    }
  }
}

}  // namespace tenon::pop

#include "lag_observer.h"

#include "tenon/base/units.h"
#include "tenon/feature/own_retention.h"
#include "tenon/proto/json.h"

#include <algorithm>

namespace tenon::reports {
namespace {

void observe_retention(const feature::Broker& broker, lag::ObservedTopic& seen) {
  const std::string& topic = seen.name;
  std::string settings = feature::settings_named(broker, TENON_CONFIG_TOPIC, topic);
  if (const std::string followed = feature::followed_topic(broker, topic, settings);
      !followed.empty()) {
    settings = feature::settings_named(broker, TENON_CONFIG_TOPIC, followed);
  }
  const std::string own = feature::attribute_in_force(settings, feature::kReserveTime);
  const bool in_hours = own.find_first_not_of("0123456789") == std::string::npos;
  if (const auto ms = parse_duration_ms(in_hours ? own + "h" : own); ms && ms.value() > 0) {
    seen.retention_ms = ms.value();
  } else if (!feature::has_own_retention(broker, topic)) {
    seen.retention_ms = broker.number("retention.file_reserved_hours") * 3'600'000;
    seen.keeps_unconsumed = broker.number("retention.keep_unconsumed") != 0;
  }
}

void observe_members(const std::vector<Client>& clients, lag::Facts& facts) {
  const Client* previous = nullptr;
  for (const Client& client : clients) {
    facts.broadcasts = client.has(TENON_CLIENT_BROADCASTS);
    facts.mismatch = client.has(TENON_CLIENT_MISMATCH);
    if (!client.has(TENON_CLIENT_SAME_MEMBER)) {
      ++facts.members;
      if (previous != nullptr && previous->id == client.id) {
        facts.duplicate_id = client.id;
      }
    }
    previous = &client;
  }
}

struct QueueObserver {
  lag::ObservedQueue observe(const GroupQueue& q) {
    const tenon_queue queue = s.queue(q.topic, q.queue_id);
    const tenon_queue_bounds bounds = s.log.bounds(queue);
    lag::ObservedQueue seen{.end = bounds.max_offset};
    std::int64_t stored_ms = 0;
    if (const auto position = s.position(q)) {
      stored_ms = position->oldest_ms;
      seen.reading = stored_ms > 0 ? lag::Reading::kLite
                     : fifo        ? lag::Reading::kFifoPop
                                   : lag::Reading::kPop;
      seen.done = position->next - position->unsettled;
      seen.oldest = std::max(position->oldest, bounds.min_offset);
      seen.next = std::max(position->next, seen.oldest);
      seen.lag = position->unsettled + std::max<std::int64_t>(seen.end - seen.next, 0);
    } else {
      seen.done = std::max<std::int64_t>(s.committed(q), 0);
      seen.oldest = seen.next = std::max(seen.done, bounds.min_offset);
      seen.lag = std::max<std::int64_t>(seen.end - seen.oldest, 0);
      find_holder(q, seen);
    }
    if (seen.lag > 0 && stored_ms == 0) {
      const auto known = earlier.find({queue, seen.oldest});
      stored_ms = known != earlier.end() ? known->second : s.store_time(queue, seen.oldest);
      if (stored_ms > 0) {
        times[{queue, seen.oldest}] = stored_ms;
      }
    }
    if (stored_ms > 0) {
      seen.age_ms = std::max<std::int64_t>(s.broker.wall_ms() - stored_ms, 0);
    }
    return seen;
  }

  void find_holder(const GroupQueue& q, lag::ObservedQueue& seen) const {
    std::uint64_t puller = 0;
    const std::int64_t pulled = seen.lag > 0 ? s.pulled(q, &puller) : -1;
    const auto holder = std::ranges::find(clients, puller, &Client::connection);
    if (puller != 0 && holder != clients.end()) {
      seen.next = std::max(pulled, seen.oldest);
      seen.member = holder->id;
    }
  }

  const Inspector& s;
  const std::vector<Client>& clients;
  bool fifo = false;
  KnownStoreTimes earlier{};
  KnownStoreTimes& times;
};

}  // namespace

lag::Observation observe(const Inspector& s, std::string_view group, KnownStoreTimes& times) {
  lag::Observation seen{.broker = std::string(s.name)};
  const std::vector<Client> clients = s.consumers(group);
  observe_members(clients, seen.present);
  const auto parsed =
      proto::JsonDocument::parse(feature::settings_named(s.broker, TENON_CONFIG_GROUP, group));
  const proto::JsonNode settings = parsed ? parsed.value().root() : proto::JsonNode();
  seen.present.disabled = settings["consumeEnable"].boolean() == false;
  if (seen.present.broadcasts) {
    return seen;
  }
  QueueObserver queues{s,
                       clients,
                       settings["consumeMessageOrderly"].boolean() == true,
                       std::exchange(times, {}),
                       times};
  std::set<std::string> names = s.names(TENON_NAMES_COMMITTED_TOPICS, group);
  names.merge(s.names(TENON_NAMES_SUBSCRIBED_TOPICS, group));
  for (const std::string& name : names) {
    const auto topic = s.topic(name);
    if (!topic || s.has_left(group, name)) {
      continue;
    }
    lag::ObservedTopic& of_topic = seen.topics.emplace_back(lag::ObservedTopic{name});
    for (std::int32_t id = 0; id < topic->read_queue_count; ++id) {
      of_topic.queues.push_back(queues.observe({group, name, id}));
    }
    if (topic->message_type == "fifo" &&
        std::ranges::count(of_topic.queues, lag::Reading::kPop, &lag::ObservedQueue::reading) > 0) {
      seen.present.unordered_topic = name;
    }
    if (std::ranges::any_of(of_topic.queues, [](const auto& queue) { return queue.lag > 0; })) {
      observe_retention(s.broker, of_topic);
      seen.present.settled =
          seen.present.settled || s.statistic("GROUP_GET_NUMS", name + '@' + std::string(group));
    }
  }
  return seen;
}

}  // namespace tenon::reports

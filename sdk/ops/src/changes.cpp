// Topics and groups. The protocol only replaces whole records, so each broker's is read first.
#include "tenon/ops/changes.h"

#include "tenon/base/text.h"
#include "tenon/ops/status.h"
#include "tenon/proto/json.h"
#include "tenon/proto/message.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cctype>
#include <chrono>
#include <set>
#include <thread>
#include <utility>

namespace tenon::ops {
namespace {

constexpr std::int32_t kDefaultQueues = 8;
constexpr std::int32_t kQueuesMax = 1024;
constexpr std::chrono::seconds kRouteWait{5};

/// Collects what a change makes of each setting.
class Differences {
 public:
  template <class T>
  void set(std::string_view name, T& setting, const std::optional<T>& wanted) {
    if (wanted && *wanted != setting) {
      parts_.push_back(fmt::format("{} from {} to {}", name, setting, *wanted));
      setting = *wanted;
    }
  }
  std::string text() const {
    return parts_.empty() ? "change nothing" : fmt::format("change {}", fmt::join(parts_, ", "));
  }

 private:
  std::vector<std::string> parts_{};
};

Result<> check_range(std::string_view name,
                     std::optional<std::int32_t> value,
                     std::int32_t min,
                     std::int32_t max) {
  if (value && (*value < min || *value > max)) {
    return Error{Errc::kInvalid, fmt::format("{} must be {} to {}", name, min, max)};
  }
  return ok();
}

Request topic_request(const proto::TopicConfig& c, std::string type, bool keep_batches) {
  Request request{proto::RequestCode::kUpdateAndCreateTopic,
                  {{"topic", c.name},
                   {"defaultTopic", "TBW102"},
                   {"readQueueNums", std::to_string(c.read_queue_count)},
                   {"writeQueueNums", std::to_string(c.write_queue_count)},
                   {"perm", std::to_string(c.perm)},
                   {"topicFilterType", c.filter_type},
                   {"topicSysFlag", std::to_string(c.sys_flag)},
                   {"order", c.order ? "true" : "false"}}};
  if (!type.empty()) {
    for (char& letter : type) {
      letter = static_cast<char>(std::toupper(static_cast<unsigned char>(letter)));
    }
    request.fields["attributes"] = "+message.type=" + type;
  }
  if (keep_batches) {
    request.fields["attributes"].append(type.empty() ? "" : ",").append("+queue.type=BatchCQ");
  }
  return request;
}

/// A route may never show the settings: a broker's own permission masks that of its topics.
Result<> await_route(const Cluster& cluster,
                     const std::string& topic,
                     const TopicConfigs& configs) {
  const auto is_current = [&](const proto::QueueData& data) {
    const auto config = configs.find(data.broker_name);
    return config != configs.end() && config->second.perm == data.perm &&
           config->second.read_queue_count == data.read_queue_count &&
           config->second.write_queue_count == data.write_queue_count;
  };
  const auto end = std::chrono::steady_clock::now() + kRouteWait;
  for (;; std::this_thread::sleep_for(std::chrono::milliseconds(20))) {
    const auto route = cluster.transport().route(topic);
    if (route.has_error()) {
      return route.error().code == Errc::kUnsupported ? Result<>(ok()) : route.error();
    }
    const bool late = std::chrono::steady_clock::now() >= end;
    if (route.value() &&
        (late || std::ranges::count_if(route.value()->queues, is_current) == std::ssize(configs))) {
      return ok();
    }
    if (late) {
      return Error{Errc::kTimeout, "created, but the name server does not know it yet"};
    }
  }
}

std::vector<std::string> present_brokers(const Cluster& cluster) {
  std::vector<std::string> names;
  for (const Broker& broker : cluster.brokers()) {
    if (!cluster.missing().contains(broker.name)) {
      names.push_back(broker.name);
    }
  }
  return names;
}

using RouteAnswer = Result<std::optional<proto::TopicRoute>>;

bool leads_to_any(const RouteAnswer& route, const std::vector<std::string>& brokers) {
  return route.has_value() && route.value() &&
         std::ranges::any_of(route.value()->brokers, [&](const auto& data) {
           return std::ranges::count(brokers, data.broker_name) > 0;
         });
}

/// Trap: name servers do not know each other, and a broker does not tell them. Those of RocketMQ and
/// of Tenon 1.1 ignore brokerNames; where a missing broker has to stay, they get a cluster that
/// nobody has.
Result<> take_out_of_route(const Cluster& cluster,
                           const std::string& cluster_name,
                           const std::string& topic,
                           Outcome& outcome) {
  const std::vector<std::string> present = present_brokers(cluster);
  std::vector<std::string> missing;
  for (const auto& entry : cluster.missing()) {
    missing.push_back(entry.first);
  }
  Transport& transport = cluster.transport();
  const RouteAnswer route = transport.route(topic);
  const bool partly = route.has_error() ? !missing.empty() : leads_to_any(route, missing);
  TENON_TRY(transport.delete_route({{"topic", topic},
                                    {"clusterName", partly ? "(see brokerNames)" : cluster_name},
                                    {"brokerNames", fmt::to_string(fmt::join(present, "\n"))}}));
  if (partly && leads_to_any(transport.route(topic), present)) {
    outcome.warnings.emplace_back(
        "the name server keeps the whole route; repeat this when no broker is missing");
  }
  return ok();
}

using GroupConfigs = std::map<std::string, proto::SubscriptionGroupConfig>;

/// Not by the request for one group, which creates it.
Result<GroupConfigs> group_configs(Cluster& cluster, const std::string& group) {
  if (group.empty()) {
    return Error{Errc::kInvalid, "the group has no name"};
  }
  TENON_TRY(const auto tables, group_tables(cluster));
  GroupConfigs configs;
  for (const auto& [broker, table] : tables) {
    if (const auto found = table.groups.find(group); found != table.groups.end()) {
      configs[broker] = found->second;
    }
  }
  return configs;
}

}  // namespace

void Plan::add(const std::string& broker, std::string effect, Request request) {
  steps.push_back({broker,
                   std::move(effect),
                   [broker, request = std::move(request)](Cluster& cluster, Outcome&) -> Result<> {
                     TENON_TRY(cluster.call(broker, request));
                     return ok();
                   }});
}

Result<> apply(Cluster& cluster, const Plan& plan, Outcome& outcome) {
  std::set<std::string> changed;
  for (const Step& step : plan.steps) {
    if (auto done = step.run(cluster, outcome); done.has_error()) {
      if (changed.erase(""); !changed.empty()) {
        done.error().detail += fmt::format(" (already done on {})", fmt::join(changed, ", "));
      }
      return done;
    }
    changed.insert(step.broker);
    ++outcome.steps;
  }
  return ok();
}

void write_plan(proto::JsonWriter& out, const Plan& plan) {
  out.key("steps").begin_array();
  for (const Step& step : plan.steps) {
    if (!step.effect.empty()) {
      out.begin_object().member("broker", step.broker).member("effect", step.effect).end_object();
    }
  }
  out.end_array().key("warnings").begin_array();
  for (const std::string& warning : plan.warnings) {
    out.value(warning);
  }
  out.end_array();
}

std::string counted(std::int64_t count, std::string_view noun) {
  return fmt::format("{} {}{}", count, noun, count == 1 ? "" : "s");
}

Result<TopicPlan> plan_topic(Cluster& cluster,
                             const std::string& topic,
                             const TopicChange& change) {
  TENON_TRY(check_range("queues", change.queues, 1, kQueuesMax));
  TENON_TRY(check_range("permission", change.permission, 0, 7));
  if (!std::ranges::all_of(change.type, [](unsigned char c) { return std::isalpha(c) != 0; })) {
    return Error{Errc::kInvalid, "the type must be a word such as normal or fifo"};
  }
  TENON_TRY(TopicConfigs configs, topic_configs(cluster, topic));
  TopicPlan plan;
  plan.action = "set-topic";
  plan.object = topic;
  plan.created = configs.empty();
  proto::TopicConfig like{topic, kDefaultQueues, kDefaultQueues};
  if (plan.created) {
    TENON_TRY(proto::check_topic_name(topic));
  } else {
    like = configs.begin()->second;
  }
  bool fewer = false;
  bool late_batches = false;
  for (const std::string& broker : present_brokers(cluster)) {
    const auto [entry, added] = configs.try_emplace(broker, like);
    proto::TopicConfig& c = entry->second;
    fewer = fewer || (!added && change.queues.value_or(kQueuesMax) < c.read_queue_count);
    const std::string had = message_type_of(c);
    std::string type = had.empty() ? "none" : had;
    Differences differences;
    differences.set("queues", c.write_queue_count, change.queues);
    differences.set("permission", c.perm, change.permission);
    differences.set(
        "type", type, change.type.empty() ? std::nullopt : std::optional(ascii_lower(change.type)));
    if (change.keep_batches == false && keeps_batches(c)) {
      return Error{Errc::kConflict,
                   fmt::format("topic {} keeps batches, which cannot be undone", topic)};
    }
    std::string queue_type = keeps_batches(c) ? "BatchCQ" : "SimpleCQ";
    differences.set(
        "queue type",
        queue_type,
        change.keep_batches == true ? std::optional<std::string>("BatchCQ") : std::nullopt);
    const bool batches = queue_type == "BatchCQ";
    late_batches = late_batches || (!added && batches && !keeps_batches(c));
    c.read_queue_count = change.queues.value_or(c.read_queue_count);
    plan.add(broker,
             added ? fmt::format("create it with {}, permission {}{}{}",
                                 counted(c.write_queue_count, "queue"),
                                 c.perm,
                                 type == "none" ? "" : ", type " + type,
                                 batches ? ", batches as one record" : "")
                   : differences.text(),
             topic_request(c, added && change.type.empty() ? had : change.type, batches));
  }
  if (fewer) {
    plan.warnings.emplace_back(
        "messages in the queues that are taken away cannot be read until those are back");
  }
  if (late_batches) {
    plan.warnings.emplace_back(
        "queues that have had messages keep an entry for each message; before RocketMQ takes the "
        "store back, they must be rebuilt");
  }
  plan.config = configs.begin()->second;
  plan.steps.push_back(
      {"", "", [topic, configs](Cluster& c, Outcome&) { return await_route(c, topic, configs); }});
  return plan;
}

Result<Plan> plan_topic_deletion(Cluster& cluster,
                                 const std::string& cluster_name,
                                 const std::string& topic) {
  TENON_TRY(const auto queues, find_queues(cluster, topic));
  TENON_TRY(const auto configs, topic_configs(cluster, topic));
  const std::vector<std::string> present = present_brokers(cluster);
  const bool routed = leads_to_any(cluster.transport().route(topic), present);
  if (configs.empty() && !routed) {
    return cluster.not_found(fmt::format("topic {} does not exist", topic));
  }
  Plan plan{.action = "delete-topic", .object = topic};
  // Also where it is not: that each broker takes the request proves the user's right to it.
  for (const std::string& broker : present) {
    std::int64_t count = 0;
    std::int64_t messages = 0;
    for (const QueueRange& range : queues) {
      count += range.broker == broker ? 1 : 0;
      messages += range.broker == broker ? range.end - range.begin : 0;
    }
    plan.add(broker,
             configs.contains(broker)
                 ? fmt::format(
                       "delete {} with {}", counted(count, "queue"), counted(messages, "message"))
                 : "",
             {proto::RequestCode::kDeleteTopicInBroker, {{"topic", topic}}});
  }
  plan.steps.push_back(
      {"",
       routed ? fmt::format("delete its route to {}", fmt::join(present, ", ")) : "",
       [cluster_name, topic](Cluster& c, Outcome& outcome) {
         return take_out_of_route(c, cluster_name, topic, outcome);
       }});
  plan.warnings.emplace_back("its messages and the offsets of all groups on it are lost for good");
  return plan;
}

Result<Plan> plan_group(Cluster& cluster, const std::string& group, const GroupChange& change) {
  TENON_TRY(check_range("retry_queues", change.retry_queues, 0, kQueuesMax));
  TENON_TRY(GroupConfigs configs, group_configs(cluster, group));
  const proto::SubscriptionGroupConfig like =
      configs.empty() ? proto::SubscriptionGroupConfig{.name = group} : configs.begin()->second;
  Plan plan{.action = "set-group", .object = group};
  for (const std::string& broker : present_brokers(cluster)) {
    const auto [entry, added] = configs.try_emplace(broker, like);
    proto::SubscriptionGroupConfig& c = entry->second;
    Differences differences;
    differences.set("retries", c.retry_max_times, change.retry_max);
    differences.set("retry queues", c.retry_queue_count, change.retry_queues);
    differences.set("consume", c.consume_enable, change.consume);
    differences.set("broadcast", c.consume_broadcast_enable, change.broadcast);
    differences.set("notify", c.notify_consumer_ids_changed_enable, change.notify_members);
    bool fifo = is_fifo(c);
    differences.set("fifo", fifo, change.fifo);
    if (change.fifo) {
      c.extra["consumeMessageOrderly"] = fifo ? "true" : "false";
    }
    plan.add(
        broker,
        added ? fmt::format("create it with {} retries{}", c.retry_max_times, fifo ? ", fifo" : "")
              : differences.text(),
        {.code = proto::RequestCode::kUpdateAndCreateSubscriptiongroup, .body = proto::encode(c)});
  }
  if (change.consume == false) {
    plan.warnings.emplace_back("its members get no messages while it may not consume");
  }
  return plan;
}

Result<Plan> plan_group_deletion(Cluster& cluster, const std::string& group, bool with_offsets) {
  TENON_TRY(const GroupConfigs configs, group_configs(cluster, group));
  TENON_TRY(const GroupStatus status, group_status(cluster, group));
  if (configs.empty() && status.queues.empty()) {
    return cluster.not_found(fmt::format("group {} does not exist", group));
  }
  if (configs.empty() && !with_offsets) {
    return Error{Errc::kConflict,
                 fmt::format("group {} does not exist, but has left offsets", group)};
  }
  Plan plan{.action = "delete-group", .object = group};
  const std::string flag = with_offsets ? "true" : "false";
  for (const std::string& broker : present_brokers(cluster)) {
    const auto queues = std::ranges::count(status.queues, broker, &QueueProgress::broker);
    plan.add(broker,
             fmt::format("delete its settings and {} its offsets of {}",
                         with_offsets ? "also" : "keep",
                         counted(queues, "queue")),
             // 4.9 and 5.x call it differently.
             {proto::RequestCode::kDeleteSubscriptiongroup,
              {{"groupName", group}, {"removeOffset", flag}, {"cleanOffset", flag}}});
  }
  if (status.online) {
    plan.warnings.push_back(fmt::format("it has {} online, which may create it again",
                                        counted(std::ssize(status.online->connections), "member")));
  }
  return plan;
}

}  // namespace tenon::ops

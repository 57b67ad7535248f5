// Settings, heartbeats and the end of a client.
#include "calls.h"

#include "tenon/proto/codes.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace tenon::service_grpc {
namespace {

bool is_consumer(pb::ClientType type) {
  return type == pb::PUSH_CONSUMER || type == pb::SIMPLE_CONSUMER ||
         type == pb::LITE_PUSH_CONSUMER || type == pb::LITE_SIMPLE_CONSUMER;
}

Exchange announce_to(const Caller& caller, const std::string& broker_name) {
  Client& client = *caller.client;
  if (!client.group.empty() && client.type != pb::SIMPLE_CONSUMER) {
    client.leases.renew(broker_name, client.group, *caller.call);
  }
  return caller.ask(broker_name, client.heartbeat());
}

/// A client that has moved from another node has not asked this one for its routes.
Detached announce_to_new_brokers(Catalog& catalog, Caller caller) {
  Client& client = *caller.client;
  if (std::exchange(client.finding_brokers, true)) {
    co_return;
  }
  const std::vector<std::string> names = client.topics();
  for (const std::string& name : names) {
    TopicPtr topic = catalog.known_topic(caller, name);
    if (topic == nullptr) {
      const Status loaded = co_await catalog.load_topic(caller, name, topic);
      if (loaded.failed()) {
        continue;
      }
    }
    for (const BrokerQueues& broker : topic->brokers) {
      if (!client.has_link(broker.broker_name)) {
        announce_to(caller, broker.broker_name);
      }
    }
  }
  client.finding_brokers = false;
}

Status check_settings(const pb::Settings& settings) {
  const auto& subscriptions = settings.subscription().subscriptions();
  if (settings.has_publishing() == settings.has_subscription()) {
    return {pb::UNRECOGNIZED_CLIENT_TYPE, "the settings must be a producer's or a consumer's"};
  }
  if (std::cmp_greater(settings.publishing().topics_size() + subscriptions.size(),
                       kClientTopicsMax)) {
    return {pb::BAD_REQUEST, fmt::format("a client may have {} topics", kClientTopicsMax)};
  }
  for (const pb::Resource& topic : settings.publishing().topics()) {
    if (Status status = check_topic(topic.name()); status.failed()) {
      return status;
    }
  }
  for (const pb::Settings::Subscription::Entry& entry : subscriptions) {
    if (Status status = check_topic(entry.topic().name()); status.failed()) {
      return status;
    }
    if (Status status = check_filter(entry.expression()); status.failed()) {
      return status;
    }
  }
  return settings.has_subscription() ? check_group(settings.subscription().group().name())
                                     : Status();
}

void adopt_settings(const pb::Settings& settings, std::int64_t now_ms, Client& client) {
  client.terminated = false;
  client.type = settings.client_type();
  client.group = settings.subscription().group().name();
  if (settings.has_request_timeout()) {
    client.request_timeout_ms = std::max<std::int64_t>(to_ms(settings.request_timeout()), 0);
  }
  client.forget_subscriptions();
  for (const pb::Resource& topic : settings.publishing().topics()) {
    client.add_published(topic.name());
  }
  for (const auto& entry : settings.subscription().subscriptions()) {
    client.add_subscription(entry.topic().name(), entry.expression(), now_ms);
  }
}

void set_exponential(pb::RetryPolicy& policy, std::int64_t initial_ms, std::int64_t max_ms) {
  policy.clear_customized_backoff();
  pb::RetryPolicy::Exponential& backoff = *policy.mutable_exponential_backoff();
  set_ms(*backoff.mutable_initial(), initial_ms);
  set_ms(*backoff.mutable_max(), max_ms);
  backoff.set_multiplier(2);
}

void complete_for_producer(const SendLimits& limits, pb::Settings& settings) {
  settings.mutable_backoff_policy()->set_max_attempts(3);
  set_exponential(*settings.mutable_backoff_policy(), 10, 1000);
  settings.mutable_publishing()->set_max_body_size(
      static_cast<std::int32_t>(std::min<std::size_t>(limits.body_max_bytes, INT32_MAX)));
  settings.mutable_publishing()->set_validate_message_type(true);
}

void complete_for_consumer(const Group& group, const Client& client, pb::Settings& settings) {
  *settings.mutable_backoff_policy() = group.retry;
  // With a list of delays, Node.js takes the first failure of a FIFO message for the last.
  if (const auto& steps = group.retry.customized_backoff().next();
      client.is_node_js() && group.fifo && !steps.empty()) {
    set_exponential(*settings.mutable_backoff_policy(), to_ms(steps[0]), to_ms(*steps.rbegin()));
  }
  pb::Settings::Subscription& subscription = *settings.mutable_subscription();
  subscription.set_fifo(group.fifo);
  subscription.set_receive_batch_size(kReceiveBatchMax);
  set_ms(*subscription.mutable_long_polling_timeout(), kPollMaxMs);
  subscription.set_lite_subscription_quota(group.lite_quota);
  subscription.set_max_lite_topic_size(kLiteTopicMaxBytes);
}

/// With several topics, Node.js misses an answer that comes before it has all its routes, and then
/// does not finish its start for five minutes.
void repeat_for_node_js(Loop& loop, const Caller& caller, const pb::TelemetryCommand& answer) {
  const auto kept = std::make_shared<std::pair<std::string, Charge>>(
      answer.SerializeAsString(), Charge(caller.call->budget(), 5 * answer.ByteSizeLong()));
  for (const std::int64_t delay_ms : {250, 1000, 3000, 10'000}) {
    loop.after(delay_ms, [weak = std::weak_ptr(caller.call), kept] {
      if (const CallPtr call = weak.lock(); call != nullptr && call->is_open()) {
        std::ranges::copy(kept->first, call->add_message(kept->first.size()));
      }
    });
  }
}

/// Of a consumer's topics, the one that decides what a new consumer group is: a FIFO topic, or the first.
Task<Status> load_deciding_topic(Catalog& catalog,
                                 const Caller& caller,
                                 const pb::Settings& settings,
                                 TopicPtr& out) {
  Status status;
  for (const auto& entry : settings.subscription().subscriptions()) {
    TopicPtr topic = out != nullptr ? catalog.known_topic(caller, entry.topic().name()) : nullptr;
    if (topic == nullptr) {
      status = co_await catalog.load_topic(caller, entry.topic().name(), topic);
    }
    if (out == nullptr || (topic != nullptr && topic->type == "FIFO")) {
      out = topic;
    }
  }
  co_return status;
}

}  // namespace

Exchange announce(Context& context, const Caller& caller) {
  caller.client->announced_ms = mono_ms();
  for (const std::string& broker_name : caller.client->linked_brokers()) {
    if (broker_name != context.catalog.own_broker()) {
      announce_to(caller, broker_name);
    }
  }
  Exchange here = announce_to(caller, context.catalog.own_broker());
  announce_to_new_brokers(context.catalog, caller);
  return here;
}

Task<Status> telemetry(Context& context,
                       const Caller& caller,
                       pb::TelemetryCommand& request,
                       pb::StatusResponse& /*response*/) {
  Client& client = *caller.client;
  if (!request.has_settings()) {
    if (client.telemetry() == caller.call) {
      client.relay_response(request);
    }
    co_return Status();
  }
  pb::Settings& settings = *request.mutable_settings();
  Status status = check_settings(settings);
  std::optional<Group> group;
  if (!status.failed() && settings.has_subscription()) {
    TopicPtr topic;
    [[maybe_unused]] const Status missing_is_no_error =
        co_await load_deciding_topic(context.catalog, caller, settings, topic);
    const std::string& name = settings.subscription().group().name();
    status = co_await context.catalog.load_group(caller, name, topic.get(), group);
  } else if (!status.failed()) {
    // Checks show messages, so the stream is attached only when its account has been accepted.
    const Command judged = co_await caller.ask(context.catalog.own_broker(), client.heartbeat());
    status = status_of(judged.code, judged.remark);
  }
  if (status.failed() || !caller.call->is_open()) {
    co_return status;
  }
  const bool is_first = client.telemetry() != caller.call;
  adopt_settings(settings, context.host.wall_ms(), client);
  client.attach(caller.call);
  const Command joined = co_await announce(context, caller);
  status = status_of(joined.code, joined.remark);
  if (status.failed()) {
    co_return status;
  }
  if (group.has_value()) {
    complete_for_consumer(*group, client, settings);
  } else {
    complete_for_producer(context.limits, settings);
  }
  settings.set_metric("");
  pb::TelemetryCommand answer;
  status.write_to(*answer.mutable_status());
  *answer.mutable_settings() = settings;
  write(*caller.call, answer);
  if (is_first && client.is_node_js()) {
    repeat_for_node_js(context.loop, caller, answer);
  }
  co_return status;
}

Task<Status> heartbeat(Context& context,
                       const Caller& caller,
                       pb::HeartbeatRequest& request,
                       pb::StatusResponse& /*response*/) {
  Client& client = *caller.client;
  const pb::ClientType type = request.client_type();
  if (is_consumer(type)) {
    Status status = check_group(request.group().name());
    // Anybody can name the client, so nothing of it changes before the caller has been judged.
    if (!status.failed() && !client.access_key().empty() &&
        (client.group != request.group().name() || client.type == pb::CLIENT_TYPE_UNSPECIFIED)) {
      std::optional<Group> group;
      status = co_await context.catalog.load_group(caller, request.group().name(), nullptr, group);
    }
    if (status.failed()) {
      co_return status;
    }
    client.group = request.group().name();
    client.type = client.type == pb::CLIENT_TYPE_UNSPECIFIED ? type : client.type;
  } else if (type != pb::PRODUCER && type != pb::CLIENT_TYPE_UNSPECIFIED) {
    co_return Status{pb::UNRECOGNIZED_CLIENT_TYPE, "this type of client is not served"};
  }
  const Command joined = co_await announce(context, caller);
  co_return status_of(joined.code, joined.remark);
}

Task<Status> notify_termination(Context& context,
                                const Caller& caller,
                                pb::HeartbeatRequest& request,
                                pb::StatusResponse& /*response*/) {
  Client& client = *caller.client;
  const std::string group = request.group().name().empty() ? client.group : request.group().name();
  Request leave(proto::RequestCode::kUnregisterClient);
  leave.set("clientID", client.id());
  if (!group.empty()) {
    Status status = check_group(group);
    if (status.failed()) {
      co_return status;
    }
    leave.set("consumerGroup", group);
  }
  const Command left = co_await caller.ask(context.catalog.own_broker(), leave);
  if (left.code != proto::ResponseCode::kSuccess) {
    co_return status_of(left.code, left.remark);
  }
  client.stop_publishing(caller.call->metadata().credentials);
  client.forget_published();
  client.forget_subscriptions();
  client.group.clear();
  client.terminated = true;
  std::vector<Exchange> ends;
  for (const std::string& broker_name : client.linked_brokers()) {
    if (!group.empty()) {
      ends.push_back(client.leases.end(broker_name, group, *caller.call));
      caller.ask(broker_name, leave);
    }
    caller.ask(broker_name, client.heartbeat());  // the last one is repeated to a new master
  }
  for (Exchange& end : ends) {
    co_await std::move(end);  // if it fails, the lease runs out
  }
  co_return Status();
}

}  // namespace tenon::service_grpc

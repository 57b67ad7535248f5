// Receiving and settling, as requests to the feature tenon.feature.pop.
#include "calls.h"

#include "tenon/base/endian.h"
#include "tenon/proto/codes.h"
#include "tenon/proto/json.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <optional>
#include <utility>
#include <vector>

namespace tenon::service_grpc {
namespace {

constexpr std::int64_t kInvisibleMinMs = 10'000;
constexpr std::int64_t kInvisibleMaxMs = 12 * 3'600'000;
constexpr std::int64_t kLeaseInvisibleMs = 60'000;  ///< for a broker that knows no leases
/// An empty response must reach the client before its deadline.
constexpr std::int64_t kPollMarginMs = 500;

/// A message as the requests that settle it name it.
struct Delivery {
  const std::string& group;
  const std::string& topic;
  const std::string& handle;
  const std::string& lite_topic;
};

template <class SettleRequest>
Status check_names(const SettleRequest& request) {
  Status status = check_topic(request.topic().name());
  return status.failed() ? std::move(status) : check_group(request.group().name());
}

Status malformed_handle() {
  return {pb::INVALID_RECEIPT_HANDLE, "the receipt handle is malformed"};
}

Request request_about(std::int32_t code, const Delivery& delivery, const ReceiptHandle& handle) {
  Request request(code);
  request.set("consumerGroup", delivery.group).set("topic", delivery.topic);
  request.set("queueId", handle.queue_id).set("offset", handle.queue_offset);
  request.set("extraInfo", delivery.handle);
  if (!delivery.lite_topic.empty()) {
    request.set("liteTopic", delivery.lite_topic);
  }
  return request;
}

Status status_of_settling(const Command& response) {
  Status status = status_of(response.code, response.remark);
  if (response.code == proto::ResponseCode::kInvalidParameter) {
    status.code = pb::INVALID_RECEIPT_HANDLE;
  }
  return status;
}

bool is_reachable(Context& context,
                  const Caller& caller,
                  const std::string& topic,
                  std::string_view broker_name) {
  if (!caller.client->has_link(broker_name)) {
    return false;
  }
  const TopicPtr route = broker_name != context.catalog.own_broker()
                             ? context.catalog.known_topic(caller, topic)
                             : nullptr;
  return route == nullptr || route->find(broker_name) != nullptr;
}

/// For a handle. Clients repeat a call for ever unless they are told that its handle is invalid.
Task<Status> find_broker(Context& context,
                         const Caller& caller,
                         const std::string& topic,
                         std::string_view broker_name) {
  Status status = co_await context.catalog.check_broker(caller, topic, broker_name);
  if (status.code == pb::INTERNAL_SERVER_ERROR &&
      context.catalog.known_topic(caller, topic) != nullptr &&
      caller.client->leases.try_expire(broker_name, mono_ms())) {
    status.code = pb::INVALID_RECEIPT_HANDLE;
  }
  co_return status;
}

/// @param request  gets the fields that name the message, before its own
Task<Status> settle(Context& context,
                    const Caller& caller,
                    const Delivery& delivery,
                    Request request,
                    Command& response) {
  const auto handle = parse_receipt_handle(delivery.handle);
  if (!handle) {
    co_return malformed_handle();
  }
  caller.client->leases.forget(delivery.handle);
  if (!is_reachable(context, caller, delivery.topic, handle->broker_name)) {
    Status found = co_await find_broker(context, caller, delivery.topic, handle->broker_name);
    if (found.code == pb::INVALID_RECEIPT_HANDLE) {
      response.code = proto::ResponseCode::kNoMessage;
    }
    if (found.failed()) {
      co_return found;
    }
  }
  Request whole = request_about(request.code, delivery, *handle);
  request.fields.for_each([&whole](auto key, auto value) { whole.set(key, value); });
  response = co_await caller.ask(handle->broker_name, std::move(whole));
  co_return status_of_settling(response);
}

/// RocketMQ's end-to-end tests look for the first words.
Status check_invisible(std::int64_t ms, std::int64_t min_ms) {
  if (ms >= min_ms && ms <= kInvisibleMaxMs) {
    return {};
  }
  return {pb::ILLEGAL_INVISIBLE_TIME,
          fmt::format("the invisibleTime is too {}; it must be {} s to 12 h",
                      ms < min_ms ? "small" : "large",
                      min_ms / 1000)};
}

Status check_receive(const pb::ReceiveMessageRequest& request) {
  const std::int64_t invisible_ms = to_ms(request.invisible_duration());
  if (Status status =
          request.auto_renew() ? Status() : check_invisible(invisible_ms, kInvisibleMinMs);
      status.failed()) {
    return status;
  }
  if (request.batch_size() < 1) {
    return {pb::BAD_REQUEST, "the batch size must be at least 1"};
  }
  if (Status status = check_filter(request.filter_expression()); status.failed()) {
    return status;
  }
  Status status = check_topic(request.message_queue().topic().name());
  return status.failed() ? std::move(status) : check_group(request.group().name());
}

std::int64_t poll_ms_of(const Caller& caller, const pb::ReceiveMessageRequest& request) {
  const Client& client = *caller.client;
  const std::int64_t remaining_ms = caller.call->remaining_ms();
  // Go's simple consumer tells its waiting time only by the deadline.
  const std::int64_t wanted_ms = request.has_long_polling_timeout()
                                     ? to_ms(request.long_polling_timeout())
                                     : remaining_ms - client.request_timeout_ms;
  return std::clamp<std::int64_t>(std::min(wanted_ms, remaining_ms - kPollMarginMs), 0, kPollMaxMs);
}

Request pop_request(const Client& client,
                    const pb::ReceiveMessageRequest& request,
                    std::int64_t poll_ms,
                    bool lite) {
  const std::int32_t count = std::min(request.batch_size(), kReceiveBatchMax);
  Request pop(lite ? proto::RequestCode::kPopLiteMessage : proto::RequestCode::kPopMessage);
  pop.timeout_ms += poll_ms;
  pop.set("consumerGroup", request.group().name()).set("clientId", client.id());
  pop.set("topic", request.message_queue().topic().name()).set("pollTime", poll_ms);
  pop.set("invisibleTime",
          request.auto_renew() ? kLeaseInvisibleMs : to_ms(request.invisible_duration()));
  if (request.auto_renew()) {
    pop.set("leaseOwner", client.id()).set("confirm", "true");
  }
  if (!request.attempt_id().empty()) {
    pop.set("attemptId", request.attempt_id());
  }
  if (lite) {
    pop.set("maxMsgNum", count);
    return pop;
  }
  // Any queue: the one that a simple consumer names is only its way to name a broker.
  pop.set("queueId", -1).set("maxMsgNums", count).set("initMode", 1);
  if (request.auto_renew() && request.message_queue().id() >= 0) {
    pop.set("fifoQueueId", request.message_queue().id());
  }
  const pb::FilterExpression& filter = request.filter_expression();
  const bool sql = filter.type() == pb::FilterExpression::SQL;
  pop.set("expType", sql ? "SQL92" : "TAG");
  pop.set("exp", !sql && filter.expression().empty() ? "*" : filter.expression());
  return pop;
}

/// For a record whose properties had no room for it.
std::string handle_of(const proto::MessageView& record,
                      const Command& popped,
                      std::string_view broker_name) {
  return fmt::format("{0} {1} {2} {3} 0 {4} {5} {0}",
                     record.queue_offset,
                     popped.number("popTime"),
                     popped.number("invisibleTime"),
                     popped.number("reviveQid"),
                     broker_name,
                     record.queue_id);
}

/// Makes a message that the client will not get visible again, without counting an attempt.
void give_back(const Caller& caller,
               const pb::ReceiveMessageRequest& request,
               const pb::SystemProperties& message) {
  if (const auto handle = parse_receipt_handle(message.receipt_handle())) {
    const Delivery delivery{request.group().name(),
                            request.message_queue().topic().name(),
                            message.receipt_handle(),
                            message.lite_topic()};
    Request change =
        request_about(proto::RequestCode::kChangeMessageInvisibletime, delivery, *handle);
    change.set("invisibleTime", 0).set("suspend", "true");
    caller.ask(request.message_queue().broker().name(), std::move(change));
  }
}

Status deliver(const Context& context,
               const Caller& caller,
               const pb::ReceiveMessageRequest& request,
               const Command& popped) {
  const Budget& budget = *caller.call->budget();
  std::size_t written = 0;
  std::shared_ptr<LeasedBatch> batch;
  bool can_write = caller.call->is_open() && !popped.bodies_dropped;
  proto::MessageView record;
  for (auto rest = as_bytes(popped.body); !rest.empty() && proto::decode_message(rest, record);
       rest = rest.subspan(static_cast<std::size_t>(record.total_bytes))) {
    CallArena arena;
    auto& element = arena.make<pb::ReceiveMessageResponse>();
    pb::Message& message = *element.mutable_message();
    can_write = can_write && budget.has_room_for_message(record.body.size());
    if (!can_write) {
      record.body = {};  // only its handle is needed
    }
    to_message(record, 2 * context.limits.body_max_bytes, message);
    message.mutable_topic()->MergeFrom(request.message_queue().topic());
    pb::SystemProperties& system = *message.mutable_system_properties();
    if (!system.has_receipt_handle()) {
      system.set_receipt_handle(handle_of(record, popped, request.message_queue().broker().name()));
    }
    // After the first that does not fit none is written, which keeps their order.
    can_write = can_write && budget.has_room_for_message(element.ByteSizeLong());
    if (!can_write) {
      give_back(caller, request, system);
      continue;
    }
    if (written++ == 0) {
      pb::StatusResponse first;
      Status().write_to(*first.mutable_status());
      write(*caller.call, first);
      if (request.auto_renew()) {
        batch = std::make_shared<LeasedBatch>(*caller.call,
                                              request.group().name(),
                                              message.topic().name(),
                                              popped.number("invisibleTime"));
      }
    }
    if (batch != nullptr) {
      caller.client->leases.add(batch, system.receipt_handle(), system.lite_topic());
    }
    write(*caller.call, element);
  }
  if (written == 0) {
    return can_write ? Status{pb::MESSAGE_NOT_FOUND, "no new message"} : memory_is_full(budget);
  }
  pb::ReceiveMessageResponse last;
  set_ms(*last.mutable_delivery_timestamp(), context.host.wall_ms());
  write(*caller.call, last);
  return {};
}

/// The pops of one receive. The first that brings messages ends the call, and the others give theirs back.
struct Pops {
  void cancel() const {
    for (const auto& one : cancellers) {
      one();
    }
  }

  std::vector<std::function<void()>> cancellers{};
  bool delivered_elsewhere = false;
};

Detached pop_elsewhere(Context& context,
                       Caller caller,
                       pb::ReceiveMessageRequest request,
                       std::string broker_name,
                       bool lite,
                       std::shared_ptr<Pops> pops) {
  request.mutable_message_queue()->mutable_broker()->set_name(broker_name);
  Charge held(caller.call->budget());
  if (!held.try_set(2 * request.ByteSizeLong() + sizeof(CallArena))) {
    co_return;
  }
  Exchange exchange = caller.ask(
      broker_name, pop_request(*caller.client, request, poll_ms_of(caller, request), lite));
  pops->cancellers.push_back(exchange.canceller());
  const Command popped = co_await std::move(exchange);
  if (popped.code == proto::ResponseCode::kSuccess &&
      !deliver(context, caller, request, popped).failed()) {
    pops->delivered_elsewhere = true;
    caller.call->finish(GrpcStatus::kOk);
  }
}

bool can_be_popped(const BrokerQueues& broker) noexcept {
  return broker.has_master && broker.read_count > 0;
}

/// Other simple consumers name the broker groups in turn, but a lite one always names the first.
void take_turn(Client& client, const Topic& topic, pb::ReceiveMessageRequest& request) {
  for (std::size_t tries = 0; tries < topic.brokers.size(); ++tries) {
    const BrokerQueues& broker = topic.brokers[client.lite_turn++ % topic.brokers.size()];
    if (can_be_popped(broker)) {
      request.mutable_message_queue()->mutable_broker()->set_name(broker.broker_name);
      return;
    }
  }
}

/// A simple consumer asks one broker group at a time, so its receive waits at all of them.
Task<Command> pop_for(Context& context,
                      const Caller& caller,
                      const pb::ReceiveMessageRequest& request,
                      const Topic& topic,
                      bool lite,
                      const std::shared_ptr<Pops>& pops) {
  const std::string& named = request.message_queue().broker().name();
  if (!request.auto_renew() && topic.brokers.size() > 1 && poll_ms_of(caller, request) > 0) {
    Command at_once = co_await caller.ask(named, pop_request(*caller.client, request, 0, lite));
    if (at_once.code != proto::ResponseCode::kPollingTimeout || caller.client->terminated) {
      co_return at_once;
    }
    for (const BrokerQueues& broker : topic.brokers) {
      if (broker.broker_name != named && can_be_popped(broker)) {
        pop_elsewhere(context, caller, request, broker.broker_name, lite, pops);
      }
    }
  }
  Exchange exchange =
      caller.ask(named, pop_request(*caller.client, request, poll_ms_of(caller, request), lite));
  pops->cancellers.push_back(exchange.canceller());
  caller.call->on_cancel = [pops] { pops->cancel(); };
  if (caller.call->is_cancelled()) {
    pops->cancel();
  }
  Command popped = co_await std::move(exchange);
  pops->cancellers.pop_back();
  co_return popped;
}

std::string lite_subscription_json(const Client& client,
                                   const pb::SyncLiteSubscriptionRequest& request) {
  using Sync = pb::SyncLiteSubscriptionRequest;
  std::string text;
  proto::JsonWriter json(text);
  json.begin_object().key("subscriptionSet").begin_array().begin_object();
  json.member("action", Sync::Action_Name(request.action())).member("clientId", client.id());
  json.member("group", request.group().name()).member("topic", request.topic().name());
  json.key("liteTopicSet").begin_array();
  for (const std::string& name : request.lite_topic_set()) {
    json.value(name);
  }
  json.end_array();
  const Sync::OffsetOption& from = request.offset_option();
  if (const auto kind = static_cast<std::size_t>(from.offset_type_case()); kind != 0) {
    constexpr std::array<const char*, 4> kKinds{"POLICY", "OFFSET", "TAIL_N", "TIMESTAMP"};
    const std::array<std::int64_t, 4> values{
        from.policy(), from.offset(), from.tail_n(), from.timestamp()};
    json.key("offsetOption").begin_object();
    json.member("type", kKinds[kind - 1]).member("value", values[kind - 1]).end_object();
  }
  json.end_object().end_array().end_object();
  return text;
}

}  // namespace

Task<Status> receive_message(Context& context,
                             const Caller& caller,
                             pb::ReceiveMessageRequest& request,
                             pb::ReceiveMessageResponse& /*response*/) {
  Client& client = *caller.client;
  const std::string& name = request.message_queue().topic().name();
  const std::string& broker_name = request.message_queue().broker().name();
  Status status = check_receive(request);
  if (status.failed()) {
    co_return status;
  }
  TopicPtr topic = context.catalog.known_topic(caller, name);
  if (topic == nullptr || topic->find(broker_name) == nullptr) {
    status = co_await context.catalog.check_broker(caller, name, broker_name);
    topic = context.catalog.known_topic(caller, name);
  }
  bool lite = client.type == pb::LITE_PUSH_CONSUMER || client.type == pb::LITE_SIMPLE_CONSUMER;
  if (!status.failed() && client.type == pb::CLIENT_TYPE_UNSPECIFIED && topic->accepts(pb::LITE)) {
    std::optional<Group> group;
    status =
        co_await context.catalog.load_group(caller, request.group().name(), topic.get(), group);
    lite = group.has_value() && group->lite_parent == name;
  }
  if (status.failed() || !caller.call->is_open()) {
    co_return status;
  }
  if (client.terminated) {
    co_return Status{pb::BAD_REQUEST, "the client has announced its termination"};
  }
  if (lite && !request.auto_renew()) {
    take_turn(client, *topic, request);
  }
  const auto pops = std::make_shared<Pops>();
  const Command popped = co_await pop_for(context, caller, request, *topic, lite, pops);
  if (popped.code != proto::ResponseCode::kSuccess &&
      popped.code != proto::ResponseCode::kPollingTimeout) {
    co_return status_of(popped.code, popped.remark);
  }
  client.leases.in_use = client.leases.in_use || request.auto_renew();
  if (!client.terminated && (client.group.empty() || client.group == request.group().name())) {
    client.group = request.group().name();
    client.add_subscription(name, request.filter_expression(), context.host.wall_ms());
  }
  status = deliver(context, caller, request, popped);
  if (pops->delivered_elsewhere) {
    status = Status();
  }
  co_return status;
}

Task<Status> ack_message(Context& context,
                         const Caller& caller,
                         pb::AckMessageRequest& request,
                         pb::AckMessageResponse& response) {
  if (request.entries().empty() || request.entries_size() > kAckBatchMax) {
    co_return Status{pb::BAD_REQUEST,
                     fmt::format("the request must have 1 to {} entries", kAckBatchMax)};
  }
  Status status = check_names(request);
  if (status.failed()) {
    co_return status;
  }
  const std::string& topic = request.topic().name();
  CachedVector<std::pair<pb::Status*, Exchange>> acks;
  for (pb::AckMessageRequest::Entry& entry : *request.mutable_entries()) {
    pb::AckMessageResponse::Entry& result = *response.add_entries();
    const auto handle = parse_receipt_handle(entry.receipt_handle());
    status = handle ? Status() : malformed_handle();
    caller.client->leases.forget(entry.receipt_handle());
    if (handle && !is_reachable(context, caller, topic, handle->broker_name)) {
      status = co_await find_broker(context, caller, topic, handle->broker_name);
    }
    if (!status.failed() && !caller.call->budget()->has_room(0)) {
      status = memory_is_full(*caller.call->budget());
    }
    if (status.failed()) {
      status.write_to(*result.mutable_status());
    } else {
      const Delivery delivery{
          request.group().name(), topic, entry.receipt_handle(), entry.lite_topic()};
      acks.emplace_back(
          result.mutable_status(),
          caller.ask(handle->broker_name,
                     request_about(proto::RequestCode::kAckMessage, delivery, *handle)));
    }
    result.set_message_id(std::move(*entry.mutable_message_id()));
    result.set_receipt_handle(std::move(*entry.mutable_receipt_handle()));
  }
  for (auto& ack : acks) {
    const Command acked = co_await std::move(ack.second);
    status_of_settling(acked).write_to(*ack.first);
  }
  co_return common_status(response.entries());
}

Task<Status> change_invisible_duration(Context& context,
                                       const Caller& caller,
                                       pb::ChangeInvisibleDurationRequest& request,
                                       pb::ChangeInvisibleDurationResponse& response) {
  const std::int64_t invisible_ms = to_ms(request.invisible_duration());
  Status status = check_names(request);
  if (!status.failed()) {
    status = check_invisible(invisible_ms, 0);
  }
  Command changed;
  if (!status.failed()) {
    const Delivery delivery{request.group().name(),
                            request.topic().name(),
                            request.receipt_handle(),
                            request.lite_topic()};
    Request change(proto::RequestCode::kChangeMessageInvisibletime);
    change.set("invisibleTime", invisible_ms).set("suspend", request.suspend() ? "true" : "false");
    // The push consumer of Node.js cannot read a list of retry delays, and takes the seconds of an
    // exponential policy for milliseconds.
    if (caller.client->is_node_js() && caller.client->type == pb::PUSH_CONSUMER) {
      change.set("backoff", "true");
    }
    status = co_await settle(context, caller, delivery, std::move(change), changed);
  }
  // Java and Go take the handle of the response whatever its status.
  response.set_receipt_handle(status.failed() ? request.receipt_handle()
                                              : std::string(changed.field("extraInfo")));
  co_return status;
}

Task<Status> forward_to_dead_letters(Context& context,
                                     const Caller& caller,
                                     pb::ForwardMessageToDeadLetterQueueRequest& request,
                                     pb::StatusResponse& /*response*/) {
  Status status = check_names(request);
  if (status.failed()) {
    co_return status;
  }
  const Delivery delivery{request.group().name(),
                          request.topic().name(),
                          request.receipt_handle(),
                          request.lite_topic()};
  Request forward(proto::RequestCode::kDeadLetterByHandle);
  Command forwarded;
  status = co_await settle(context, caller, delivery, std::move(forward), forwarded);
  // Clients repeat this call until it succeeds, and consume nothing meanwhile. A message whose handle
  // is stale belongs to a later delivery, which decides about it.
  if (forwarded.code == proto::ResponseCode::kNoMessage) {
    status = Status();
  }
  co_return status;
}

Task<Status> sync_lite_subscription(Context& context,
                                    const Caller& caller,
                                    pb::SyncLiteSubscriptionRequest& request,
                                    pb::StatusResponse& /*response*/) {
  Status status = check_names(request);
  if (status.failed()) {
    co_return status;
  }
  Request control(proto::RequestCode::kLiteSubscriptionCtl);
  control.body = lite_subscription_json(*caller.client, request);
  TopicPtr topic;
  status = co_await context.catalog.load_topic(caller, request.topic().name(), topic);
  if (status.failed()) {
    co_return status;
  }
  std::vector<Exchange> controls;
  for (const BrokerQueues& broker : topic->brokers) {
    controls.push_back(caller.ask(broker.broker_name, control));
  }
  for (Exchange& exchange : controls) {
    const Command done = co_await std::move(exchange);
    if (done.code != proto::ResponseCode::kSuccess) {
      status = status_of(done.code, done.remark);
    }
  }
  co_return status;
}

}  // namespace tenon::service_grpc

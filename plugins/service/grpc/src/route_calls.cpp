// A route names the endpoints that the client used, for every broker: port mappings and balancers
// need no setting, and each node forwards what is not its own.
#include "calls.h"

#include <algorithm>

namespace tenon::service_grpc {
namespace {

constexpr std::size_t kEndpointsMaxBytes = 4096;
/// A queue in a response besides its texts, with its share of the objects that it is made from.
constexpr std::size_t kQueueBytes = 384;

Status check_route_request(const pb::Resource& topic, const std::string& endpoints) {
  if (endpoints.empty() || endpoints.size() > kEndpointsMaxBytes) {
    return {pb::ILLEGAL_ACCESS_POINT, "the request must name its endpoints, in at most 4096 bytes"};
  }
  return check_topic(topic.name());
}

bool has_room_for_route(const Caller& caller, const Topic& topic, std::size_t request_bytes) {
  std::size_t queues = 0;
  for (const BrokerQueues& broker : topic.brokers) {
    queues += static_cast<std::size_t>(std::max({broker.read_count, broker.write_count, 1}));
  }
  return caller.call->budget()->has_room(queues * (kQueueBytes + request_bytes));
}

/// @param id  -1 stands for all queues
template <class RouteRequest>
void describe_queue(const RouteRequest& request,
                    const BrokerQueues& broker,
                    std::int32_t id,
                    pb::MessageQueue& out) {
  using Queue = pb::MessageQueue;
  const bool writable = std::max(id, 0) < broker.write_count;
  *out.mutable_topic() = request.topic();
  out.set_id(id);
  if (std::max(id, 0) < broker.read_count) {
    out.set_permission(writable ? Queue::READ_WRITE : Queue::READ);
  } else {
    out.set_permission(writable ? Queue::WRITE : Queue::NONE);
  }
  out.mutable_broker()->set_name(broker.broker_name);
  out.mutable_broker()->set_endpoints(request.endpoints());
}

}  // namespace

Task<Status> query_route(Context& context,
                         const Caller& caller,
                         pb::QueryRouteRequest& request,
                         pb::QueryRouteResponse& response) {
  TopicPtr topic;
  Status status = check_route_request(request.topic(), request.endpoints());
  if (!status.failed()) {
    status = co_await context.catalog.load_topic(caller, request.topic().name(), topic);
  }
  if (status.failed()) {
    co_return status;
  }
  if (!has_room_for_route(caller, *topic, request.ByteSizeLong())) {
    co_return memory_is_full(*caller.call->budget());
  }
  for (const BrokerQueues& broker : topic->brokers) {
    const std::int32_t count = std::max(std::max(broker.read_count, broker.write_count), 1);
    for (std::int32_t id = 0; id < count; ++id) {
      pb::MessageQueue& queue = *response.add_message_queues();
      describe_queue(request, broker, id, queue);
      queue.mutable_accept_message_types()->Add(topic->accepted.begin(), topic->accepted.end());
    }
  }
  co_return status;
}

// Every consumer gets every broker; the invisible time shares the messages out.
Task<Status> query_assignment(Context& context,
                              const Caller& caller,
                              pb::QueryAssignmentRequest& request,
                              pb::QueryAssignmentResponse& response) {
  TopicPtr topic;
  std::optional<Group> group;
  Status status = check_route_request(request.topic(), request.endpoints());
  if (!status.failed()) {
    status = check_group(request.group().name());
  }
  if (!status.failed()) {
    status = co_await context.catalog.load_topic(caller, request.topic().name(), topic);
  }
  if (!status.failed()) {
    status =
        co_await context.catalog.load_group(caller, request.group().name(), topic.get(), group);
  }
  if (status.failed()) {
    co_return status;
  }
  if (!has_room_for_route(caller, *topic, request.ByteSizeLong())) {
    co_return memory_is_full(*caller.call->budget());
  }
  const bool by_queue = group->fifo && !topic->accepts(pb::LITE);
  caller.client->leases.in_use = true;
  for (const BrokerQueues& broker : topic->brokers) {
    // Its heartbeats may come to this node though its settings and receives went to another.
    if (!caller.client->has_link(broker.broker_name)) {
      caller.client->leases.renew(broker.broker_name, request.group().name(), *caller.call);
    }
    for (std::int32_t id = 0; id < (by_queue ? broker.read_count : std::min(broker.read_count, 1));
         ++id) {
      describe_queue(request,
                     broker,
                     by_queue ? id : -1,
                     *response.add_assignments()->mutable_message_queue());
    }
  }
  if (response.assignments().empty()) {
    co_return Status{pb::FORBIDDEN, "the topic has no readable queue"};
  }
  co_return status;
}

}  // namespace tenon::service_grpc

// C interface: events and statistics.
#include "c/c_message.h"

#include <algorithm>
#include <array>
#include <string>

namespace tenon::sdk::c {
namespace {

static_assert(static_cast<int>(EventKind::kMessageGivenUp) == TENON_CLIENT_EVENT_MESSAGE_GIVEN_UP);
static_assert(static_cast<int>(EventKind::kTransactionUnconfirmed) ==
              TENON_CLIENT_EVENT_TRANSACTION_UNCONFIRMED);
static_assert(static_cast<int>(EventKind::kGroupMissing) == TENON_CLIENT_EVENT_GROUP_MISSING);

void show_event(tenon_client_event_fn callback, void* arg, const Event& event) {
  const std::string line = event.text();
  const tenon_client_event out{.size = sizeof(tenon_client_event),
                               .kind = static_cast<std::int32_t>(event.kind),
                               .code = event.error.code ? failed(event.error) : 0,
                               .group = event.group.c_str(),
                               .topic = event.topic.c_str(),
                               .message_id = event.message_id.c_str(),
                               .server = event.server.c_str(),
                               .text = line.c_str()};
  callback(arg, &out);
}

void show_statistics(const tenon_statistics_visitor& to, const ProducerStatistics& in) {
  std::array<std::int64_t, kLatencyBounds.size()> bounds{};
  std::ranges::transform(kLatencyBounds, bounds.begin(), [](auto bound) { return bound.count(); });
  const tenon_producer_statistics out{
      .size = sizeof(tenon_producer_statistics),
      .group = in.group.c_str(),
      .messages = in.messages,
      .bytes = in.bytes,
      .errors = in.errors,
      .in_flight = in.in_flight,
      .in_flight_bytes = in.in_flight_bytes,
      .latency_sum_us = static_cast<std::uint64_t>(in.latency_sum.count()),
      .latency_count = bounds.size(),
      .latency_bounds_ms = bounds.data(),
      .latency_at_most = in.latency_at_most.data()};
  if (to.producer != nullptr) {
    to.producer(to.arg, &out);
  }
}

void show_statistics(const tenon_statistics_visitor& to, const QueueStatistics& in) {
  const tenon_queue_statistics out{.size = sizeof(tenon_queue_statistics),
                                   .group = in.group.c_str(),
                                   .queue = shown(in.queue),
                                   .cached = in.cached,
                                   .cached_bytes = in.cached_bytes,
                                   .lag = in.lag.value_or(-1)};
  if (to.queue != nullptr) {
    to.queue(to.arg, &out);
  }
}

void show_statistics(const tenon_statistics_visitor& to, const ServerStatistics& in) {
  const tenon_server_statistics out{.size = sizeof(tenon_server_statistics),
                                    .address = in.address.c_str(),
                                    .reachable = in.reachable ? 1 : 0,
                                    .denied = in.denied ? 1 : 0};
  if (to.server != nullptr) {
    to.server(to.arg, &out);
  }
}

}  // namespace
}  // namespace tenon::sdk::c

using namespace tenon::sdk;

int32_t tenon_client_on_event(tenon_client* client,
                              tenon_client_event_fn callback,
                              void* arg) noexcept {
  return c::guarded([&] {
    if (client == nullptr) {
      return c::failed(Errc::kInvalidArgument, "tenon_client_on_event: client is NULL");
    }
    EventCallback forward;
    if (callback != nullptr) {
      forward = [callback, arg](const Event& event) { c::show_event(callback, arg, event); };
    }
    client->client.on_event(std::move(forward));
    return 0;
  });
}

int32_t tenon_client_statistics(tenon_client* client,
                                const tenon_statistics_visitor* visitor) noexcept {
  return c::guarded([&] {
    tenon_statistics_visitor to;
    if (client == nullptr || !c::adopt(visitor, to)) {
      return c::failed(Errc::kInvalidArgument,
                       "tenon_client_statistics: visitor.size or client is wrong");
    }
    const Statistics all = client->client.statistics();
    const auto show = [&to](const auto& one) { c::show_statistics(to, one); };
    std::ranges::for_each(all.producers, show);
    std::ranges::for_each(all.queues, show);
    std::ranges::for_each(all.servers, show);
    return 0;
  });
}

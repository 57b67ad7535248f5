#include "pop/pop_settle.h"

#include "client/client_core.h"
#include "client/errors.h"
#include "pop/pop_wire.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <thread>
#include <utility>

namespace tenon::sdk::detail {
namespace {

constexpr std::size_t kAcksPerRequest = 1024;

Result<proto::Command> ask_master_of(ClientCore& client,
                                     const PopHandle& handle,
                                     const proto::Command& request) {
  const std::chrono::milliseconds timeout = client.options().api_timeout;
  const std::int64_t deadline_ms = client.steady_ms() + (Failover::kElection + timeout).count();
  if (!client.routes().cached(handle.topic)) {
    if (auto route = client.routes().fetch_blocking(handle.topic); !route) {
      return std::move(route).error();
    }
  }
  for (;;) {
    const std::string address = client.routes().address(handle.broker, 0, true);
    auto response =
        address.empty()
            ? Result<proto::Command>(make_error(
                  Errc::kBrokerNotExist, "the route names no master of it", handle.broker))
            : client.calls().ask_ok(address, request, timeout);
    if (response || !is_retriable(response.error()) || client.steady_ms() >= deadline_ms) {
      return response;
    }
    client.failover().watch(handle.topic);
    std::this_thread::sleep_for(Failover::kPause);
  }
}

Error about_delivery(Error error,
                     const NameSpace& names,
                     std::string_view group,
                     const PopHandle& handle,
                     const Delivery* delivery) {
  const std::string id = delivery != nullptr && delivery->message ? delivery->message.id() : "";
  return about(std::move(error), names.unwrap(group), names.unwrap(handle.topic), id);
}

Result<void> acknowledge_at(ClientCore& client,
                            std::string_view group,
                            std::span<const PopHandle> handles) {
  const PopHandle& first = handles.front();
  auto response = ask_master_of(client,
                                first,
                                handles.size() == 1
                                    ? handle_request(proto::RequestCode::kAckMessage, group, first)
                                    : batch_ack_request(group, handles));
  if (!response) {
    return std::move(response).error();
  }
  if (const std::int64_t stale = response->field_long("staleCount").value_or(0); stale > 0) {
    return from_answer(
        proto::ResponseCode::kNoMessage,
        fmt::format(
            "{} of {} handles are stale; the others are acknowledged", stale, handles.size()),
        first.broker);
  }
  return {};
}

}  // namespace

bool is_retriable(const Error& error) noexcept {
  using Code = proto::ResponseCode;
  return error.is(Errc::kConnect) || error.is(Errc::kClosed) || error.is(Errc::kTimeout) ||
         error.is(Errc::kBusy) || error.is(Errc::kBrokerNotExist) ||
         error.response == Code::kSystemBusy || error.response == Code::kServiceNotAvailable ||
         error.response == Code::kPollingFull;
}

Result<void> acknowledge(ClientCore& client,
                         std::string_view group,
                         std::span<const Delivery> deliveries) {
  std::map<std::string, std::vector<PopHandle>> by_broker;
  for (const Delivery& delivery : deliveries) {
    auto handle = PopHandle::parse(delivery.handle);
    if (!handle) {
      return std::move(handle).error();
    }
    by_broker[handle->broker].push_back(*handle);
  }
  Result<void> outcome;
  for (const auto& [broker, handles] : by_broker) {
    for (std::span rest(handles); !rest.empty();) {
      const std::size_t count = std::min(rest.size(), kAcksPerRequest);
      auto done = acknowledge_at(client, group, rest.first(count));
      if (outcome && !done) {
        const Delivery* only = deliveries.size() == 1 ? deliveries.data() : nullptr;
        outcome = about_delivery(done.error(), client.names(), group, rest.front(), only);
      }
      rest = rest.subspan(!done && is_retriable(done.error()) ? rest.size() : count);
    }
  }
  return outcome;
}

Result<void> change_invisible(ClientCore& client,
                              std::string_view group,
                              Delivery& delivery,
                              std::chrono::milliseconds invisible) {
  if (invisible.count() < 0 || invisible > kInvisibleMax) {
    return make_error(Errc::kInvalidArgument, "invisible must be 0 to 12 h");
  }
  auto handle = PopHandle::parse(delivery.handle);
  if (!handle) {
    return std::move(handle).error();
  }
  proto::Command request =
      handle_request(proto::RequestCode::kChangeMessageInvisibletime, group, *handle);
  request.set("invisibleTime", invisible.count());
  auto response = ask_master_of(client, *handle, request);
  if (!response) {
    return about_delivery(std::move(response).error(), client.names(), group, *handle, &delivery);
  }
  // Trap: a Java broker ignores a later acknowledgement unless the handle starts at the message.
  handle->start = handle->offset;
  handle->pop_ms = response->field_long("popTime").value_or(handle->pop_ms);
  handle->invisible_ms = response->field_long("invisibleTime").value_or(invisible.count());
  handle->revive_queue = response->field_long("reviveQid").value_or(handle->revive_queue);
  delivery.handle = handle->text();
  return {};
}

}  // namespace tenon::sdk::detail

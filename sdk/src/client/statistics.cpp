// The snapshot behind Client::statistics().
#include "client/client_core.h"
#include "consumer/consumer_core.h"
#include "producer/producer_core.h"

#include <algorithm>
#include <future>
#include <utility>

namespace tenon::sdk::detail {
namespace {

using QueueEnd = std::future<std::optional<std::int64_t>>;

/// Pulls tell the end too, but they pause while the cache is full: just when the lag grows.
QueueEnd ask_for_end(ClientCore& client, const Queue& queue) {
  auto promise = std::make_shared<std::promise<std::optional<std::int64_t>>>();
  QueueEnd end = promise->get_future();
  const std::string address = client.routes().address(queue.broker, 0, false);
  if (address.empty() || on_own_thread()) {
    promise->set_value(std::nullopt);
    return end;
  }
  client.calls().start(address,
                       queue_request(proto::RequestCode::kGetMaxOffset, queue),
                       client.options().api_timeout,
                       [promise](const Result<proto::Command>& r) {
                         const bool told = r && r->code == proto::ResponseCode::kSuccess;
                         promise->set_value(told ? r->field_long("offset") : std::nullopt);
                       });
  return end;
}

}  // namespace

Statistics ClientCore::statistics() {
  counts_sends_.store(true);
  Statistics out;
  for (const auto& producer : producers()) {
    if (!producer->is_internal()) {
      producer->count_sends();
      out.producers.push_back(producer->statistics());
    }
  }
  std::vector<std::pair<QueueStatePtr, QueueEnd>> ends;
  for (const auto& consumer : consumers()) {
    for (const QueueStatePtr& state : consumer->states()) {
      out.queues.push_back({consumer->shown_group(), names_.unwrap(state->queue)});
      ends.emplace_back(state, ask_for_end(*this, state->queue));
    }
  }
  for (std::size_t i = 0; i < ends.size(); ++i) {
    const std::optional<std::int64_t> end = ends[i].second.get();
    const QueueState& state = *ends[i].first;
    QueueStatistics& queue = out.queues[i];
    queue.cached = state.cache.count();
    queue.cached_bytes = state.cache.bytes();
    if (end) {
      const auto head = state.cache.head();
      const std::int64_t next = head ? head->message.queue_offset() : state.next_offset.load();
      queue.lag = std::max<std::int64_t>(*end - next, 0);
    }
  }
  out.servers = events_.servers();
  return out;
}

}  // namespace tenon::sdk::detail

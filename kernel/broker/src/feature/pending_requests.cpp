#include "feature/pending_requests.h"

#include "tenon/host/call.h"
#include "tenon/record/convert.h"

#include <span>
#include <utility>
#include <vector>

namespace tenon::broker {
namespace {

/// Where a connection stops reading requests (net::ConnectionLimits).
constexpr std::size_t kUnsentResponsesMax = std::size_t{8} << 20;

}  // namespace

tenon_token PendingRequests::add(PendingRequest request) {
  const std::scoped_lock lock(mutex_);
  by_connection_.emplace(request.connection->id(), request.opaque, ++last_);
  requests_.emplace(last_, std::move(request));
  return last_;
}

std::optional<PendingRequest> PendingRequests::take(tenon_token ticket) {
  const std::scoped_lock lock(mutex_);
  auto node = requests_.extract(ticket);
  if (node.empty()) {
    return std::nullopt;
  }
  by_connection_.erase({node.mapped().connection->id(), node.mapped().opaque, ticket});
  return std::move(node.mapped());
}

tenon_status PendingRequests::respond(tenon_token ticket, const tenon_response& response) {
  const auto request = take(ticket);
  if (!request || !request->connection->is_open()) {
    return TENON_CLOSED;
  }
  if (auto revoked = revocation_of(request->permit)) {
    request->respond(request->connection, {revoked->code, std::move(revoked->remark)});
    return TENON_CLOSED;
  }
  Served served{.code = response.code,
                .remark = std::string(host::text(response.remark)),
                .body = std::string(record::text_of(response.body)),
                .append_status = response.append_status,
                .end = response.end,
                .tenure = response.tenure};
  for (const tenon_kv& field : std::span(response.fields, response.field_count)) {
    served.fields.emplace_back(host::text(field.key), host::text(field.value));
  }
  request->respond(request->connection, std::move(served));
  return TENON_OK;
}

tenon_status PendingRequests::can_respond(tenon_token ticket) const {
  std::unique_lock lock(mutex_);
  const auto found = requests_.find(ticket);
  if (found == requests_.end() || !found->second.connection->is_open()) {
    return TENON_CLOSED;
  }
  if (found->second.connection->queued_bytes() >= kUnsentResponsesMax) {
    return TENON_BUSY;
  }
  const PermitPtr permit = found->second.permit;
  lock.unlock();
  return revocation_of(permit) ? TENON_CLOSED : TENON_OK;
}

std::shared_ptr<const Clearance> PendingRequests::clearance_of(tenon_token ticket) const {
  const std::scoped_lock lock(mutex_);
  const auto found = requests_.find(ticket);
  return found != requests_.end() ? found->second.clearance : nullptr;
}

void PendingRequests::cancel(const net::Connection& connection,
                             std::int32_t first,
                             std::int32_t last) const {
  std::vector<std::pair<const Feature*, tenon_token>> found;
  {
    const std::scoped_lock lock(mutex_);
    const auto end = by_connection_.upper_bound({connection.id(), last, UINT64_MAX});
    for (auto it = by_connection_.lower_bound({connection.id(), first, 0}); it != end; ++it) {
      const tenon_token ticket = std::get<2>(*it);
      if (const auto request = requests_.find(ticket); request != requests_.end()) {
        found.emplace_back(request->second.feature, ticket);
      }
    }
  }
  for (const auto& [feature, ticket] : found) {
    if (feature->api->cancelled != nullptr) {
      const host::Call call(feature->api.meter->plugin(), "cancelled", host::kRequestBudget);
      feature->api->cancelled(feature->api.self, ticket);
    }
  }
}

}  // namespace tenon::broker

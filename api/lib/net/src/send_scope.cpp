#include "tenon/net/send_scope.h"

#include "tcp_connection.h"

#include <span>
#include <utility>

namespace tenon::net {
namespace {

thread_local SendScope* current_send_scope = nullptr;

}  // namespace

SendScope::SendScope() noexcept
    : outer_(std::exchange(current_send_scope, this)) {}

SendScope::~SendScope() {
  current_send_scope = outer_;
  for (const auto& connection : std::span(connections_).first(count_)) {
    connection->write_in_place_of_post();
  }
}

bool SendScope::take(const std::shared_ptr<TcpConnection>& connection) noexcept {
  SendScope* const scope = current_send_scope;
  if (scope == nullptr || scope->count_ == scope->connections_.size()) {
    return false;
  }
  scope->connections_[scope->count_++] = connection;
  return true;
}

}  // namespace tenon::net

#include "client/events.h"

#include "client/blocking.h"
#include "client/errors.h"
#include "client/guarded_hook.h"

#include "tenon/base/log.h"

#include <algorithm>
#include <utility>

namespace tenon::sdk {
namespace {

/// A failure that has not recurred for so long is over. Longer than the periods of its retries.
constexpr std::uint64_t kFailureOverNs = 120'000'000'000;
/// Beyond so many that wait for a slow callback, events are logged.
constexpr std::size_t kWaitingEventsMax = 1'000;
/// A lost server that has left the routes may be retired, so it is not shown for ever.
constexpr std::uint64_t kLostShownNs = 600'000'000'000;
constexpr std::uint64_t kProbePauseNs = 500'000'000;

std::string_view headline_of(EventKind kind) noexcept {
  switch (kind) {
    case EventKind::kAccessDenied:
      return "access denied";
    case EventKind::kServerLost:
      return "server lost";
    case EventKind::kServerBack:
      return "server is back";
    case EventKind::kCommitFailed:
      return "commit failed";
    case EventKind::kRebalanced:
      return "queues rebalanced";
    case EventKind::kMessageGivenUp:
      return "message given up";
    case EventKind::kTransactionUnconfirmed:
      return "transaction not confirmed";
    case EventKind::kGroupMissing:
      return "consumer group does not exist";
  }
  return "event";
}

void log_event(const Event& event) {
  if (event.kind == EventKind::kRebalanced || event.kind == EventKind::kServerBack) {
    log_info("sdk", "{}", event.text());
  } else {
    log_warn("sdk", "{}", event.text());
  }
}

}  // namespace

std::string Event::text() const {
  std::string out(headline_of(kind));
  for (const auto& [name, value] : {std::pair(" group=", &group),
                                    std::pair(" topic=", &topic),
                                    std::pair(" id=", &message_id),
                                    std::pair(" server=", &server)}) {
    if (!value->empty()) {
      out += name + *value;
    }
  }
  return error.code ? out + " reason=\"" + error.text() + '"' : out;
}

namespace detail {

void Events::set_callback(EventCallback callback) {
  auto other = callback ? std::make_shared<const EventCallback>(std::move(callback)) : nullptr;
  std::unique_lock calling(calling_, std::defer_lock);
  if (!on_own_thread()) {  // a callback that runs may need this thread
    calling.lock();
    deliver();
  }
  const std::scoped_lock lock(mutex_);
  callback_.swap(other);
}

bool Events::is_repetition(const Event& event) {
  if (event.kind != EventKind::kAccessDenied && event.kind != EventKind::kCommitFailed &&
      event.kind != EventKind::kGroupMissing) {
    return false;
  }
  const std::uint64_t now = clock_.mono_ns();
  std::erase_if(last_seen_ns_,
                [now](const auto& seen) { return now - seen.second > kFailureOverNs; });
  Subject subject(event.kind, event.group, event.topic, event.server);
  return !last_seen_ns_.insert_or_assign(std::move(subject), now).second;
}

void Events::report(Event event) {
  std::unique_lock lock(mutex_);
  if (is_repetition(event)) {
    return;
  }
  if (!callback_ || waiting_.size() >= kWaitingEventsMax) {
    lock.unlock();
    log_event(event);
    return;
  }
  waiting_.push_back(std::move(event));
  if (waiting_.size() == 1) {
    worker_.post([this] { deliver(); });
  }
}

void Events::deliver() {
  const std::scoped_lock calling(calling_);
  for (;;) {
    std::unique_lock lock(mutex_);
    if (waiting_.empty()) {
      return;
    }
    const Event event = std::move(waiting_.front());
    waiting_.pop_front();
    const auto callback = callback_;
    lock.unlock();
    if (callback) {
      guarded_hook([&] { (*callback)(event); }, "the event callback");
    } else {
      log_event(event);
    }
  }
}

void Events::on_probe(const std::string& address, const Result<proto::Command>& response) {
  if (!response) {
    std::unique_lock lock(mutex_);
    const bool probe_follows = response.error().is(Errc::kClosed) && servers_.contains(address);
    lock.unlock();
    if (!probe_follows) {
      on_contact(address, response.error());
    }
    return;
  }
  on_contact(address, {});
  const Error error = from_answer(response->code, response->remark, address);
  const bool denied = is_access_denied(error);
  {
    const std::scoped_lock lock(mutex_);
    servers_[address].denied = denied;
  }
  if (denied) {
    report({.kind = EventKind::kAccessDenied, .server = address, .error = error});
  }
}

void Events::on_contact(const std::string& address, const Result<void>& contact) {
  if (!contact && (contact.error().is(Errc::kCancelled) || contact.error().is(Errc::kBusy))) {
    return;
  }
  {
    const std::scoped_lock lock(mutex_);
    Server& server = servers_[address];
    if (std::exchange(server.reachable, contact.has_value()) == contact.has_value()) {
      return;
    }
    server.denied = false;
    server.lost_ns = clock_.mono_ns();
  }
  if (contact) {
    report({.kind = EventKind::kServerBack, .server = address});
  } else {
    report({.kind = EventKind::kServerLost, .server = address, .error = contact.error()});
  }
}

std::optional<std::chrono::milliseconds> Events::plan_probe(const std::string& address) {
  const std::scoped_lock lock(mutex_);
  const std::uint64_t now = clock_.mono_ns();
  const auto found = servers_.find(address);
  if (found == servers_.end() || !found->second.reachable || found->second.probe_ns > now) {
    return std::nullopt;
  }
  std::uint64_t& due = found->second.probe_ns;
  due = std::max(now, due + kProbePauseNs);
  return std::chrono::ceil<std::chrono::milliseconds>(std::chrono::nanoseconds(due - now));
}

bool Events::forget(const std::string& address) {
  const std::scoped_lock lock(mutex_);
  const Server& server = servers_[address];
  return (server.reachable || clock_.mono_ns() - server.lost_ns > kLostShownNs) &&
         servers_.erase(address) > 0;
}

bool Events::is_denied_by(const std::string& address) const {
  const std::scoped_lock lock(mutex_);
  const auto found = servers_.find(address);
  return found != servers_.end() && found->second.denied;
}

std::vector<ServerStatistics> Events::servers() const {
  const std::scoped_lock lock(mutex_);
  std::vector<ServerStatistics> out;
  out.reserve(servers_.size());
  for (const auto& [address, server] : servers_) {
    out.push_back({address, server.reachable, server.denied});
  }
  return out;
}

}  // namespace detail
}  // namespace tenon::sdk

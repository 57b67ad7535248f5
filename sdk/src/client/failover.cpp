#include "client/failover.h"

#include <utility>

namespace tenon::sdk {

std::chrono::milliseconds Failover::now() const noexcept {
  return std::chrono::milliseconds(static_cast<std::int64_t>(clock_.mono_ns() / 1'000'000));
}

void Failover::watch(const std::string& topic) {
  enter(topic, {});
}

bool Failover::await(const std::string& topic, std::function<void()> then) {
  return enter(topic, std::move(then));
}

bool Failover::is_recent(const std::string& topic) {
  const std::scoped_lock lock(mutex_);
  const auto found = watches_.find(topic);
  return found != watches_.end() && now() - found->second.since < kElection;
}

/// @param topic  may belong to an operation that another thread ends as soon as `then` is queued
bool Failover::enter(const std::string& topic, std::function<void()> then) {
  std::string name = topic;
  TopicInfoPtr route = routes_.cached(name);
  {
    const std::scoped_lock lock(mutex_);
    if (stopped_) {
      return false;
    }
    const auto [found, is_new] = watches_.try_emplace(name);
    Watch& w = found->second;
    w.doubted = std::move(route);
    w.failed = now();
    if (then) {
      w.waiters.push_back(std::move(then));
    }
    if (!is_new) {
      return true;
    }
    w.since = w.looked = w.failed;
    w.refreshing = true;
  }
  timers_.add(kPause, [this, name] { tick(name); });
  refresh_route(name);
  return true;
}

void Failover::refresh_route(const std::string& topic) {
  routes_.fetch(topic, [this, topic](const Result<TopicInfoPtr>& /*route*/) {
    Waiters waiters;
    {
      const std::scoped_lock lock(mutex_);
      if (const auto found = watches_.find(topic); found != watches_.end()) {
        found->second.refreshing = false;
        waiters.swap(found->second.waiters);
      }
    }
    for (const auto& then : waiters) {
      then();
    }
  });
}

void Failover::tick(const std::string& topic) {
  constexpr std::chrono::milliseconds kSlowPause{1'000};
  const TopicInfoPtr route = routes_.cached(topic);
  Waiters overdue;
  bool due = false;
  {
    const std::scoped_lock lock(mutex_);
    const auto found = watches_.find(topic);
    if (found == watches_.end()) {
      return;
    }
    Watch& w = found->second;
    const auto at = now();
    const bool over = route && route->masterless ? at - w.failed >= kGiveUp
                                                 : route != w.doubted || at - w.failed >= kElection;
    if (w.refreshing) {
      overdue.swap(w.waiters);
    } else if (over && w.waiters.empty()) {
      watches_.erase(found);
      return;
    } else if (!w.waiters.empty() || at - w.since < kElection || at - w.looked >= kSlowPause) {
      due = w.refreshing = true;
      w.looked = at;
    }
  }
  timers_.add(kPause, [this, topic] { tick(topic); });
  if (due) {
    refresh_route(topic);
  }
  for (const auto& then : overdue) {
    then();
  }
}

void Failover::stop() {
  std::map<std::string, Watch> watches;
  {
    const std::scoped_lock lock(mutex_);
    stopped_ = true;
    watches.swap(watches_);
  }
  for (const auto& [topic, w] : watches) {
    for (const auto& then : w.waiters) {
      then();
    }
  }
}

}  // namespace tenon::sdk

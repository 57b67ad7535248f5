#include "log/waiters.h"

#include "tenon/net/send_scope.h"

#include <iterator>
#include <utility>
#include <vector>

namespace tenon::broker {

void Waiters::add(std::uint64_t end, std::uint64_t deadline_ns, Done done, Tenure tenure) {
  std::unique_lock lock(mutex_);
  const bool current = tenure == tenure_;
  if (current && watermark_ < end) {
    waiters_.emplace_hint(waiters_.end(), end, Waiter{deadline_ns, std::move(done)});
    return;
  }
  lock.unlock();
  done(current);
}

void Waiters::moved(std::uint64_t watermark) noexcept {
  std::vector<Done> ready;
  {
    const std::scoped_lock lock(mutex_);
    // Also backwards: after a truncation all watermarks start again at the new end.
    watermark_ = watermark;
    while (!waiters_.empty() && waiters_.begin()->first <= watermark) {
      ready.push_back(std::move(waiters_.begin()->second.done));
      waiters_.erase(waiters_.begin());
    }
  }
  const net::SendScope responses;
  for (Done& done : ready) {
    done(true);
  }
}

void Waiters::expire(std::uint64_t now_ns) {
  std::vector<Done> late;
  {
    const std::scoped_lock lock(mutex_);
    for (auto it = waiters_.begin(); it != waiters_.end();) {
      if (it->second.deadline_ns <= now_ns) {
        late.push_back(std::move(it->second.done));
        it = waiters_.erase(it);
      } else {
        ++it;
      }
    }
  }
  for (Done& done : late) {
    done(false);
  }
}

void Waiters::begin(Tenure tenure) {
  std::multimap<std::uint64_t, Waiter> ended;
  {
    const std::scoped_lock lock(mutex_);
    if (tenure <= tenure_) {
      return;
    }
    tenure_ = tenure;
    watermark_ = 0;
    ended.swap(waiters_);
  }
  for (auto& [end, waiter] : ended) {
    waiter.done(false);
  }
}

std::size_t Waiters::size() const {
  const std::scoped_lock lock(mutex_);
  return waiters_.size();
}

}  // namespace tenon::broker

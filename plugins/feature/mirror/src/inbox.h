// The inbox wakes the mirror's thread for a response, an operator's order or the end of the tenure.
#pragma once

#include "tenon/abi/types.h"
#include "tenon/base/text.h"
#include "tenon/proto/command.h"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <deque>
#include <functional>
#include <mutex>
#include <optional>
#include <set>
#include <utility>

namespace tenon::mirror {

struct Order {
  tenon_token ticket = 0;
  proto::Command request{};

  bool has(std::string_view flag) const noexcept { return request.field(flag) == "true"; }
  std::string_view verb() const noexcept { return request.field("verb").value_or(""); }
  std::set<std::string> names(std::string_view field) const {
    const auto all = split_list(request.field(field).value_or(""), ",");
    return {all.begin(), all.end()};
  }
};

/// Any thread may use this class.
class Inbox {
 public:
  using Events = std::deque<std::function<void()>>;

  void post(std::function<void()> event) {
    const std::scoped_lock lock(mutex_);
    events_.push_back(std::move(event));
    woken_.notify_one();
  }
  /// The call waits up to `timeout` for the first event.
  Events take_events(std::chrono::milliseconds timeout) {
    std::unique_lock lock(mutex_);
    woken_.wait_for(lock, timeout, [this] { return !events_.empty(); });
    return std::exchange(events_, {});
  }

  /// The call fails if the broker is not the master, or if too many orders are queued.
  bool offer(Order order) {
    constexpr std::size_t kOrdersMax = 16;
    const std::scoped_lock lock(mutex_);
    if (closed_ || orders_.size() >= kOrdersMax) {
      return false;
    }
    orders_.push_back(std::move(order));
    events_.emplace_back([] {});
    woken_.notify_one();
    return true;
  }
  std::optional<Order> take_order() {
    const std::scoped_lock lock(mutex_);
    if (orders_.empty()) {
      return std::nullopt;
    }
    Order first = std::move(orders_.front());
    orders_.pop_front();
    return first;
  }
  bool has_order(bool only_forced) const {
    const std::scoped_lock lock(mutex_);
    return std::ranges::any_of(
        orders_, [only_forced](const Order& one) { return !only_forced || one.has("force"); });
  }

  void set_closed(bool closed) {
    const std::scoped_lock lock(mutex_);
    closed_ = closed;
    events_.emplace_back([] {});
    woken_.notify_one();
  }
  const std::atomic<bool>& closed() const noexcept { return closed_; }

 private:
  mutable std::mutex mutex_{};
  std::condition_variable woken_{};
  Events events_{};
  std::deque<Order> orders_{};
  std::atomic<bool> closed_{true};
};

}  // namespace tenon::mirror

#include "window.h"

#include "tenon/base/check.h"

#include <algorithm>
#include <utility>

namespace tenon::pop {

Window::Window(std::uint64_t id, Place place, std::int64_t next, std::int64_t highest)
    : id_(id),
      place_(std::move(place)),
      stored_topic_(place_.stored_topic()),
      next_(next),
      highest_(std::max(next, highest)) {}

const Delivery* Window::find(std::int64_t offset) const noexcept {
  const auto found = unsettled_.find(offset);
  return found == unsettled_.end() ? nullptr : &found->second;
}

std::int64_t Window::due_ms(bool ordered) const noexcept {
  if (by_due_.empty()) {
    return INT64_MAX;
  }
  return ordered ? by_due_.rbegin()->first : by_due_.begin()->first;
}

std::vector<std::int64_t> Window::due(std::int64_t now_ms, std::size_t max, bool ordered) const {
  std::vector<std::int64_t> offsets;
  if (due_ms(ordered) > now_ms) {
    return offsets;
  }
  if (ordered) {
    for (auto it = unsettled_.begin(); it != unsettled_.end() && offsets.size() < max; ++it) {
      offsets.push_back(it->first);
    }
    return offsets;
  }
  for (auto it = by_due_.begin();
       it != by_due_.end() && it->first <= now_ms && offsets.size() < max;
       ++it) {
    offsets.push_back(it->second);
  }
  return offsets;
}

/// Changes nothing if memory runs out.
void Window::hold(std::int64_t offset, const Delivery& delivery) {
  const auto [due, new_time] = by_due_.emplace(delivery.due_ms, offset);
  if (const auto known = unsettled_.find(offset); known != unsettled_.end()) {
    if (new_time) {
      by_due_.erase({known->second.due_ms, offset});
    }
    end_aside(offset, std::exchange(known->second, delivery));
    TENON_CHECK(by_due_.size() == unsettled_.size(), "offset {} has two due times", offset);
    return;
  }
  try {
    unsettled_.emplace_hint(unsettled_.end(), offset, delivery);
  } catch (...) {
    by_due_.erase(due);
    throw;
  }
  unwanted_.erase(offset);
  advance(offset + 1);
}

void Window::end_aside(std::int64_t offset, const Delivery& delivery) noexcept {
  const auto waiting = delivery.due_ms == kAsideMs ? aside_.find(delivery.filter) : aside_.end();
  if (waiting != aside_.end() && waiting->second.erase(offset) > 0 && waiting->second.empty()) {
    aside_.erase(waiting);
  }
}

bool Window::settle(std::int64_t offset) noexcept {
  const auto found = unsettled_.find(offset);
  if (found == unsettled_.end()) {
    return false;
  }
  by_due_.erase({found->second.due_ms, offset});
  end_aside(offset, found->second);
  unsettled_.erase(found);
  TENON_CHECK(by_due_.size() == unsettled_.size(), "settled offset {} is still due", offset);
  return true;
}

void Window::advance(std::int64_t next) noexcept {
  next_ = std::max(next_, next);
  highest_ = std::max(highest_, next_);
}

}  // namespace tenon::pop

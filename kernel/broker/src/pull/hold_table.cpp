#include "pull/hold_table.h"

#include "tenon/base/check.h"
#include "tenon/record/lmq.h"

#include <algorithm>
#include <utility>

namespace tenon::broker {
namespace {

/// Without a queue, pulls wait under a hash of their topic, which others may share.
tenon_queue hold_key(tenon_queue queue, std::string_view topic) noexcept {
  return queue != 0 ? queue : std::hash<std::string_view>{}(topic);
}

}  // namespace

void ParkedPull::set_texts(const std::array<std::string_view, 4>& parts) {
  texts.reserve(parts[0].size() + parts[1].size() + parts[2].size() + parts[3].size());
  for (std::size_t i = 0; i < parts.size(); ++i) {
    text_ends[i] = static_cast<std::uint32_t>(texts.append(parts[i]).size());
  }
}

std::string_view ParkedPull::text(Text which) const noexcept {
  return {texts.data() + (which == 0 ? 0 : text_ends[which - 1U]), texts.data() + text_ends[which]};
}

bool HoldTable::is_crowded(tenon_queue queue, std::string_view topic) {
  constexpr std::size_t kPullsOfQueueMax = 100'000;
  if (size() < kPullsOfQueueMax) {
    return false;
  }
  const tenon_queue key = hold_key(queue, topic);
  Shard& s = shard(key);
  const std::scoped_lock lock(s.mutex);
  return s.queues.contains(key) && s.queues[key].size() >= kPullsOfQueueMax;
}

void HoldTable::park(const ParkedPtr& pull) {
  // An arrival that still sees a count of zero came before this (both are read-modify-writes of one
  // word), and one that looked into the shard before the insertion came before that: either way its
  // message is visible to whoever looks at the queue after park().
  count_.fetch_add(1, std::memory_order_acq_rel);
  const tenon_queue key = hold_key(pull->queue, pull->text(ParkedPull::kTopic));
  Shard& s = shard(key);
  const std::scoped_lock lock(s.mutex);
  std::vector<ParkedPtr>& pulls = s.queues[key];
  pulls.push_back(pull);
  pull->queue_slot = pulls.size() - 1;
}

void HoldTable::remove_locked(std::vector<ParkedPtr>& pulls, std::size_t slot) noexcept {
  TENON_DCHECK(pulls[slot]->queue_slot == slot, "a pull knows its slot");
  pulls.back()->queue_slot = slot;
  pulls[slot]->queue_slot = ParkedPull::kNotParked;
  pulls[slot].swap(pulls.back());
  pulls.pop_back();
  count_.fetch_sub(1, std::memory_order_acq_rel);
}

bool HoldTable::take(const ParkedPtr& pull) {
  const tenon_queue key = hold_key(pull->queue, pull->text(ParkedPull::kTopic));
  Shard& s = shard(key);
  const std::scoped_lock lock(s.mutex);
  if (pull->queue_slot == ParkedPull::kNotParked) {
    return false;
  }
  const auto it = s.queues.find(key);
  remove_locked(it->second, pull->queue_slot);
  if (it->second.empty()) {
    s.queues.erase(it);
  }
  return true;
}

void HoldTable::wake_all() {
  std::vector<ParkedPtr> woken;
  for (Shard& s : shards_) {
    const std::scoped_lock lock(s.mutex);
    for (const auto& [queue, pulls] : s.queues) {
      woken.insert(woken.end(), pulls.begin(), pulls.end());
    }
  }
  std::erase_if(woken, [this](const ParkedPtr& pull) { return !take(pull); });
  if (!woken.empty()) {
    wake_(woken);
  }
}

void HoldTable::wake_group(tenon_queue queue, std::string_view group) {
  std::vector<ParkedPtr> woken;
  {
    Shard& s = shard(queue);
    const std::scoped_lock lock(s.mutex);
    if (const auto it = s.queues.find(queue); it != s.queues.end()) {
      woken = it->second;
    }
  }
  std::erase_if(woken, [&](const ParkedPtr& pull) {
    return pull->text(ParkedPull::kGroup) != group || !take(pull);
  });
  if (!woken.empty()) {
    wake_(woken);
  }
}

/// The arrivals are of one queue. @param queue  that one, or 0 for the pulls that came before it
void HoldTable::take_woken(tenon_queue queue,
                           std::span<const tenon_arrival> arrivals,
                           std::vector<ParkedPtr>& woken) {
  const std::string_view topic = host::text(arrivals.front().topic);
  const tenon_queue key = hold_key(queue, topic);
  Shard& s = shard(key);
  const std::scoped_lock lock(s.mutex);
  const auto it = s.queues.find(key);
  if (it == s.queues.end()) {
    return;
  }
  const auto first_woken = std::ssize(woken);
  for (const ParkedPtr& pull : it->second) {
    if (pull->queue != queue || (queue == 0 && pull->text(ParkedPull::kTopic) != topic)) {
      continue;
    }
    const bool wakes = std::ranges::any_of(arrivals, [&](const tenon_arrival& arrival) {
      const bool matches = arrival.queue_offset >= pull->offset &&
                           (pull->filter == nullptr || pull->filter->may_match(arrival));
      if (!matches && arrival.queue_offset == pull->offset) {
        ++pull->offset;  // judged already: a later look need not start before it
      }
      return matches;
    });
    if (wakes) {
      woken.push_back(pull);
    }
  }
  for (const ParkedPtr& pull : std::span(woken.begin() + first_woken, woken.end())) {
    remove_locked(it->second, pull->queue_slot);
  }
  if (it->second.empty()) {
    s.queues.erase(it);
  }
}

void HoldTable::arrived(std::span<const tenon_arrival> arrivals) noexcept {
  if (count_.fetch_add(0, std::memory_order_acq_rel) == 0) {
    return;
  }
  thread_local std::vector<ParkedPtr> woken;
  for (auto first = arrivals.begin(), last = first; first != arrivals.end(); first = last) {
    last =
        std::find_if(first, arrivals.end(), [&](const auto& a) { return a.queue != first->queue; });
    take_woken(first->queue, {first, last}, woken);
    if (host::text(first->topic).starts_with(record::kLmqPrefix)) {
      take_woken(0, {first, last}, woken);
    }
  }
  if (!woken.empty()) {
    wake_(woken);
    woken.clear();
  }
}

}  // namespace tenon::broker

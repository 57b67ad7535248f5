// What the timer keeps from retention, and how it lets go: entries are rolled before their time.
#include "timer_service.h"

#include "tenon/feature/holds.h"
#include "tenon/feature/queue_walk.h"

#include <algorithm>
#include <set>

namespace tenon::feature {
namespace {

/// The rolls are spread over less than kCarryLeadMs, so that deliveries go on between them.
constexpr std::size_t kCarriedPerMs = 64;
constexpr std::size_t kCarriedMax = kCarriedPerMs * 4096;

}  // namespace

void TimerService::holds(const tenon_queue_sink& out,
                         const std::optional<TimerCheck>& of_master) const {
  const auto safe = checkpoints_.safe();
  std::int64_t from = safe ? timer_done_of(*safe).oldest : 0;
  // A RocketMQ master makes no checkpoint. It has rolled or delivered what is older than its window.
  constexpr std::int64_t kJavaWindowMs = 3 * 86'400'000LL;
  const std::int64_t window_ms = broker_.number("timer.timer_roll_window_sec") * 1000;
  if (std::int64_t recent = 0;
      of_master && log_.offset_by_time(log_.find_queue(proto::kTimerTopic, 0),
                                       of_master->read_ms - std::max(window_ms, kJavaWindowMs),
                                       TENON_BOUNDARY_LOWER,
                                       &recent) >= 0) {
    from = std::max(from, std::min(recent, of_master->queue_offset));
  }
  hold_from(log_, proto::kTimerTopic, 0, from, out);
}

void TimerService::relieve(const tenon_relief& relief) {
  const auto safe = checkpoints_.safe();
  const auto held =
      waiting_position(log_, proto::kTimerTopic, 0, safe ? timer_done_of(*safe).oldest : 0);
  if (phase_.load() == Phase::kRunning && held && *held < relief.below) {
    between_steps([&] {
      damage_limit_ = damage_limit(log_, relief);
      carry(relief.below);
    });
  }
}

/// In the order of the queue.
std::vector<TimerWheel::Place> TimerService::places_before(std::int64_t end) const {
  std::vector<TimerWheel::Place> places;
  wheel_.for_each([&](std::int64_t look_ms, std::int64_t offset) {
    if (offset < end) {
      places.emplace_back(look_ms, offset);
    }
  });
  std::ranges::sort(places, {}, &TimerWheel::Place::second);
  return places;
}

void TimerService::carry(std::uint64_t below) {
  const tenon_queue queue = queue_.handle();
  std::vector<TimerWheel::Place> places;
  const auto first_from = [&places](std::int64_t offset) {
    return std::ranges::lower_bound(places, offset, {}, &TimerWheel::Place::second);
  };
  const CarryPlan::Cut cut = planner_.plan(broker_, below, [&](CarryPlan& plan) {
    done_.oldest = oldest_pending();
    places = places_before(first_entry_from(log_, queue, below).first);
    plan.add_queue(log_, queue, [&](std::int64_t from) {
      return first_from(from) == places.end() ? INT64_MAX : first_from(from)->second;
    });
  });
  places.erase(first_from(first_entry_from(log_, queue, cut.limit).first), places.end());
  const std::int64_t now_ms = clock_.wall_ms();
  std::erase_if(places, [&](const auto& place) { return place.first <= now_ms + kCarryLeadMs; });
  if (places.empty()) {
    return;
  }
  add_companions(places, cut.spare_bytes);
  places.resize(std::min(places.size(), kCarriedMax));
  wheel_.remove(places);
  for (std::size_t i = 0; i < places.size(); ++i) {
    wheel_.add(now_ms + static_cast<std::int64_t>(i / kCarriedPerMs), places[i].second);
  }
}

/// The messages of one millisecond are delivered in the order of the queue. To keep that, the later ones
/// go too, unless they are too many.
void TimerService::add_companions(std::vector<TimerWheel::Place>& places,
                                  std::uint64_t spare_bytes) {
  std::set<std::int64_t> times;
  for (const auto& [look_ms, offset] : places) {
    times.insert(look_ms);
  }
  std::vector<TimerWheel::Place> later;
  wheel_.for_each([&](std::int64_t look_ms, std::int64_t offset) {
    if (offset > places.back().second && later.size() <= kCarriedMax && times.contains(look_ms)) {
      later.emplace_back(look_ms, offset);
    }
  });
  if (places.size() + later.size() > kCarriedMax) {
    return;
  }
  std::ranges::sort(later, {}, &TimerWheel::Place::second);
  std::uint64_t bytes = 0;
  QueueSlice slice;
  for (const auto& [look_ms, offset] : later) {
    bytes += read_entries(log_, queue_.handle(), offset, slice) ? slice.entries[0].bytes : 0;
    if (bytes > spare_bytes) {
      return;
    }
  }
  places.insert(places.end(), later.begin(), later.end());
}

}  // namespace tenon::feature

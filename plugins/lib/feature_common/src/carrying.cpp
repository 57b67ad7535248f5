#include "tenon/feature/carrying.h"

#include <algorithm>
#include <iterator>

namespace tenon::feature {

CarryPlan::CarryPlan(std::uint64_t segment_bytes, std::uint64_t below)
    : segment_bytes_(std::max<std::uint64_t>(segment_bytes, 1)),
      below_(below) {}

void CarryPlan::add(std::uint64_t phys, std::uint64_t bytes) {
  if (phys < below_) {
    bytes_[phys - phys % segment_bytes_] += bytes;
  }
}

void CarryPlan::add_queue(const Log& log,
                          tenon_queue queue,
                          const std::function<std::int64_t(std::int64_t)>& next_waiting) {
  const tenon_queue_bounds bounds = log.bounds(queue);
  QueueSlice slice;
  for (std::int64_t at = next_waiting(bounds.min_offset); at < bounds.max_offset;) {
    if (at >= slice.first + static_cast<std::int64_t>(slice.n) &&
        !read_entries(log, queue, at, slice)) {
      return;
    }
    if (at >= slice.first) {  // else it lies in a gap
      const tenon_index_entry& entry = slice.entries[static_cast<std::size_t>(at - slice.first)];
      if (entry.phys >= below_) {
        return;
      }
      add(entry.phys, entry.bytes);
    }
    at = next_waiting(std::max(at + 1, slice.first));
  }
}

CarryPlan::Cut CarryPlan::cut() const {
  Cut best{.limit = bytes_.empty() ? below_ : 0};
  std::uint64_t carried = 0;
  for (auto it = bytes_.begin(); it != bytes_.end(); ++it) {
    carried += it->second;
    const std::uint64_t end = std::next(it) == bytes_.end() ? below_ : std::next(it)->first;
    if (const std::uint64_t half = (end - bytes_.begin()->first) / 2;
        half >= carried + best.spare_bytes) {
      best = {.limit = end, .spare_bytes = half - carried};
    }
  }
  return best;
}

CarryPlan::Cut CarryPlanner::plan(Broker& broker,
                                  std::uint64_t below,
                                  const std::function<void(CarryPlan&)>& fill) {
  constexpr std::uint64_t kPausePerCount = 50;
  const std::uint64_t begun_ns = broker.mono_ns();
  if (begun_ns < paused_until_ns_ || below <= broker.log().log_bounds().min_phys) {
    return {};
  }
  CarryPlan plan(broker.log().info().segment_bytes, below);
  fill(plan);
  const CarryPlan::Cut cut = plan.cut();
  if (cut.limit < below) {
    paused_until_ns_ = begun_ns + (broker.mono_ns() - begun_ns) * kPausePerCount;
  }
  return cut;
}

std::uint64_t damage_limit(const Log& log, const tenon_relief& relief) {
  const std::uint64_t segment = log.info().segment_bytes;
  if (relief.expired_ms == 0 || segment == 0 || log.is_doubtful()) {
    return 0;
  }
  std::uint64_t limit = 0;
  Records reader(log);
  for (std::uint64_t at = (log.log_bounds().min_phys / segment + 1) * segment; at <= relief.below;
       at += segment) {
    const auto first =
        reader.fetch_at(static_cast<std::int64_t>(at)) ? reader.record(0) : std::nullopt;
    if (first && first->store_ms > relief.expired_ms) {
      break;
    }
    limit = first ? at : limit;
  }
  return limit;
}

}  // namespace tenon::feature

// Carries pending half messages forward when retention wants their segments. The copy is that of a
// check-back, but nobody is asked and no check is counted.
#include "txn_service.h"

#include "tenon/feature/put.h"

namespace tenon::feature {

void TxnService::relieve(const tenon_relief& relief) {
  damage_limit_ = damage_limit(log_, relief);
  carry_below_ = relief.below;
}

std::int64_t TxnService::next_undecided(std::int64_t from) {
  const std::scoped_lock lock(mutex_);
  return table_.next_undecided(from);
}

void TxnService::carry() {
  const std::uint64_t below = carry_below_.exchange(0);
  if (below == 0) {
    return;
  }
  forget_deleted();
  const tenon_queue queue = log_.find_queue(kHalfTopic, 0);
  const CarryPlan::Cut cut = planner_.plan(broker_, below, [&](CarryPlan& plan) {
    plan.add_queue(log_, queue, [this](std::int64_t from) { return next_undecided(from); });
  });
  Round round;
  QueueSlice slice;
  for (std::int64_t at = 0;
       !round.stop && round.kept == 0 && !stopping_.load() &&
       read_entries(log_, queue, next_undecided(at), slice) && slice.entries[0].phys < cut.limit;
       at = slice.first + static_cast<std::int64_t>(slice.n)) {
    carry_slice(round, slice, cut.limit);
  }
}

void TxnService::carry_slice(Round& round, const QueueSlice& slice, std::uint64_t limit) {
  std::deque<Records> readers;
  std::vector<Candidate> list;
  for (std::size_t i = 0; i < slice.n && slice.entries[i].phys < limit; ++i) {
    const std::int64_t offset = slice.first + static_cast<std::int64_t>(i);
    if (next_undecided(offset) != offset) {
      continue;
    }
    const tenon_extent extent{slice.entries[i].phys, slice.entries[i].bytes, 0};
    const bool read = readers.emplace_back(log_).fetch({&extent, 1});
    const auto record = read ? readers.back().record(0) : std::nullopt;
    const auto half = record ? read_half(*record) : std::nullopt;
    if (half && has_ended(log_, origin_of_waiting(*record))) {
      drop(*half);
    } else if (half) {
      list.push_back({*half, offset, TENON_TXN_LATER});
    } else if (read || extent.phys < damage_limit_.load()) {
      pass_over(offset, record);
    }
  }
  requeue(round, list);
}

}  // namespace tenon::feature

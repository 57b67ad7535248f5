#include "stock_rules.h"

#include <algorithm>
#include <limits>

namespace tenon::txn_default {

std::uint32_t decide(const Settings& s,
                     const tenon_txn_round& round,
                     const tenon_half& half) noexcept {
  const std::int64_t age_ms = round.now_ms - half.born_ms;
  // Trap: 4.9.8 counts every visit, and so discards a message with a long immunity without ever
  // asking (broker §13.3).
  const std::uint32_t checks = s.count_visits ? half.visits : half.checks_sent;
  if ((s.max_checks && checks >= *s.max_checks) || (s.reserved_ms && age_ms > *s.reserved_ms)) {
    return TENON_TXN_EXHAUSTED;
  }
  if (half.store_ms >= round.round_start_ms) {
    return TENON_TXN_STOP;
  }
  std::int64_t immunity_ms = s.timeout_ms;
  if (half.immunity_s >= 0) {
    constexpr std::int64_t kMax = std::numeric_limits<std::int64_t>::max() / 1000;
    immunity_ms = (half.immunity_s < kMax ? half.immunity_s : kMax) * 1000;
    if (age_ms < immunity_ms) {
      return TENON_TXN_LATER;
    }
  } else if (age_ms >= 0 && age_ms < immunity_ms) {
    return TENON_TXN_STOP;
  }
  const bool ops_known = (round.flags & TENON_ROUND_OP_EXHAUSTED) != 0;
  if ((ops_known && age_ms > immunity_ms) ||
      half.op_newest_born_ms - round.round_start_ms > s.timeout_ms || age_ms <= -1) {
    return TENON_TXN_CHECK;
  }
  return TENON_TXN_NEED_OP;
}

std::uint32_t spaced(std::uint32_t verdict,
                     const Settings& s,
                     const tenon_txn_round& round,
                     const tenon_half& half) noexcept {
  constexpr std::int64_t kPauseMaxIntervals = 60;
  if (verdict != TENON_TXN_CHECK || s.max_checks || half.checks_sent < kStockChecks) {
    return verdict;
  }
  // Trap: the time since the last check-back is not known, because the broker also copies a half
  // message without asking. So the pauses add up to the age at which the next one is due.
  const std::int64_t longest_ms = std::min(kPauseMaxIntervals * s.interval_ms, kIntervalMaxMs);
  std::int64_t due_ms = s.timeout_ms + (kStockChecks - 1) * s.interval_ms;
  std::int64_t pauses = half.checks_sent - kStockChecks + 1;
  for (std::int64_t ms = 2 * s.interval_ms; pauses > 0 && ms < longest_ms; ms *= 2, --pauses) {
    due_ms += ms;
  }
  due_ms += pauses * longest_ms;
  // The age is wrong after a clock was set back, and that must not end the check-backs.
  const std::int64_t rested_ms = round.now_ms - half.store_ms;
  const bool due =
      round.now_ms - half.born_ms >= due_ms || rested_ms >= longest_ms || rested_ms < 0;
  return due ? verdict : std::uint32_t{TENON_TXN_LATER};
}

}  // namespace tenon::txn_default

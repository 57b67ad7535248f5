// Which timer messages are pending, found from the log: the entries of the timer queue without those
// that a later record of the log ends (ends_entry()) and those that a 5.x broker has delivered or
// stored again.
#pragma once

#include "timer_digest.h"
#include "timer_files.h"
#include "timer_queue.h"

#include "tenon/feature/log.h"

#include <atomic>
#include <cstdint>
#include <optional>
#include <vector>

namespace tenon::feature {

/// What may spare reading the whole log. Any of it may be missing, old, or of another log.
struct TimerHints {
  std::optional<TimerPending> snapshot{};  ///< config/timerPending
  std::optional<TimerCheck> check{};       ///< config/timercheck
  std::optional<LogPoint> point{};         ///< at which we wrote the two last
  std::int64_t latest_ms = 0;              ///< that the clock had shown by then
  std::optional<TimerCheck> of_master{};   ///< of a 5.x master
  Checkpoints::Start checkpoint{};
  std::uint64_t log_end = 0;  ///< before this master appended
  std::int64_t roll_ms = 0;
  std::int64_t now_ms = 0;
};

struct TimerRebuild {
  std::vector<TimerEntry> entries{};  ///< pending, in no order
  std::int64_t read_offset = 0;       ///< of the queue: what follows is not included
  std::int64_t done_ms = 0;           ///< no entry that was delivered was due later
  bool foreign = false;               ///< a 5.x broker has run on the folder since we did
};

/// Reads the timer queue and the log from where the best of the hints ends. May read much: not on an
/// I/O thread.
/// @param cancel  polled
/// @return nothing if it was cancelled or the queue cannot be read now
std::optional<TimerRebuild> rebuild_timers(const Log& log,
                                           TimerQueue& queue,
                                           TimerDigest& digest,
                                           TimerHints hints,
                                           const std::atomic<bool>& cancel);

}  // namespace tenon::feature

// Tells the operator in time that the disk fills with what retention must keep, and producers why it is
// full. A small disk stays near disk_force_pct by design, so what could be deleted counts as room.
#pragma once

#include "health/findings.h"
#include "log/log.h"
#include "retention/backlogs.h"

#include "tenon/base/clock.h"
#include "tenon/base/locks.h"
#include "tenon/broker/config.h"

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <vector>

namespace tenon::broker {

/// Thread: any.
class DiskOutlook {
 public:
  DiskOutlook(const RetentionConfig& config, const Log& log, const Clock& clock)
      : config_(config),
        log_(log),
        clock_(clock) {}

  /// @param hold  the lowest that would stay on a full disk
  /// @return whether it is on its way to stop producers. That becomes a finding if it lasts.
  bool review(const LogHold& hold, const tenon_retention_result& disk);

  void list_findings(std::vector<Finding>& out) const;
  /// For a rejected producer, so it names no consumer group or topic.
  std::string why_full() const;

 private:
  struct Sample {
    std::int64_t ms = 0;  ///< by the steady clock
    std::uint64_t held_bytes = 0;
    std::uint64_t log_end = 0;
  };
  /// In percent of the disk, but for the hold and the time.
  struct Seen {
    LogHold hold{};
    double held_pct = 0;
    double log_pct = 0;
    std::optional<std::int64_t> full_in_ms{};
  };

  void add_sample(Sample now) TENON_REQUIRES(mutex_);
  std::int64_t used_pct() const;
  Finding hold_finding(bool is_full) const TENON_REQUIRES(mutex_);

  const RetentionConfig& config_;
  const Log& log_;
  const Clock& clock_;
  mutable Mutex mutex_;
  std::deque<Sample> samples_ TENON_GUARDED_BY(mutex_){};  ///< of the last hour; held_bytes ascend
  Seen seen_ TENON_GUARDED_BY(mutex_){};
  /// It does not count a hold that may yet be moved out of the way.
  double deletable_pct_ TENON_GUARDED_BY(mutex_) = 0;
  std::optional<std::int64_t> threatens_since_ms_ TENON_GUARDED_BY(mutex_){};
  bool threat_lasts_ TENON_GUARDED_BY(mutex_) = false;
};

}  // namespace tenon::broker

// When the storage deletes what has expired: hour of the day, age, disk use, or because somebody
// asked (spec: store §10.3, §11). The storage knows which files that are. In a group, neither the disk
// nor the clock of one broker alone deletes anything.
#pragma once

#include "log/log.h"

#include "tenon/base/clock.h"
#include "tenon/base/result.h"
#include "tenon/broker/config.h"

#include <atomic>
#include <cstdint>
#include <functional>
#include <future>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace tenon::broker {

/// A set of hours of the day: bit h is hour h.
using HourMask = std::uint32_t;

/// The hours of RetentionConfig::delete_when, each 0..23.
/// @return kInvalid naming the part that is no hour
Result<HourMask> parse_hours(std::string_view text);
/// As RocketMQ writes them: "04;16".
std::string format_hours(HourMask hours);

class Offsets;
class TrustedTime;

/// What the other brokers of the group say of themselves.
struct GroupSurvey {
  struct Member {
    std::string address{};
    std::int64_t log_min = 0;
    std::int64_t log_end = 0;
    double disk_ratio = 0;
    std::optional<double> wall_ms{};
  };

  std::vector<Member> members{};  ///< those that have responded
  std::string silence{};          ///< empty if all have, and there is one
  bool alone = false;             ///< this is a master that no replica follows
};

/// What keeps segments beyond their age (tenon_feature.holds).
struct Holds {
  struct Lowest {
    std::uint64_t phys = TENON_NO_LIMIT;
    std::string topic{};
  };

  std::int64_t longest_delay_ms = 0;
  std::function<Lowest()> find{};
};

/// Thread: round() one call at a time, on a worker; the rest any.
class Retention {
 public:
  /// `config` passed validate(); its Live values are read at each round.
  Retention(const RetentionConfig& config, const Clock& clock);

  /// Lets the storage delete what has expired, and tells it how full the disk may be. Blocks on the
  /// disk. A round that comes while one runs does nothing.
  void round(const Log& log, const Offsets& offsets, TrustedTime& time, const Holds& holds);
  /// Nothing of a replicated log is deleted without `survey`, which runs on a thread of its own between
  /// two rounds. Waits for a running one.
  void consult(std::function<GroupSurvey()> survey);
  /// Expired files go at any hour for the next 20 rounds [DELETE_EXPIRED_COMMITLOG].
  void trigger() noexcept { manual_rounds_.store(kManualRounds, std::memory_order_relaxed); }

  std::string hours() const { return format_hours(hours_.load(std::memory_order_relaxed)); }
  /// [deleteWhen] @return false if the text is no list of hours: nothing was changed
  bool set_hours(std::string_view text);

 private:
  static constexpr int kManualRounds = 20;

  struct Consent;

  Consent group_consent(const Log& log, const tenon_retention& policy);
  Consent consent_to(const Log& log, const tenon_retention& policy);
  tenon_status expire(const Log& log,
                      const Holds& holds,
                      tenon_retention policy,
                      tenon_retention_result& result);
  void report_hold(const std::string& topic, bool full);
  bool is_hour(std::int64_t now_ms) const;
  bool take_manual_round() noexcept;
  void report(tenon_status status, const tenon_retention_result& result);
  /// @param again  also those that were logged, if they have missed more since
  void report_overtaken(const Log& log, const Offsets& offsets, bool again);

  const RetentionConfig& config_;
  const Clock& clock_;
  std::atomic<HourMask> hours_;
  std::atomic<int> manual_rounds_{0};
  std::mutex running_{};                             ///< for the rest
  bool failed_ = false;                              ///< the last round; logged on change
  std::string objection_{};                          ///< the same
  bool clock_ahead_ = false;                         ///< the same
  std::pair<std::string, bool> hold_{};              ///< the same
  std::int64_t silent_ms_ = 0;                       ///< for so long, surveys have been incomplete
  std::map<std::string, std::int64_t> overtaken_{};  ///< by topic@group: the count that was logged
  bool needs_room_ = false;  ///< the disk was above disk_clean_pct in the last round
  std::uint64_t rounds_ = 0;
  std::function<GroupSurvey()> surveyor_{};
  std::future<GroupSurvey> survey_{};
};

}  // namespace tenon::broker

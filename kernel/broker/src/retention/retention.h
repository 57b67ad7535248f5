// Decides when the storage deletes its oldest segments: by the hour of the day, their age, the disk's
// use, or because somebody asked (spec: store §10.3, §11), and only as far as their messages are consumed.
#pragma once

#include "log/log.h"
#include "retention/backlogs.h"
#include "retention/consent.h"
#include "retention/losses.h"
#include "retention/outlook.h"
#include "retention/set_aside.h"

#include "tenon/abi/feature_types.h"
#include "tenon/base/clock.h"
#include "tenon/base/result.h"
#include "tenon/broker/config.h"

#include <atomic>
#include <cstdint>
#include <functional>
#include <mutex>
#include <span>
#include <string>
#include <string_view>

namespace tenon::broker {

/// A set of hours of the day: bit h is hour h.
using HourMask = std::uint32_t;

/// The hours of RetentionConfig::delete_when, each 0..23.
/// @return kInvalid naming the part that is no hour
Result<HourMask> parse_hours(std::string_view text);
/// As RocketMQ writes them: "04;16".
std::string format_hours(HourMask hours);

class TrustedTime;

/// The features' part in a round; see tenon_feature.holds and relieve.
struct FeatureHolds {
  std::int64_t longest_delay_ms = 0;
  std::function<LogHold()> lowest{};
  std::function<void(const tenon_relief&)> relieve{};
};

/// Thread: start() and round() on a worker; the rest any.
class Retention {
 public:
  /// `config` passed validate(); its Live values are read at each round.
  Retention(const BrokerConfig& config,
            const Log& log,
            const Readers& readers,
            FilterOffsets& filters,
            const PullEngine& pulls,
            const Clock& clock);

  /// Lets the recovered storage find out whether its disk is full, before any producer comes.
  void start();
  /// Lets the storage delete what may go, and tells it how full the disk may be. Blocks on the disk. A
  /// round that comes while one runs does nothing.
  void round(TrustedTime& time, const FeatureHolds& features);
  /// Whether the log has grown by a hundredth of the disk, so that the next round should not wait.
  bool is_due() const noexcept { return log_.log_bounds().end > due_at_end_; }
  /// Nothing of a replicated log is deleted without `survey`; see GroupConsent::consult().
  void consult(std::function<GroupSurvey()> survey);
  /// Expired files go at any hour for the next 20 rounds [DELETE_EXPIRED_COMMITLOG].
  void trigger() noexcept { manual_rounds_.store(kManualRounds, std::memory_order_relaxed); }

  std::string hours() const { return format_hours(hours_.load(std::memory_order_relaxed)); }
  /// [deleteWhen] @return false if the text is no list of hours: nothing was changed
  bool set_hours(std::string_view text);

  /// From this position on the log is kept beyond its age; TENON_NO_LIMIT if it is not.
  std::uint64_t held_from() const noexcept { return held_from_; }
  Losses& losses() noexcept { return losses_; }
  const SetAside& set_aside() const noexcept { return set_aside_; }
  const DiskOutlook& outlook() const noexcept { return outlook_; }

 private:
  static constexpr int kManualRounds = 20;

  struct Round;

  tenon_retention configured_policy() const;
  tenon_retention_result measure_disk();
  void clean(Round& round);
  std::uint64_t expired_below(const Round& round) const;
  std::uint64_t look_ahead(const Round& round, const LogHold& waiting);
  void ask_for_relief(const Round& round,
                      std::span<const Backlog> backlogs,
                      std::uint64_t below) const;
  void delete_below(Round& round, std::uint64_t held_from, const LogHold& waiting);
  void expire_by_age(Round& round, tenon_retention policy, const LogHold& waiting);
  /// @return how many the storage has deleted
  std::uint32_t delete_files(Round& round, tenon_retention policy) const;
  bool is_hour(std::int64_t now_ms) const;
  bool take_manual_round() noexcept;
  void report(tenon_status status, const tenon_retention_result& result);

  const RetentionConfig& config_;
  const Log& log_;
  const Clock& clock_;
  std::atomic<HourMask> hours_;
  std::atomic<int> manual_rounds_{0};
  std::atomic<std::uint64_t> due_at_end_{TENON_NO_LIMIT};
  std::atomic<std::uint64_t> held_from_{TENON_NO_LIMIT};
  Losses losses_;
  SetAside set_aside_;
  DiskOutlook outlook_;
  std::mutex running_{};  ///< for the rest
  Backlogs backlogs_;
  GroupConsent consent_;
  bool failed_ = false;      ///< the last round; logged on change
  std::string objection_{};  ///< the same
  std::string holder_{};     ///< the same
  std::uint64_t rounds_ = 0;
};

}  // namespace tenon::broker

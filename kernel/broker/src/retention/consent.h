// How much of a replicated log one broker may delete. Neither the disk nor the clock of one broker alone
// deletes a message that is not consumed, and no broker deletes what another has yet to copy.
#pragma once

#include "log/log.h"

#include "tenon/base/clock.h"
#include "tenon/broker/config.h"

#include <cstdint>
#include <functional>
#include <future>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace tenon::broker {

/// What the other brokers of the group say of themselves.
struct GroupSurvey {
  struct Member {
    std::string address{};
    std::int64_t log_min = 0;
    std::int64_t log_end = 0;
    double disk_ratio = 0;
    std::optional<double> wall_ms{};
    bool is_master = false;
  };

  std::vector<Member> members{};  ///< those that have responded
  std::string silence{};          ///< empty if all have, and there is one
  bool alone = false;             ///< this is a master that no replica follows
};

/// What a round may delete.
struct Consent {
  std::int64_t now_ms = 0;
  std::uint32_t expired_files = 0;
  std::uint32_t forced_files = 0;                 ///< that are neither expired nor consumed
  std::string objection{};                        ///< to forcing more
  std::uint32_t gone_files = 0;                   ///< that every other member has deleted
  std::uint64_t consumed_below = TENON_NO_LIMIT;  ///< the limit for unexpired, consumed segments
  std::uint64_t master_min = 0;                   ///< where the log of another master begins
};

/// Above this use of the disk, unexpired segments are deleted.
std::uint32_t short_pct_of(const tenon_retention& policy);

/// Thread: one at a time.
class GroupConsent {
 public:
  GroupConsent(const RetentionConfig& config, const Log& log, const Clock& clock)
      : config_(config),
        log_(log),
        clock_(clock) {}

  /// `survey` runs on a thread of its own between two rounds. Waits for a running one.
  void consult(std::function<GroupSurvey()> survey);
  /// @param needs_room  the disk is above disk_clean_pct
  Consent ask(const tenon_retention& policy, bool needs_room);
  /// Ends a round. @param is_needed  the next one may want to delete
  void prepare_next(bool is_needed);

 private:
  Consent of_group(const tenon_retention& policy);
  /// @param waits  for members that are silent
  void note_log_ends(const GroupSurvey& group, const tenon_retention& policy, bool waits);

  const RetentionConfig& config_;
  const Log& log_;
  const Clock& clock_;
  std::function<GroupSurvey()> surveyor_{};
  std::future<GroupSurvey> survey_{};
  std::string objection_{};                        ///< of the last survey
  bool clock_ahead_ = false;                       ///< in the last survey; logged on change
  std::optional<std::int64_t> silent_since_ms_{};  ///< since then, surveys have been incomplete
  /// How far each member that can go on has copied the log; nothing before the first survey.
  std::optional<std::map<std::string, std::uint64_t>> log_ends_{};
};

}  // namespace tenon::broker

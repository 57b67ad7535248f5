// The states of a mirrored topic and consumer group, and the events that change them.
#pragma once

#include <cstdint>

namespace tenon::mirror {

enum class Subject : std::uint8_t { kTopic, kGroup };

enum class Phase : std::uint8_t {
  kNew,  ///< only between two events
  kFollowing,
  kConflict,
  // Of topics.
  kAdopting,  ///< a local topic is being compared
  kCollecting,
  kDiverged,
  kStopped,
  kHalted,   ///< stopped after its promotion
  kDropped,  ///< in conflict after its promotion
  kSkipped,  ///< of a kind that is never copied
  // Of consumer groups.
  kOpening,  ///< the log has its promotion, and its progress is being installed
  kPromoted,
  kLocal,  ///< it has moved here before this mirror, and is left alone
};

enum class Event : std::uint8_t {
  kFollow,
  kAdopt,
  kPromote,
  kOpen,
  kClash,   ///< the name is in use here, or the copy was deleted
  kDiffer,  ///< the source has other messages
  kStop,
  kSkip,
  kRenew,
};

/// Aborts if the table has no such transition.
Phase phase_after(Subject subject, Phase from, Event event);

}  // namespace tenon::mirror

// A mirrored topic or consumer group is in one phase, which only an event changes.
#pragma once

#include <cstdint>

namespace tenon::mirror {

enum class Subject : std::uint8_t { kTopic, kGroup };

enum class Phase : std::uint8_t {
  kNew,  ///< This phase lasts only until the first event, and is never stored.
  kFollowing,
  kConflict,
  // Only topics have the next phases.
  kAdopting,  ///< A local topic is being compared with the source's.
  kCollecting,
  kDiverged,
  kStopped,
  kHalted,   ///< The topic has stopped after its promotion.
  kDropped,  ///< The topic has come into conflict after its promotion.
  kSkipped,  ///< The topic is of a kind that is never copied.
  // Only consumer groups have the next phases.
  kOpening,  ///< The log has the group's promotion, and its progress is being installed.
  kPromoted,
  kLocal,  ///< The group moved here before this mirror began, and the mirror leaves it alone.
};

enum class Event : std::uint8_t {
  kFollow,
  kAdopt,
  kPromote,
  kOpen,
  kClash,   ///< The name is in use here, or the copy was deleted.
  kDiffer,  ///< The source has other messages than the copy.
  kStop,
  kSkip,
  kRenew,
};

/// The process aborts if the table has no such transition.
Phase phase_after(Subject subject, Phase from, Event event);

}  // namespace tenon::mirror

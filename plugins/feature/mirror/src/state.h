// What the mirror of one broker group knows. The first part of each struct is in the log, as a record of
// TENON_MIRROR; the rest is found again after a fail-over.
#pragma once

#include "phase.h"
#include "pulled.h"

#include "tenon/base/result.h"
#include "tenon/proto/bodies.h"
#include "tenon/proto/pop_window.h"

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>

namespace tenon::mirror {

using Names = std::set<std::string>;

inline constexpr std::string_view kStateTopic = "TENON_MIRROR";
inline constexpr std::int64_t kStateVersion = 1;

/// The prepared offset of a record that says how far the mirror has come, so that one append does both.
/// Timers use negative ones, and transactions positions in the log.
inline constexpr std::int64_t kProgressBit = std::int64_t{1} << 62;

/// The last message that was taken from a queue of the source.
struct Mark {
  std::int64_t offset = -1;  ///< -1: there is none to compare
  std::int64_t sum = 0;
  std::int64_t source_ms = 0;  ///< it was not stored there before this time
};

Mark mark_of(const proto::MessageView& original) noexcept;

struct Queue {
  std::int64_t next = 0;  ///< at the source
  Mark last{};
  std::int64_t same_until = 0;  ///< while collecting: offsets below it are those of the source

  std::int64_t local_end = 0;  ///< while following
  bool opened = false;         ///< the three above agree with the local queue
  bool begun = false;
  bool polling = false;
  bool reading = false;
  bool wants_read = true;
  bool fetches = false;  ///< the next read leaves out the last message, which fills a response
  bool rewinds = false;
  std::shared_ptr<const Pulled> held{};  ///< was fetched, and awaits the comparison
  std::size_t bytes_each = 16'384;
  std::uint64_t due_ns = 0;
  std::uint64_t shorter_since_ns = 0;
  std::int64_t compared = 0;  ///< while it is adopted: the offsets below it are equal
  std::int64_t source_begin = 0;
  std::int64_t source_end = -1;
  std::int64_t target = -1;  ///< where the source's queue ended at target_ns
  std::uint64_t target_ns = 0;
  std::uint64_t caught_ns = 0;  ///< what the source had then is here, and was compared
  std::uint64_t polled_ns = 0;  ///< the same by a long poll, which compares nothing
  std::int64_t complete_ms = 0;
  std::optional<Error> problem{};

  /// Whether the source refuses it, or this broker its next message.
  bool is_blocked() const noexcept {
    return problem && (problem->code == Errc::kLimit || problem->code == Errc::kDenied);
  }
};

inline constexpr std::string_view kConflict = "conflict";
inline constexpr std::string_view kDiverged = "diverged";
inline constexpr std::string_view kStopped = "stopped";

/// How far the source has delivered its waiting messages.
struct Delivered {
  bool has_levels = false;
  std::map<std::int32_t, std::int64_t> levels{};  ///< the next offset of each delay level
  /// The timer has delivered what was due before this time and lies before this offset. 0: not told
  std::int64_t timer_ms = 0;
  std::int64_t timer_offset = 0;

  /// These take the bodies of GET_ALL_DELAY_OFFSET and GET_TIMER_CHECK_POINT, and ignore others.
  void read_levels(std::string_view body);
  void read_timer(std::string_view body) noexcept;
  /// Nothing if the source does not tell.
  std::optional<bool> covers(const proto::MessageView& waiting, std::int64_t due_ms) const;
  bool operator==(const Delivered&) const = default;
};

struct Topic {
  std::string group{};        ///< whose retries or dead letters it has
  Phase phase = Phase::kNew;  ///< changed by on()
  std::string reason{};       ///< of a phase in which it is not copied
  bool begun = false;         ///< so a gap in front of its first copy was missed
  bool whole = false;         ///< a compacted one has been, so a gap may hide a tombstone
  std::int64_t since = 0;     ///< position in the log; a deletion behind it ends the copy
  std::int64_t started_ms = 0;
  std::int64_t complete_ms = 0;  ///< 0: never
  std::int64_t missed = 0;
  std::int64_t unsure = 0;  ///< offsets in such gaps
  std::int64_t life_from =
      0;  ///< position in the source's log; what waits before it was for an earlier topic
  Names attributes{};                    ///< the keys that were copied
  std::optional<Delivered> delivered{};  ///< in place of the state's, while this copy is stuck
  /// The part of TENON_MIRROR_WAITING whose messages are still to be scheduled here.
  std::int64_t release_from = 0;
  std::int64_t release_to = 0;
  std::map<std::uint32_t, Queue> queues{};

  std::uint64_t serial = 0;    ///< responses to an earlier one are dropped
  std::uint32_t readable = 0;  ///< queues at the source; 0 until the local topic is ready
  bool gone = false;
  bool knows_life = false;
  bool compacted = false;
  std::optional<proto::TopicConfig> applied{};
  std::string note{};
  std::string unread{};  ///< why some of the source's queues are not copied
  std::uint64_t missed_ns = 0;

  void on(Event event, std::string why = {});
  bool is_copied() const noexcept {
    return phase == Phase::kFollowing || phase == Phase::kCollecting;
  }
  bool is_promoted() const noexcept {
    return phase == Phase::kCollecting || phase == Phase::kHalted || phase == Phase::kDropped;
  }
  /// Whether the local topic is the mirror's copy.
  bool is_ours() const noexcept { return phase != Phase::kAdopting && stop() != kConflict; }
  std::string_view stop() const noexcept;  ///< empty, kConflict, kDiverged or kStopped
  std::string obstacle() const;            ///< why it will not catch up unless somebody acts
  std::string why_unsure() const;
};

/// Since when all that the source had is here; never if nothing can be said, always if nothing will come.
/// @param waits  it is of State::waiting. @param by_polls  Queue::polled_ns counts too
std::uint64_t caught_ns_of(const Topic& topic, bool waits, bool by_polls = false) noexcept;

/// By topic and queue.
using Offsets = std::map<std::string, std::map<std::int32_t, std::int64_t>, std::less<>>;

/// -1 if there is none.
std::int64_t offset_in(const Offsets& offsets, std::string_view topic, std::int32_t id);

struct Group {
  Phase phase = Phase::kNew;  ///< changed by on()
  std::string reason{};       ///< of kConflict and kLocal
  bool enabled = true;        ///< at the source
  Names attributes{};         ///< the keys that were copied
  std::int64_t started_ms = 0;
  std::int64_t complete_ms = 0;
  /// For a while after the promotion, since commits reach the replicas later than the log does.
  Offsets handed_over{};

  Offsets latest{};  ///< the source's; a topic without queues is read, at offsets that are not told
  Offsets
      seeded{};  ///< what seed() has committed, where the copy has yet to reach the source's offset
  std::map<std::pair<std::string, std::int32_t>, proto::PopWindow> windows{};  ///< to be installed
  std::string denied{};  ///< why the source does not tell some of its offsets
  std::optional<Offsets>
      pending{};  ///< they wait for the retries that the source had at pending_ns
  std::uint64_t pending_ns = 0;
  std::uint64_t promoted_ns = 0;
  bool gone = false;
  std::optional<proto::SubscriptionGroupConfig> applied{};
  std::string note{};

  void on(Event event, std::string why = {});
  bool follows() const noexcept { return phase == Phase::kFollowing; }
  bool is_promoted() const noexcept {
    return phase == Phase::kOpening || phase == Phase::kPromoted;
  }
  bool is_ours() const noexcept { return follows() || is_promoted(); }
};

/// Names, in which '*' stands for any characters.
struct Patterns {
  std::set<std::string> all{};
  bool match(std::string_view name) const;
  bool are_plain() const noexcept;
};

using Topics = std::map<std::string, Topic, std::less<>>;

struct State {
  Patterns topic_patterns{};
  Patterns group_patterns{};
  bool promoted = false;  ///< all, and whatever still appears
  bool ending = false;
  std::int64_t waiting_from = 0;          ///< what TENON_MIRROR_WAITING has before it waits no more
  std::set<std::string> source_groups{};  ///< its broker groups, with those that have left since
  Names own_groups{};    ///< their namesakes here; empty if release 1.3.0 has started the mirror
  Names moved_groups{};  ///< consumer groups that earlier mirrors have promoted
  Names moved_topics{};
  Delivered delivered{};      ///< as far as those deliveries are copied
  std::string unprotected{};  ///< what why_unprotected() said last, for when the source is down
  Topics topics{};
  Topics waiting{};  ///< the source's topics of delayed and scheduled messages
  std::map<std::string, Group, std::less<>> groups{};

  bool moved = false;    ///< the log has an older cursor
  bool changed = false;  ///< it lacks something that no record can tell

  bool is_active() const noexcept {
    return !topic_patterns.all.empty() || !group_patterns.all.empty();
  }
  Topic* find(std::string_view name) noexcept;  ///< in both
  Topic& waiting_topic(std::string_view name);  ///< adds it if it is new
};

std::string encode(const State& state);
/// @return kIncompatible for another version, else kCorrupt
Result<State> decode_state(std::string_view json);

}  // namespace tenon::mirror

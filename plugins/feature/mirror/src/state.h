// What the mirror of one broker group knows. The first part of each struct is in the log, as a record of
// TENON_MIRROR; the rest is found again after a fail-over.
#pragma once

#include "pulled.h"

#include "tenon/base/result.h"
#include "tenon/proto/bodies.h"

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>

namespace tenon::mirror {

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
  std::int64_t source_end = -1;
  std::int64_t target = -1;  ///< where the source's queue ended at target_ns
  std::uint64_t target_ns = 0;
  std::uint64_t caught_ns = 0;  ///< what the source had then is here, and was compared
  std::int64_t complete_ms = 0;
  std::optional<Error> problem{};
};

inline constexpr std::string_view kConflict = "conflict";
inline constexpr std::string_view kDiverged = "diverged";
inline constexpr std::string_view kStopped = "stopped";

struct Topic {
  std::string group{};  ///< whose retries or dead letters it has
  bool collecting = false;
  bool adopting = false;  ///< it is a local topic that has not been compared yet
  bool begun = false;     ///< so a gap in front of its first copy was missed
  std::string stop{};     ///< empty, or one of the three above
  std::string reason{};
  std::int64_t since = 0;  ///< position in the log; a deletion behind it ends the copy
  std::int64_t started_ms = 0;
  std::int64_t complete_ms = 0;  ///< 0: never
  std::int64_t missed = 0;
  /// The part of TENON_MIRROR_WAITING whose messages are still to be scheduled here.
  std::int64_t release_from = 0;
  std::int64_t release_to = 0;
  std::map<std::uint32_t, Queue> queues{};

  std::uint64_t serial = 0;    ///< responses to an earlier one are dropped
  std::uint32_t readable = 0;  ///< queues at the source; 0 until the local topic is ready
  bool gone = false;
  bool hopeless = false;  ///< it is not copied, and holds up no promotion
  bool compacted = false;
  std::optional<proto::TopicConfig> applied{};
  std::string note{};
  std::string unread{};  ///< why some of the source's queues are not copied
  std::uint64_t missed_ns = 0;

  bool is_ours() const noexcept { return !adopting && stop != kConflict; }
};

/// By topic and queue.
using Offsets = std::map<std::string, std::map<std::int32_t, std::int64_t>, std::less<>>;

struct Group {
  bool promoted = false;
  bool enabled = true;  ///< at the source
  bool opened = false;  ///< since its promotion
  std::string conflict{};
  std::int64_t started_ms = 0;
  std::int64_t complete_ms = 0;
  /// For a while after the promotion, since commits reach the replicas later than the log does.
  Offsets handed_over{};

  Offsets latest{};
  std::optional<Offsets>
      pending{};  ///< they wait for the retries that the source had at pending_ns
  std::uint64_t pending_ns = 0;
  std::uint64_t promoted_ns = 0;
  bool gone = false;
  std::optional<proto::SubscriptionGroupConfig> applied{};
  std::string note{};

  bool follows() const noexcept { return !promoted && conflict.empty(); }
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
  std::int64_t waiting_from = 0;  ///< what TENON_MIRROR_WAITING has before it is of earlier mirrors
  std::set<std::string> source_groups{};  ///< its broker groups, with those that have left since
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
};

std::string encode(const State& state);
/// @return kIncompatible for another version, else kCorrupt
Result<State> decode_state(std::string_view json);

}  // namespace tenon::mirror

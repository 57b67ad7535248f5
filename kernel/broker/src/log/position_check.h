// Whether to believe the offset in a pull or a commit. Clients send nothing else, so it may be from
// before a break (breaks.h) or a reset. A group passes a break by a pull that cannot be from before it,
// and meets a reset by a pull or commit at its offset. Both are noted in the table of offsets, and so
// are stored and replicated with them.
#pragma once

#include "log/breaks.h"
#include "log/log.h"
#include "tables/offsets.h"

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

namespace tenon::broker {

/// Has no state of its own. Thread: any.
class PositionCheck {
 public:
  PositionCheck(const Log& log, Offsets& offsets, const GroupQueue& queue)
      : log_(log),
        offsets_(offsets),
        queue_(queue) {}

  /// Nothing if the group does not broadcast. Else the client id of the connection, which is empty
  /// before its first heartbeat. Each member keeps its own offsets, and so has to pass a break itself.
  using Member = std::optional<std::string>;

  struct Pull {
    std::uint64_t connection = 0;
    std::int64_t offset = 0;
    std::int64_t next_offset = 0;  ///< if it is served
    bool is_new = true;            ///< not one that has waited
    bool is_seek = false;          ///< of a tool, which says nothing about the group's consumers
    std::function<Member()> member{};  ///< is asked only if the queue has a break
  };
  struct Verdict {
    std::optional<std::int64_t> resume{};  ///< where it has to continue instead
    bool by_reset = false;                 ///< a reset is pending, so its commit does not count
    bool needs_heartbeat = false;  ///< its offset is right for some members, and wrong for others

    bool stops() const noexcept { return resume || needs_heartbeat; }
  };
  /// For a pull that PullPositions::advance_checked() has not taken.
  Verdict pull(const Pull& pull);

  /// @return false if it would undo a reset, kStale if it may be from before a break
  Result<bool> commit(std::int64_t offset, std::uint64_t connection, bool is_seek);
  /// A connection has asked for an offset of the group, or of the queue if there is no group.
  /// @param offset  the only one that it has learned; -1: it may choose any
  void asked(std::uint64_t connection, std::int64_t offset = -1);
  /// A tool has asked for the progress of a group, and may give its offsets to another.
  static void shown_progress(Offsets& offsets, std::uint64_t connection);

  enum class Members : std::uint8_t {
    kNone,
    kPull,  ///< may ignore request 220
    kPush   ///< have some seconds to act on it; two corrections would deliver messages twice
  };
  /// Makes the group's consumers go on at `offset`. The next Offsets::sync() makes that durable.
  void reset(std::int64_t offset, Members members);
  void end_reset();

  /// What a replica knew when it took a commit.
  struct Stamp {
    std::int64_t era = -1;
    std::int64_t seen = -1;
  };
  Stamp stamp() const;
  /// Whether such a commit advances the group, and nothing has happened since that it would undo.
  bool holds(std::int64_t offset, const Stamp& stamp) const;
  /// The group has passed a break. @param here  so other connections have to do the same for a while
  void passed(std::int64_t seen, bool here = false);

 private:
  /// @param owner  the name under which a member's passage is noted; empty for the whole group
  std::optional<std::int64_t> unseen_below(const Breaks& breaks,
                                           std::int64_t offset,
                                           std::uint64_t connection,
                                           bool is_pull,
                                           std::string_view owner = {}) const;
  bool is_cloned(std::int64_t offset, std::uint64_t connection) const;
  Verdict pass_breaks(const Pull& pull);
  Verdict meet_reset(const Pull& pull, std::int64_t target);
  /// Notes that it is sent back. @return false if it has been for so long that it means its offset
  bool send_back(std::uint64_t connection, std::uint64_t patience_ns);

  const Log& log_;
  Offsets& offsets_;
  const GroupQueue queue_;
};

}  // namespace tenon::broker

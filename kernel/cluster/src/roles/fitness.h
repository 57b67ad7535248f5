// One rule says whether a node is fit to lead. A start, a promotion and an election all ask it.
//
// A node is doubtful if another member has log that it lacks, or if its log, queues or clock differ from
// the majority's. It then leaves the lead to a fitter member. If there is none, it leads all the same,
// within the limits of log/doubts.h. The functions here only decide; FitnessCheck brings them the facts.
#pragma once

#include "log/doubts.h"
#include "roles/member_state.h"

#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::broker {

/// Clocks that are closer than this agree.
inline constexpr std::int64_t kClockToleranceMs = 5'000;
/// A member that has been silent for this long is taken for retired, unless it has log that others lack.
inline constexpr std::int64_t kRetiredMs = 600'000;

/// This node has last heard the following of another member.
struct Member {
  std::string address{};
  MemberState said{};  ///< The state is empty for a Java broker, and for one that was never heard.
  std::int64_t asked_ms = 0;  ///< The member spoke between these two steady times; 0 means never.
  std::int64_t came_ms = 0;
  std::uint64_t own_min = 0;  ///< This node's log began here at that time.
  bool responds = false;      ///< The last request has succeeded.
  std::string failure{};
  bool continues = false;  ///< It has this log's last record and more. See MemberLog::with_tails().
};

/// A missing head is old log that a member has and this node lacks.
struct MissingHead {
  std::uint64_t below = 0;
  std::int64_t until_ms = 0;  ///< The member's retention ends at this wall time.
  friend bool operator==(const MissingHead&, const MissingHead&) = default;
};

/// The verdict says whose copy of a record is damaged, where the copies differ.
enum class CopyVerdict : std::uint8_t { kOwnIsRight, kUndecided, kOwnIsWrong };

/// A node knows the following of itself.
struct OwnState {
  bool master = false;
  std::int64_t wall_ms = 0;
  std::int64_t steady_ms = 0;
  /// The node has led with this clock and without a doubt, and the clock has not been set since.
  bool clock_proven = false;
  std::map<std::string, MissingHead> heads{};  ///< The key is the member's address.
  std::map<std::string, std::int64_t>
      unheard{};  ///< These replicas may have a tail that it has lost.
  std::optional<std::uint64_t> differs_at{};
  CopyVerdict verdict = CopyVerdict::kUndecided;  ///< It is about the record at differs_at.
  bool unproven = false;  ///< Its log has lost its checksums, and has not been compared since.
  bool queues_differ = false;
  bool tables_in_doubt = false;
};

struct Fitness {
  struct Reason {
    Doubt doubt = Doubt::kHead;
    std::string cause{};
    std::string remedy{};
  };
  std::vector<Reason> reasons{};
  std::int64_t clock_ahead_ms = 0;
  /// This raises only the rank. A full disk writes no checksums, and must still be cleaned.
  bool unproven = false;

  bool has(Doubt doubt) const;
  int rank() const;  ///< A fit node has 0, and a higher rank risks more messages.
  std::string causes() const;
};

Fitness judge(const OwnState& own, std::span<const Member> others);

/// @param end  the end of this log; a member whose log is shorter does not count
/// @return the responding member that should lead in place of this node, or null
const Member* fitter_member(const Fitness& own, std::uint64_t end, std::span<const Member> others);

/// OwnHead describes the start of this node's log.
struct OwnHead {
  std::int64_t first_store_ms = 0;
  /// Below this position, the log may have gone without regard to waiting messages.
  std::uint64_t min_at_start = 0;
  std::int64_t waiting_hours = 0;
};
/// @return nothing unless the member has older log that has not expired there
std::optional<MissingHead> missing_head(const OwnHead& own, const Member& member);
/// Such a member is taken to have what this node deletes, also while it is silent.
bool keeps_longer(const Member& member, std::int64_t own_hours);

struct RecordCopy {
  std::string bytes{};
  bool checked = true;  ///< Its node has not lost the checksums of that part of the log.
};
/// The majority decides. A copy that fails its record's CRC has no vote, and in a tie neither has one
/// that is not checked. @return nothing if that leaves it open
std::optional<std::string> right_copy(std::vector<RecordCopy> copies);

/// Returns how far a clock is ahead of a member's at least; negative if it is behind. A slow link
/// adds nothing.
std::int64_t clock_ahead_of(const Member& member, std::int64_t wall_ms, std::int64_t now_steady_ms);

}  // namespace tenon::broker

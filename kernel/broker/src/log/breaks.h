// A break is a place in the log from which a queue may use offsets a second time: the deletion of its
// topic, or a cut, where a master has gone on with a log that may have lost its tail. An offset above
// the queue's end at a break is ambiguous, unless its owner is known to have passed the break.
#pragma once

#include "log/log_view.h"
#include "tables/offsets.h"

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::broker {

/// Those of one queue, each named by a number that rises with the log; -1 is before all. A deletion counts
/// until the new queue's first message has expired. So does a cut at which the queue's end is noted;
/// another counts while the log holds its place.
///
/// Thread: any; end_at() may read a few pages of the queue's index.
class Breaks {
 public:
  Breaks(const LogView& log, const Offsets& offsets, std::string_view topic, std::int32_t queue_id);

  std::int64_t first() const noexcept { return all_.empty() ? -1 : all_.front(); }
  std::int64_t last() const noexcept { return all_.empty() ? -1 : all_.back(); }

  /// What is known of the owner of an offset.
  struct Known {
    std::int64_t seen = -1;       ///< it has passed the breaks up to this one
    std::int64_t committed = -1;  ///< the table has no offset from before a break
    std::int64_t run_from = -1;   ///< this node has served it everything from that offset on,
    std::int64_t run_cuts = 0;    ///< from a log that the cuts from this one on have left whole
    std::string_view group{};     ///< its consumer group, which may be younger than a cut
  };
  /// @return the first offset that the owner may not have seen, if `offset` is above it
  std::optional<std::int64_t> unseen_below(std::int64_t offset, const Known& known) const;

  /// What its notes of the kind kEnds should be. A cut needs none if the next has the same end.
  Offsets::QueueOffsets ends_to_note() const;
  /// A queue's notes of that kind have this in place of a group, and the cuts' numbers as queue ids.
  static std::string owner_of_ends(std::int32_t queue_id) { return std::to_string(queue_id); }

 private:
  /// The offset of the queue's first message behind a cut.
  std::int64_t end_at(std::int64_t cut) const;

  bool is_younger(std::string_view group, std::int64_t cut) const;

  const LogView& log_;
  const Offsets& offsets_;
  tenon_queue queue_;
  std::int64_t deletion_ = -1;  ///< its position plus 1, to come behind a cut at the same place
  std::vector<std::int64_t> all_{};
  struct Cut {
    std::int32_t number = 0;
    std::int64_t end = -1;  ///< as noted
  };
  std::map<std::int64_t, Cut> cuts_{};
};

}  // namespace tenon::broker

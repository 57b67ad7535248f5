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

/// This class lists the breaks of one queue. Each has a number that rises with the log, and -1 comes
/// before all. A deletion counts until the new queue's first message has expired. So does a cut at
/// which the queue's end is noted; any other cut counts while the log holds its place.
///
/// Thread: any; end_at() may read a few pages of the queue's index.
class Breaks {
 public:
  Breaks(const LogView& log, const Offsets& offsets, std::string_view topic, std::int32_t queue_id);

  std::int64_t first() const noexcept { return all_.empty() ? -1 : all_.front(); }
  std::int64_t last() const noexcept { return all_.empty() ? -1 : all_.back(); }

  /// The broker knows this about the consumer that has sent an offset.
  struct Known {
    std::int64_t seen = -1;       ///< The consumer has passed the breaks up to this one.
    std::int64_t committed = -1;  ///< A committed offset is never from before a break.
    std::int64_t run_from = -1;   ///< This node has served the consumer without a gap from here.
    std::int64_t run_cuts = 0;    ///< Cuts from this position on have removed nothing of that run.
    std::string_view group{};     ///< The consumer group may be younger than a cut.
  };
  /// @return the first offset that the owner may not have seen, if `offset` is above it
  std::optional<std::int64_t> unseen_below(std::int64_t offset, const Known& known) const;

  /// Returns the queue's notes of the kind kEnds. A cut needs none if the next has the same end.
  Offsets::QueueOffsets ends_to_note() const;
  /// A queue's notes of that kind have this in place of a group, and the cuts' numbers as queue ids.
  static std::string owner_of_ends(std::int32_t queue_id) { return std::to_string(queue_id); }

 private:
  /// Returns the offset of the queue's first message behind a cut.
  std::int64_t end_at(std::int64_t cut) const;

  bool is_younger(std::string_view group, std::int64_t cut) const;

  const LogView& log_;
  const Offsets& offsets_;
  tenon_queue queue_;
  std::int64_t deletion_ = -1;  ///< A deletion is its position plus 1, so it follows a cut there.
  std::vector<std::int64_t> all_{};
  struct Cut {
    std::int32_t number = 0;
    std::int64_t end = -1;  ///< The queue ended here at the cut; -1 if no note says so.
  };
  std::map<std::int64_t, Cut> cuts_{};
};

}  // namespace tenon::broker

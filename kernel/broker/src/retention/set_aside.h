// Finds the messages that are set aside for a filter (client/filter_offsets.h). It moves each filter's
// offset up to the first of them, and drops the filters that have neither members nor such messages.
#pragma once

#include "client/filter_offsets.h"
#include "retention/losses.h"

#include "tenon/base/clock.h"
#include "tenon/base/locks.h"
#include "tenon/broker/config.h"

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

namespace tenon::broker {

/// Thread: review() on one worker at a time; the rest any.
class SetAside {
 public:
  /// A filter needs a queue from an offset on.
  struct Need {
    std::string group{};
    std::int32_t queue_id = 0;
    std::int64_t from = 0;
    bool has_members = false;
  };
  using Needs = std::multimap<std::string, Need>;  ///< by topic

  SetAside(const BrokerConfig& config,
           FilterOffsets& filters,
           const PullEngine& pulls,
           Losses& losses,
           const Clock& clock)
      : config_(config),
        filters_(filters),
        pulls_(pulls),
        losses_(losses),
        clock_(clock) {}

  /// Also counts those that were deleted. A replica only reads what its master has found.
  Needs review();
  /// Returns how many messages the last review has found, at least. Nothing if no filter has an offset.
  std::optional<std::int64_t> count(std::string_view group, std::string_view topic) const;
  /// Whether that message is, at this moment. Reads the disk.
  bool has(const GroupQueue& queue, std::int64_t offset) const;

 private:
  /// The messages of one queue that are set aside for one filter. It holds while the owner stays.
  struct Tally {
    std::string owner{};
    std::int64_t searched_to = 0;
    std::deque<std::int64_t> offsets{};
    std::optional<std::int64_t> absent_since_ms{};  ///< by the steady clock

    std::int64_t first() const { return offsets.empty() ? searched_to : offsets.front(); }
  };
  using Tallies = std::map<std::string, Tally>;                      ///< by the filter's name
  using Place = std::tuple<std::string, std::string, std::int32_t>;  ///< group, topic and queue
  using Counts = std::map<std::pair<std::string, std::string>, std::int64_t>;

  void search(const GroupQueue& queue, const FilterOffsets::Table& table, Tallies& tallies) const;
  void search_on(const Shares& shares,
                 const FilterOffset& own,
                 const GroupQueue& queue,
                 std::int64_t end,
                 Tally& tally) const;
  void move_on(const GroupQueue& queue, FilterOffsets::Table& table, Tallies& tallies) const;

  const BrokerConfig& config_;
  FilterOffsets& filters_;
  const PullEngine& pulls_;
  Losses& losses_;
  const Clock& clock_;
  std::map<Place, Tallies> tallies_{};
  mutable Mutex mutex_;
  Counts counts_ TENON_GUARDED_BY(mutex_){};  ///< by group and topic
};

}  // namespace tenon::broker

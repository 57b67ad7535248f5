// While the members of a consumer group subscribe differently, as in a rolling release, each of their
// filters has an offset of its own in each queue (shares.h). The committed offset is that of the *owner*,
// the filter of the member that has the queue. The others are notes among the offsets, so they are stored
// and replicated with them. What the owner passes stays *set aside* for the others: a member that takes
// the queue over starts at the offset of its filter, and gets only what is not consumed.
#pragma once

#include "client/consumers.h"
#include "client/shares.h"
#include "log/log.h"
#include "tables/groups.h"
#include "tables/offsets.h"
#include "tables/topics.h"

#include "tenon/base/locks.h"

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::broker {

/// Only a master changes them. Thread: any.
class FilterOffsets {
 public:
  struct Deps {
    const Log& log;
    const Topics& topics;
    const Groups& groups;
    Offsets& offsets;
    const Filters& filters;
    const Consumers& consumers;
  };
  /// Those of one queue. The owner's offset is that of its note, which trails the committed one.
  struct Table {
    FilterOffset owner{};
    std::int64_t committed = -1;
    std::vector<FilterOffset> others{};

    /// With the owner, as far as it has come.
    std::vector<FilterOffset> all() const;
    /// The longest stretch of offsets that the owner has passed, and another filter has not.
    std::int64_t passed_over() const;
    FilterOffset* find(std::string_view name);
  };

  explicit FilterOffsets(const Deps& deps)
      : d_(deps) {}

  /// Gives offsets to the filters that a heartbeat has brought.
  void follow_members(std::string_view group);

  struct Pull {
    std::uint64_t connection = 0;
    std::int64_t offset = 0;
    bool is_new = true;             ///< It has not been parked.
    bool has_subscription = false;  ///< It names its filter, so it may come from anybody.
    bool is_ordered = false;  ///< The queue waits for a filter until its members count as gone.
  };
  /// At most one of these is set.
  struct Turn {
    std::optional<Share> share{};
    std::optional<std::int64_t> resume{};  ///< The consumer must continue here instead.
    bool needs_heartbeat = false;
  };
  /// Whether pull() can have something to say. Does not allocate.
  bool concerns(const GroupQueue& queue) const;
  /// A new pull makes its filter the owner.
  Turn pull(const GroupQueue& queue, const Pull& pull);
  /// Returns where a member starts, unless that is the committed offset.
  std::optional<std::int64_t> start(const GroupQueue& queue, std::uint64_t connection) const;
  /// Returns false for a member that is not the owner, and kStale for a connection that may have been one.
  Result<bool> takes_commit(const GroupQueue& queue, std::uint64_t connection) const;
  /// What was set aside is then delivered or skipped like any message.
  void forget(const GroupQueue& queue);

  void for_each_queue(const std::function<void(const GroupQueue&)>& visit) const;
  std::optional<Table> table(const GroupQueue& queue) const;
  /// Stores what `change` leaves. It is called with a lock, and not for a queue that has no table.
  void revise(const GroupQueue& queue, const std::function<void(Table&)>& change);
  /// Returns the names of the filters of the members that pull.
  std::set<std::string> connected(const GroupQueue& queue) const;
  const Deps& deps() const noexcept { return d_; }

 private:
  std::optional<Table> load(const GroupQueue& queue) const TENON_REQUIRES(mutex_);
  void store(const GroupQueue& queue, const Table& table) TENON_REQUIRES(mutex_);
  /// Adds the filters that lack an offset. Without others, the result is no table.
  /// @param puller  becomes the owner of a new table
  Table complete(const GroupQueue& queue,
                 const std::set<std::string>& present,
                 const FilterOffset& puller) TENON_REQUIRES(mutex_);
  void hand_over(const GroupQueue& queue, Table& table, FilterOffset& next, std::int64_t offset)
      TENON_REQUIRES(mutex_);
  std::string filter_of(const GroupQueue& queue, std::uint64_t connection) const;
  std::int64_t readable(const GroupQueue& queue, std::int64_t offset) const;

  const Deps d_;
  mutable Mutex mutex_;
};

}  // namespace tenon::broker

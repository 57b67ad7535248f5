// The windows and leases of consumer groups. Every change is an event of the journal.
#pragma once

#include "journal.h"
#include "window.h"

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::pop {

template <class T>
using ByName = std::map<std::string, T, std::less<>>;

/// The entry of that name, which is added if there is none.
template <class T>
T& entry_of(ByName<T>& map, std::string_view name) {
  const auto found = map.find(name);
  return found != map.end() ? found->second : map[std::string(name)];
}

template <class T>
T* find_in(ByName<T>& map, std::string_view name) {
  const auto found = map.find(name);
  return found != map.end() ? &found->second : nullptr;
}

/// A group's windows of one topic.
using Subscription = std::map<Source, Window*>;

/// Which of `count` shards has the consumer group. It is not stored, so the count may change.
inline std::size_t shard_of(std::string_view group, std::size_t count) noexcept {
  return std::hash<std::string_view>{}(group) % count;
}

/// Thread: one at a time.
class Ledger {
 public:
  Ledger() = default;
  Ledger(const Ledger&) = delete;
  Ledger& operator=(const Ledger&) = delete;

  std::map<std::uint64_t, Window>& windows() noexcept { return windows_; }
  const std::map<std::uint64_t, Window*>& lite_windows() const noexcept { return lite_windows_; }
  /// By group and topic.
  const ByName<ByName<Subscription>>& subscriptions() const noexcept { return subscriptions_; }
  Subscription* find(std::string_view group, std::string_view topic);
  Window* find(const Place& place);
  Window* find(std::uint64_t id);
  std::vector<std::string> groups_of(std::string_view topic) const;  ///< that have a window of it
  std::size_t unsettled() const noexcept { return unsettled_; }

  /// Moves the consumer groups to `count` ledgers by shard_of(). Their events make one journal.
  std::vector<std::unique_ptr<Ledger>> split(std::size_t count) &&;
  // Of all that were split from one, for the limits.
  std::size_t windows_in_all() const noexcept { return shared_->windows; }
  std::size_t unsettled_in_all() const noexcept { return shared_->unsettled; }

  /// An empty window, in place of any that the queue has. @param id  0 = a new one
  Window& open(Place place, std::int64_t next, std::int64_t highest = 0, std::uint64_t id = 0);
  /// Adds or replaces an unsettled message. What lies between `next` and it counts as settled.
  void hold(Window& window, std::int64_t offset, const Delivery& delivery);
  /// Makes an unsettled message visible. @param attempted  false: the delivery does not count
  void release(Window& window, std::int64_t offset, std::int64_t now_ms, bool attempted);
  /// Keeps it unsettled and invisible for the members with that filter. It counts no attempt.
  void set_aside(Window& window, std::int64_t offset, std::uint64_t filter);
  /// Makes it one of Window::unwanted(). For the others that is as if it were settled.
  void leave(Window& window, std::int64_t offset, std::uint32_t attempts);
  /// Also those with kEarlyAttempt whose turn comes by that.
  void settle(Window& window, std::int64_t offset);
  void advance(Window& window, std::int64_t next);
  void retire(Window& window);

  /// The least pop time of a new delivery: above all that an earlier window of its queue has used.
  std::int64_t pop_floor_ms() const noexcept { return pop_floor_ms_; }
  void raise_pop_floor(std::int64_t used_ms = 0) noexcept;

  /// By group and topic. They end with the last window of their subscription.
  const ByName<ByName<MemberFilters>>& filters() const noexcept { return filters_; }
  /// Whoever adds or removes one journals them.
  MemberFilters& filters(std::string_view group, std::string_view topic) {
    return entry_of(entry_of(filters_, group), topic);
  }
  MemberFilter* find_filter(std::string_view topic, const Filter& filter);
  std::uint64_t new_serial() noexcept { return ++shared_->last_serial; }

  Lease* find_lease(std::string_view group, std::string_view owner);
  /// Adds it, or extends it.
  Lease& lease(std::string_view group, std::string_view owner, std::int64_t until_ms);
  /// Ends the leases that last no longer than `now_ms`. @return the windows that they have held
  std::vector<const Window*> end_leases(std::int64_t now_ms);

  JournalWriter& journal() noexcept { return journal_; }
  /// Replaces the collected events by the whole state, and takes in that of the others.
  void rewrite(std::span<Ledger* const> others = {});
  /// The windows whose oldest() may have changed since the last call.
  std::vector<Window*> take_moved();

 private:
  struct Shared {
    std::atomic<std::uint64_t> last_id{0};
    std::atomic<std::uint64_t> last_serial{0};
    std::atomic<std::size_t> windows{0};
    std::atomic<std::size_t> unsettled{0};
  };

  void note_moved(Window& window);
  void settle_one(Window& window, std::int64_t offset);
  void settle_early(Window& window);
  void set_unsettled(std::size_t count) noexcept;
  void write_windows(JournalWriter& out) const;

  std::shared_ptr<Shared> shared_ = std::make_shared<Shared>();
  std::map<std::uint64_t, Window> windows_{};
  std::map<std::uint64_t, Window*> lite_windows_{};
  ByName<ByName<Subscription>> subscriptions_{};  ///< by group and topic
  ByName<ByName<Lease>> leases_{};                ///< by group and owner
  ByName<ByName<MemberFilters>> filters_{};
  JournalWriter journal_{};
  std::vector<std::uint64_t> moved_{};
  std::size_t unsettled_ = 0;
  std::int64_t highest_pop_ms_ = 0;
  std::int64_t pop_floor_ms_ = 1;
};

/// Rebuilds a ledger from the last whole state in the journal and the events behind it.
class Replay {
 public:
  /// @param now_ms, lease_until_ms  monotonic
  Replay(std::int64_t wall_ms, std::int64_t now_ms, std::int64_t lease_until_ms)
      : wall_ms_(wall_ms),
        now_ms_(now_ms),
        lease_until_ms_(lease_until_ms) {}

  /// @return false if the record is damaged; that counts as note_gap()
  bool apply(std::string_view record, std::uint64_t phys = UINT64_MAX);
  /// A record is missing. It may have named unsettled messages, so all windows are forgotten until
  /// the next whole state.
  void note_gap() noexcept;
  bool has_state() const noexcept { return live_ != nullptr; }
  std::unique_ptr<Ledger> finish();

 private:
  void change(Ledger& ledger, Event& event, std::uint64_t phys) const;
  void hold(Ledger& ledger, Window& window, Event& event) const;
  void add_filter(Ledger& ledger, const Place& place, const Event& event) const;

  const std::int64_t wall_ms_;
  const std::int64_t now_ms_;
  const std::int64_t lease_until_ms_;
  std::unique_ptr<Ledger> live_{};
  std::unique_ptr<Ledger> rewritten_{};  ///< between kBegin and kEnd
};

}  // namespace tenon::pop

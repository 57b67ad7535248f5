// A group's progress in one queue: the first offset that was never delivered, and the unsettled ones
// below it. A settled offset is simply absent.
#pragma once

#include "place.h"

#include "tenon/abi/types.h"

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace tenon::pop {

/// Messages that a client holds for as long as it is heard of.
struct Lease {
  std::string owner{};
  std::int64_t until_ms = 0;            ///< monotonic
  std::int64_t doubted_ms = INT64_MIN;  ///< monotonic; no delivery until then can be confirmed
  /// The attempt ids that were last served, by topic; none is known after a replay.
  std::map<std::string, std::uint64_t, std::less<>> served{};
};

// A delivery that belongs to no receive any more says in its attempt id what has become of it. To
// any release that is the id of a receive that is never repeated.
inline constexpr std::uint64_t kReturnedAttempt = 1;  ///< its consumer has let go of it
inline constexpr std::uint64_t kChangedAttempt = 2;   ///< that, or the consumer needs longer
/// Acknowledged ahead of its turn. It is settled with those before it, unless one of them repeats.
inline constexpr std::uint64_t kEarlyAttempt = 3;
/// One before it has been repeated in order, so it must follow, whoever acknowledges it meanwhile.
inline constexpr std::uint64_t kSupersededAttempt = 4;
/// Set aside for a member with another filter.
inline constexpr std::uint64_t kAsideAttempt = 5;
/// Only in the journal: one of Window::unwanted().
inline constexpr std::uint64_t kUnwantedAttempt = 6;

/// The due time of a message that is set aside. A member with its filter recalls it.
inline constexpr std::int64_t kAsideMs = INT64_MAX;

/// An unsettled message.
struct Delivery {
  /// Makes it visible, and takes it from its receive.
  void detach(std::uint64_t outcome, std::int64_t now_ms) noexcept {
    invisible_ms = 0;
    due_ms = now_ms;
    attempt_id = outcome;
    lease = nullptr;
  }

  std::int64_t pop_ms = 0;  ///< wall time, and what a handle must name; 0 = never delivered
  std::int64_t first_pop_ms = 0;
  std::int64_t invisible_ms = 0;  ///< from pop_ms on
  std::int64_t due_ms = 0;        ///< the same moment on the monotonic clock; not journaled
  std::uint64_t attempt_id = 0;   ///< a hash of the request's; 0 = none
  const Lease* lease = nullptr;
  std::uint32_t attempts = 0;
  std::uint64_t filter = 0;  ///< the serial of one that is known to match; not journaled
  friend bool operator==(const Delivery&, const Delivery&) = default;
};

/// When a message was stored.
struct StoreTime {
  std::int64_t offset = -1;
  std::int64_t ms = 0;
};

/// Changed through the Ledger, which journals each change.
class Window {
 public:
  Window(std::uint64_t id, Place place, std::int64_t next, std::int64_t highest);

  std::uint64_t id() const noexcept { return id_; }
  const Place& place() const noexcept { return place_; }
  const std::string& stored_topic() const noexcept { return stored_topic_; }
  std::int64_t next() const noexcept { return next_; }
  /// The greatest `next` that it had, also before a reset.
  std::int64_t highest() const noexcept { return highest_; }
  /// What may be committed.
  std::int64_t oldest() const noexcept {
    return unsettled_.empty() ? next_ : unsettled_.begin()->first;
  }
  const std::map<std::int64_t, Delivery>& unsettled() const noexcept { return unsettled_; }
  const Delivery* find(std::int64_t offset) const noexcept;
  /// The unsettled offsets that are set aside, by the serial of the filter that they wait for.
  const std::map<std::uint64_t, std::set<std::int64_t>>& aside() const noexcept { return aside_; }
  /// Offsets, with their attempts, that only members wanted which have gone. They hold up neither
  /// other messages nor the committed offset, and wait for such a member until they expire.
  const std::map<std::int64_t, std::uint32_t>& unwanted() const noexcept { return unwanted_; }

  /// From when on there is something to redeliver; INT64_MAX if nothing is unsettled. In order, that
  /// is when nothing is invisible any more.
  std::int64_t due_ms(bool ordered) const noexcept;
  /// Up to `max` offsets to redeliver: in order by offset, else those that have waited longest.
  std::vector<std::int64_t> due(std::int64_t now_ms, std::size_t max, bool ordered) const;

  // Not journaled.
  tenon_queue queue = 0;                     ///< 0 until the queue has had a message
  std::int64_t committed = -1;               ///< what the table of offsets was last given
  std::int64_t used_ms = 0;                  ///< monotonic
  std::int64_t overwritten_ms = 0;           ///< POP last overwrote another consumer's offset then.
  std::uint64_t replayed_from = UINT64_MAX;  ///< position of the journal record that opened it
  StoreTime searched{};  ///< of a lite topic: how far it was searched for an expiry
  /// By the serial of a filter: it matches none of unwanted() below this offset.
  std::map<std::uint64_t, std::int64_t> unwanted_searched{};

 private:
  friend class Ledger;
  void hold(std::int64_t offset, const Delivery& delivery);
  bool settle(std::int64_t offset) noexcept;
  void advance(std::int64_t next) noexcept;
  void end_aside(std::int64_t offset, const Delivery& delivery) noexcept;

  std::uint64_t id_;
  Place place_;
  std::string stored_topic_;
  std::int64_t next_;
  std::int64_t highest_;
  std::map<std::int64_t, Delivery> unsettled_{};
  std::set<std::pair<std::int64_t, std::int64_t>> by_due_{};  ///< due_ms, offset
  std::map<std::uint64_t, std::set<std::int64_t>> aside_{};
  std::map<std::int64_t, std::uint32_t> unwanted_{};
  bool moved_ = false;
};

}  // namespace tenon::pop

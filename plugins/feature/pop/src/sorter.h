// Decides whose a message is when the members of a consumer group have different filters.
#pragma once

#include "core.h"

#include <cstddef>
#include <cstdint>
#include <map>
#include <utility>

namespace tenon::pop {

/// Life cycle: one scan of a pop. Thread: its shard's.
class Sorter {
 public:
  struct Verdict {
    enum class For : std::uint8_t {
      kThisMember,
      kAnotherMember,
      kDepartedMember,  ///< it was stored while such a member was connected
      kNobody,
      kUnknown,  ///< a read is slow or has failed
    };
    For whom = For::kNobody;
    std::uint64_t serial = 0;  ///< of the other member's filter
    ReadResult read{};         ///< why it is unknown
  };

  /// Notes the filters of the request and of the connected members, and forgets those that have gone.
  /// The request's windows are open.
  Sorter(Core& core, const Receive& request);

  /// Of the request's filter; 0 for lite topics, which have none.
  std::uint64_t serial() const noexcept { return own_ != nullptr ? own_->serial : 0; }
  /// Notes how far the window's queue reaches while the other members are connected.
  /// @return whether another filter may match new messages that the request's own passes over
  bool note_rivals(const Window& window, std::int64_t end);
  /// When the first other filter lapses; INT64_MAX if none is live.
  std::int64_t next_lapse_ms() const noexcept;
  /// Makes visible what is set aside for this member or for one that has gone; in order, everything.
  void recall(Window& window, bool ordered) const;

  /// Below this offset, the request's filter matches none of Window::unwanted().
  std::int64_t& searched(Window& window) const;

  /// For a record that the broker's filter has passed. That compares only the hashes of tags.
  bool has_own_tag(const Stored& record) const;
  Verdict sort(const Window& window, const Stored& record);

 private:
  /// What one read with a filter has shown: nothing in [from, to) matches.
  struct Gap {
    std::int64_t from = 0;
    std::int64_t to = 0;
    bool ends_in_match = false;
  };

  void refresh(const Receive& request);
  bool is_rival(const MemberFilter& filter) const noexcept;
  /// @param failure  gets a read that leaves the answer open
  bool matches(const MemberFilter& filter,
               const Window& window,
               const Stored& record,
               ReadResult& failure);

  Core& core_;
  const std::size_t count_max_;
  MemberFilters* filters_ = nullptr;
  const MemberFilter* own_ = nullptr;
  std::map<std::pair<std::uint64_t, std::uint64_t>, Gap> gaps_{};  ///< by window and filter
};

}  // namespace tenon::pop

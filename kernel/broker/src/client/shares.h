// Divides the messages of a queue among the filters of one consumer group. Each filter has an offset of
// its own, and a message is consumed once a filter that matches it has passed it.
#pragma once

#include "client/wanted.h"
#include "pull/filter.h"
#include "pull/pull_engine.h"

#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>

namespace tenon::broker {

/// Names what a member subscribes of a topic; of the retry topic, that is all its subscriptions. The
/// name is stored, and has no blank. It is empty if the member lacks the topic.
std::string filter_name(const Wanted& wanted, std::string_view topic);

struct FilterOffset {
  static constexpr std::int64_t kOpen = INT64_MAX;

  std::string name{};
  std::int64_t offset = 0;     ///< All that it matches in front of this is consumed.
  std::int64_t since = 0;      ///< In front of this it gets only what is set aside for others.
  std::int64_t until = kOpen;  ///< The queue ended here when its last member had left.

  bool is_owed(std::int64_t at) const noexcept { return offset <= at && at < until; }
  bool operator==(const FilterOffset&) const = default;
};

/// What one filter gets of a stretch of the queue. It is the same for each offset from `from` to `end`.
struct Share {
  std::int64_t from = 0;
  std::int64_t end = INT64_MAX;
  FilterPtr filter{};
  FilterPtr stop_at{};  ///< see PullRead

  /// The result refers to this share.
  PullRead applied_to(PullRead read) const;
};

class Shares {
 public:
  /// @param group  may be null. It must outlive this object, like the others.
  Shares(const Filters& filters,
         const proto::SubscriptionGroupConfig* group,
         std::string_view topic,
         std::span<const FilterOffset> all)
      : filters_(filters),
        group_(group),
        topic_(topic),
        all_(all) {}

  /// Returns the first stretch from `offset` on in which that filter may get a message.
  /// @param waits_for  of an ordered queue: whether it must not pass what that other filter is owed
  Share of(const FilterOffset& own,
           std::int64_t offset,
           const std::function<bool(const FilterOffset&)>& waits_for = {}) const;

 private:
  FilterPtr compile(const FilterOffset& one) const;
  template <class Test>
  std::vector<FilterPtr> others(const FilterOffset& own, const Test& test) const;
  std::int64_t end_of_stretch(const FilterOffset& own, std::int64_t offset) const;

  const Filters& filters_;
  const proto::SubscriptionGroupConfig* group_;
  std::string_view topic_;
  std::span<const FilterOffset> all_;
};

}  // namespace tenon::broker

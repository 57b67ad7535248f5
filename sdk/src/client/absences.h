// Ends the wait for broker groups that have left a route for good. Until then, their queues keep
// their sharding keys: see TopicInfo::keyed.
#pragma once

#include "client/calls.h"
#include "client/routes.h"

#include "tenon/base/clock.h"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <utility>

namespace tenon::sdk {

/// A broker group is gone for good if its cluster has forgotten it, or if it runs without the topic.
/// Thread: any.
class Absences {
 public:
  static constexpr std::chrono::milliseconds kPause{1'000};

  Absences(Routes& routes, Calls& calls, const Clock& clock, std::chrono::milliseconds timeout)
      : routes_(routes),
        calls_(calls),
        clock_(clock),
        timeout_(timeout) {}

  /// Asks about all absent broker groups, at most once per kPause. Does not block.
  void review();

 private:
  using TopicAtBroker = std::pair<std::string, std::string>;

  bool is_due();
  void judge(const proto::ClusterInfo& registered);
  void check_topic_left(const TopicAtBroker& subject, bool second_look);
  void check_forgotten(const TopicAtBroker& subject, const std::string& witness);

  Routes& routes_;
  Calls& calls_;
  const Clock& clock_;
  const std::chrono::milliseconds timeout_;
  std::mutex mutex_{};
  std::optional<std::uint64_t> reviewed_ns_{};
  std::size_t turn_ = 0;  ///< the brokers of a cluster are asked in turn
  std::set<TopicAtBroker>
      without_topic_{};  ///< registered at the last review, yet not in the route
};

}  // namespace tenon::sdk

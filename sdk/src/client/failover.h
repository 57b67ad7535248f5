// Finding the master of a broker that has lost it: the route of a topic is looked up at once and then
// at a short, bounded rate, instead of at the next period.
#pragma once

#include "client/routes.h"
#include "client/scheduler.h"

#include "tenon/base/clock.h"

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <vector>

namespace tenon::sdk {

/// However many sends and pulls fail, a topic has one lookup under way and at most one per kPause.
/// Thread: any.
class Failover {
 public:
  static constexpr std::chrono::milliseconds kPause{100};
  /// An election is over by then; lookups that no send waits for go on once a second.
  static constexpr std::chrono::milliseconds kElection{5'000};
  /// A master that is missing for so long is left to the periodic lookup.
  static constexpr std::chrono::milliseconds kGiveUp{60'000};

  Failover(Routes& routes, Scheduler& timers, const Clock& clock)
      : routes_(routes),
        timers_(timers),
        clock_(clock) {}

  /// A master of the topic may be gone: looks until the route has changed and has all its masters,
  /// for kElection if it has them and stays as it is.
  void watch(const std::string& topic);
  /// As watch(); `then` runs after the next lookup, or without it if the name server is slow: within
  /// two pauses, in the order of the calls. @return false: stopped, `then` will not run
  bool await(const std::string& topic, std::function<void()> then);
  /// Whether the topic is watched, and for less than kElection.
  bool is_recent(const std::string& topic);
  /// Runs what waits. After the timers and the calls have stopped.
  void stop();

 private:
  using Waiters = std::vector<std::function<void()>>;
  struct Watch {
    TopicInfoPtr doubted{};  ///< the route when a master last failed
    std::chrono::milliseconds since{};
    std::chrono::milliseconds failed{};
    std::chrono::milliseconds looked{};
    bool refreshing = false;
    Waiters waiters{};
  };

  std::chrono::milliseconds now() const noexcept;
  bool enter(const std::string& topic, std::function<void()> then);
  void tick(const std::string& topic);
  void refresh_route(const std::string& topic);

  Routes& routes_;
  Scheduler& timers_;
  const Clock& clock_;
  std::mutex mutex_{};
  std::map<std::string, Watch> watches_{};  ///< each has one timer
  bool stopped_ = false;
};

}  // namespace tenon::sdk

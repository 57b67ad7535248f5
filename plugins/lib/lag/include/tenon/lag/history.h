// A master's window of observations of one consumer group.
#pragma once

#include "tenon/lag/facts.h"

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace tenon::lag {

enum class Reading : std::uint8_t {
  kPull,
  kPop,
  kFifoPop,
  kLite,  ///< The offsets only stand for counts.
};

struct ObservedQueue {
  Reading reading = Reading::kPull;
  std::int64_t end = 0;
  std::int64_t done = 0;    ///< messages that the consumer group has finished
  std::int64_t oldest = 0;  ///< the first offset that waits
  std::int64_t next = 0;    ///< the first that no present member has received
  std::int64_t lag = 0;
  std::optional<std::int64_t> age_ms{};  ///< of the message at `oldest`
  std::string member{};                  ///< that pulls it
};

struct ObservedTopic {
  std::string name{};
  std::int64_t retention_ms = 0;            ///< 0 = age expires nothing
  std::vector<ObservedQueue> queues{};      ///< by id
  std::optional<std::int64_t> unmatched{};  ///< as in TopicFacts
  bool keeps_unconsumed = false;            ///< beyond retention_ms
};

struct Observation {
  std::int64_t at_ms = 0;  ///< monotonic
  std::string broker{};
  Facts present{};             ///< what needs no history: the window, the members, the settings
  std::int64_t delivered = 0;  ///< a counter, like the next
  std::int64_t retried = 0;
  std::vector<ObservedTopic> topics{};
};

/// Thread: one at a time.
class History {
 public:
  /// Call it several times in a window. Without members, it forgets everything.
  void add(const Observation& now);
  bool empty() const noexcept { return samples_.empty(); }
  Facts facts(const Observation& now) const;

 private:
  struct Totals {
    std::size_t queues = 0;
    std::int64_t end = 0;
    std::int64_t done = 0;
  };
  struct Sample {
    std::int64_t at_ms = 0;
    std::int64_t delivered = 0;
    std::int64_t retried = 0;
    std::map<std::string, Totals> topics{};
  };
  struct Mark {
    std::pair<std::int64_t, std::int64_t> progress{};
    std::int64_t since_ms = 0;
  };

  static Totals totals_of(const ObservedTopic& topic);
  std::int64_t stood_ms(const ObservedTopic& topic, std::size_t id, std::int64_t now_ms) const;
  void measure(const ObservedTopic& topic, const Observation& now, TopicFacts& facts) const;
  void find_standstills(const ObservedTopic& topic, const Observation& now, Facts& facts) const;

  std::vector<Sample> samples_{};  ///< Only the first can be a window old.
  std::map<std::pair<std::string, std::size_t>, Mark> marks_{};  ///< of the queues with lag
};

}  // namespace tenon::lag

// Who has to consume a topic before retention may delete its messages.
#pragma once

#include "client/consumers.h"
#include "tables/groups.h"
#include "tables/offsets.h"
#include "tables/topics.h"

#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::broker {

/// A consumer group with an offset in a topic, or the one whose retries or dead letters it holds.
struct Reader {
  std::string group{};
  Offsets::QueueOffsets offsets{};
  bool of_dead_letters = false;  ///< An operator deals with these, and the offsets are the tool's.
};

/// Thread: any.
struct Readers {
  const Topics& topics;
  const Groups& groups;
  Offsets& offsets;
  const Consumers& consumers;

  /// Leaves out the system topics. The features hold what they need of their own.
  std::set<std::string> consumable_topics() const;
  /// Returns a group's committed offsets, each moved past what its filter is known to have passed over.
  Offsets::QueueOffsets needed_from(std::string_view group, std::string_view topic) const;
  /// Leaves out the groups of brokers and tools, and those that broadcast.
  std::vector<Reader> of(std::string_view topic) const;

  /// Whether a consumer has ever subscribed the topic. The tool does not count.
  bool was_subscribed(std::string_view topic) const;
  /// Where nobody has, what a benchmark has read is consumed all the same.
  std::int64_t benchmarked_until(std::string_view topic, std::int32_t queue_id) const;
  /// Remembers that a group has offsets in the topic, since they can be deleted. Only on a master.
  void note_subscribers(std::string_view topic) const;
};

/// The same for one subscription, as of a broadcasting consumer, which commits no offset.
void note_subscription(Offsets& offsets, std::string_view group, std::string_view topic);

}  // namespace tenon::broker

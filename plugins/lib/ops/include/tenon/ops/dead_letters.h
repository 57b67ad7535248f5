// The dead letters of a consumer group. tenon/letters/journal.h has how their states are stored.
#pragma once

#include "tenon/letters/journal.h"
#include "tenon/ops/changes.h"
#include "tenon/ops/cluster.h"
#include "tenon/ops/reader.h"
#include "tenon/proto/topics.h"

#include <cstdint>
#include <limits>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::ops {

inline constexpr std::string_view kJournalTopic = proto::kLettersJournal;
inline constexpr std::string_view kResendGroup = proto::kLettersGroup;

using LetterState = letters::State;
using letters::to_string;

struct DeadLetterQueue {
  using Mark = letters::Mark;
  QueueRange range{};
  std::int64_t passed = 0;  ///< within the range: none in front of it is pending
  letters::Marks marks{};

  LetterState state_of(std::int64_t offset) const;
  /// The runs of pending offsets.
  std::vector<Mark> pending_runs() const;
  std::int64_t pending() const;
  std::int64_t kept() const;  ///< whatever their state; a letter and its copies count once
};

/// When it became a dead letter. The broker may have stored it again since.
std::int64_t died_ms(const Message& letter);
std::string dead_letter_topic(std::string_view group);
/// None if the group has never had one.
Result<std::vector<DeadLetterQueue>> dead_letter_queues(Cluster& cluster, const std::string& group);
LetterState state_of(const std::vector<DeadLetterQueue>& queues, const Message& letter);
/// Those of which the journal of a broker tells.
Result<std::set<std::string>> journaled_groups(Cluster& cluster);

struct LetterId {
  std::string broker{};
  std::int64_t queue = 0;
  std::int64_t offset = 0;
  friend auto operator<=>(const LetterId&, const LetterId&) = default;
};
/// By the producer's id or the offset id. Of a message that has died twice, the later one.
/// @return kNotFound naming the first that is not there
Result<std::set<LetterId>> find_letters(Cluster& cluster,
                                        const std::string& group,
                                        const std::vector<std::string>& ids);

/// Narrows dead letters down. The times say when they became dead letters, and are inclusive.
struct LetterFilter {
  std::string topic{};  ///< that they were sent to; empty: any
  std::int64_t since_ms = 0;
  std::int64_t until_ms = std::numeric_limits<std::int64_t>::max();

  bool passes(const Message& letter) const;
  /// The part of a queue of that group's dead letters that was stored within the times. Behind it
  /// there may be copies of letters that died within them.
  Result<QueueRange> narrow(const Cluster& cluster,
                            const std::string& group,
                            QueueRange range) const;
};

struct LetterChange {
  std::string group{};
  LetterState to = LetterState::kResent;
  std::set<LetterId> letters{};  ///< empty: all pending ones that pass `filter`
  LetterFilter filter{};
  bool again = false;           ///< also named letters that are not pending
  std::int64_t per_second = 0;  ///< resent at most, over all brokers; 0 = no limit
  std::int64_t now_ms = 0;
};
/// A resent letter goes to the group's retry topic, so that no other group gets it again. It keeps
/// its id, topic and properties, and gets all attempts anew. Each step waits for
/// other changes of its queue to end, and leaves out the letters that they have dealt with.
Result<Plan> plan_dead_letters(Cluster& cluster, const LetterChange& change);

}  // namespace tenon::ops

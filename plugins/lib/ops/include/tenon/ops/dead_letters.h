// The dead letters of a consumer group. A queue cannot forget single messages, so what became of them
// is recorded beside it, on the same broker:
//
// - The offset of the group tenon_cli_dlq: all in front of it are dealt with.
// - Messages in the topic TENON_DLQ_JOURNAL, tagged with the group: these offsets were resent or
//   discarded. They are younger than their dead letters, so retention deletes them later.
#pragma once

#include "tenon/ops/changes.h"
#include "tenon/ops/cluster.h"
#include "tenon/ops/reader.h"

#include <cstdint>
#include <limits>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::ops {

inline constexpr std::string_view kJournalTopic = "TENON_DLQ_JOURNAL";
inline constexpr std::string_view kResendGroup = "tenon_cli_dlq";

enum class LetterState : std::uint8_t { kPending, kResent, kDiscarded };
std::string_view to_string(LetterState state) noexcept;

struct DeadLetterQueue {
  struct Mark {
    std::int64_t begin = 0;
    std::int64_t end = 0;
    LetterState state = LetterState::kResent;
  };
  QueueRange range{};
  std::int64_t passed = 0;               ///< within the range: none in front of it is pending
  std::map<std::int64_t, Mark> marks{};  ///< by their end; none overlap

  /// Takes the place of what earlier marks say of these offsets.
  void add(const Mark& mark);
  LetterState state_of(std::int64_t offset) const;
  /// The runs of pending offsets.
  std::vector<Mark> pending_runs() const;
  std::int64_t pending() const;
};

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

  bool has_topic_of(const Message& letter) const;
  /// The part of a queue of that group's dead letters that lies within the times.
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

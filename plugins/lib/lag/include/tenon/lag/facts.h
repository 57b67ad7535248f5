// What masters have seen of one consumer group. Thread: any.
#pragma once

#include "tenon/proto/json.h"

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace tenon::lag {

/// Queues in which messages have waited for a whole window without progress.
struct Standstill {
  std::int64_t queues = 0;  ///< The other members describe the one that has stood longest.
  std::string topic{};
  std::string broker{};
  std::int64_t queue = 0;
  std::int64_t offset = 0;
  std::int64_t stood_ms = 0;  ///< at least
  std::string member{};       ///< empty if it is unknown
};

struct TopicFacts {
  std::string topic{};
  std::int64_t queues = 0;
  std::int64_t broker_queues = 0;  ///< the most that one broker group has
  std::int64_t late_queues = 0;    ///< whose oldest waiting message is not known to be recent
  std::int64_t lag = 0;
  std::optional<std::int64_t> age_ms{};         ///< of the oldest waiting message
  std::optional<std::int64_t> expires_in_ms{};  ///< of the first that can expire
  std::int64_t retention_ms = 0;                ///< of that one
  bool shares_queues = false;                   ///< any number of members can work on one queue
  bool measured = true;  ///< false if late queues have not been watched for a whole window
  double in_per_s = 0;
  double out_per_s = 0;
  /// The filter has matched none of so many last messages, at least. Absent: none has been read.
  std::optional<std::int64_t> unmatched{};
  /// In place of expires_in_ms, where messages outlast their age until they are abandoned.
  std::optional<std::int64_t> abandoned_in_ms{};
};

/// Messages of a topic that were deleted before the consumer group had consumed them.
struct Deleted {
  std::string topic{};
  std::int64_t messages = 0;
  std::int64_t last_ms = 0;
};

struct Facts {
  std::int64_t window_ms = 0;
  std::string silent_broker{};  ///< a broker group whose facts are lacking
  bool settled = false;         ///< a master has served members, or has waited a window for them
  std::int64_t members = 0;
  bool disabled = false;
  bool broadcasts = false;
  bool mismatch = false;
  std::string duplicate_id{};
  std::string
      unordered_topic{};       ///< a FIFO topic that it pops, though it is no FIFO consumer group
  std::int64_t delivered = 0;  ///< within the window
  std::int64_t retried = 0;    ///< of those
  Standstill stuck{};          ///< a member has the message, and others wait behind it
  Standstill unacked{};        ///< several popped messages are open, and hold nothing up
  Standstill unread{};         ///< no member has the message
  std::vector<TopicFacts> topics{};
  std::optional<std::vector<Deleted>> deleted{};  ///< absent if no master has told
  std::string uncounted_broker{};                 ///< a broker group whose share of that is lacking
  std::int64_t set_aside = 0;  ///< messages that wait for a member with another filter, at least
};

/// Adds the facts of another broker group.
void merge(Facts& all, const Facts& more);

void write_deleted(proto::JsonWriter& out, const std::vector<Deleted>& deleted);
void write_facts(proto::JsonWriter& out, const Facts& facts);
/// Takes any JSON. What is absent or absurd gets a harmless value.
Facts facts_in(const proto::JsonNode& node);

}  // namespace tenon::lag

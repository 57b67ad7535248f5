// Reads the queues of a topic without joining a group and without committing anything.
#pragma once

#include "tenon/ops/cluster.h"
#include "tenon/ops/message.h"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <limits>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::ops {

struct QueueRange {
  std::string broker{};
  std::int32_t queue = 0;
  std::int64_t begin = 0;
  std::int64_t end = 0;      ///< behind the last message
  std::int64_t last_ms = 0;  ///< no message of it was stored later; 0 = unknown
};

/// The readable queues by broker and id; none if no broker has the topic.
Result<std::vector<QueueRange>> find_queues(Cluster& cluster, const std::string& topic);
/// The same, or only those of one id. @return kNotFound if there is none
Result<std::vector<QueueRange>> topic_queues(Cluster& cluster,
                                             const std::string& topic,
                                             std::optional<std::int64_t> queue = {});
/// Of the first message that was stored at that time or later.
Result<std::int64_t> offset_at(const Cluster& cluster,
                               const std::string& topic,
                               const QueueRange& range,
                               std::int64_t time_ms);

struct ReadOptions {
  std::string group = "TOOLS_CONSUMER";  ///< whose right to read is used
  std::string filter = "*";
  std::string filter_type = "TAG";
  bool backward = false;  ///< the newest first
  BodyLimit body{};       ///< with a search, only the messages that match are given
  // The reader ends early, with something unread, once it has passed one of these.
  std::size_t pulled_max_bytes = std::numeric_limits<std::size_t>::max();
  std::size_t kept_max_bytes = std::numeric_limits<std::size_t>::max();  ///< after cutting bodies
  std::chrono::steady_clock::time_point deadline = std::chrono::steady_clock::time_point::max();
};

/// Merges queues by store time. Only if the first message of each does not fit into the limits is
/// the order kept within each queue alone. Thread: one.
class Reader {
 public:
  Reader(const Cluster& cluster,
         std::string topic,
         const std::vector<QueueRange>& ranges,
         ReadOptions options);

  /// nullopt behind the last one, and at a limit.
  Result<std::optional<Message>> next();
  /// The ranges in their order, without what next() has given or the filter has excluded.
  std::vector<QueueRange> unread() const;
  /// How many messages the search in bodies has passed over.
  std::int64_t mismatches() const noexcept { return mismatches_; }

 private:
  struct Cursor {
    QueueRange rest{};              ///< not fetched yet
    std::deque<Message> fetched{};  ///< the next one first
    std::int64_t bound_ms = 0;      ///< no message of `rest` comes before this time
    std::int64_t step = 1;          ///< offsets or messages that the next fetch asks for
    bool begun = false;
  };
  Cursor* first(bool fetched_only);
  bool is_full() const noexcept;
  Result<> fetch(Cursor& cursor);
  /// Appends what one pull gives below `end`. @return where the next one begins
  Result<std::int64_t> pull(const Cursor& cursor,
                            std::int64_t offset,
                            std::int64_t end,
                            std::deque<Message>& out);

  const Cluster& cluster_;
  std::string topic_;
  ReadOptions options_;
  std::vector<Cursor> cursors_{};
  std::size_t pulled_bytes_ = 0;
  std::size_t kept_bytes_ = 0;
  std::int64_t mismatches_ = 0;
  bool given_ = false;
  bool draining_ = false;  ///< gives what is fetched, whatever other queues hold
};

/// nullopt if the queue has none there.
Result<std::optional<Message>> read_one(const Cluster& cluster,
                                        const std::string& topic,
                                        const QueueRange& range,
                                        std::int64_t offset,
                                        const BodyLimit& body);

}  // namespace tenon::ops

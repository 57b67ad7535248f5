// Where queues begin, as far as the log does not say it: topics that were deleted at a log position,
// and queues that go on at a given offset. Kept in the file `queue_origins` of a store, which
// RocketMQ ignores: a head, then entries in the order in which they were made.
//
// head                 entry
//   0  4  "TNQO"         0  4  CRC-32 of the rest of the entry
//   4  4  version, 1     4  4  queue id; 0xffffffff: the whole topic was deleted
//                        8  8  log position
//                       16  8  queue offset
//                       24  1  bytes of the topic
//                       25  n  topic
//
// The deletion of the topic "%LMQ%/" is that of every LMQ without an entry. It follows its exceptions,
// and does not count if anything before it is damaged.
// Queue 0 of the topic "/<position>" says that the record there has offset 0 and yet begins no queue anew.
// Its log position is the next byte, so that a cut of the log at the record voids it.
#pragma once

#include "tenon/base/result.h"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace tenon::store_format {

inline constexpr std::uint32_t kWholeTopic = 0xffff'ffff;
inline constexpr std::string_view kLmqPrefix = "%LMQ%";
inline constexpr std::string_view kOtherLmqs = "%LMQ%/";  ///< no topic has a slash
/// No queue offset is larger: its position in the files of a queue would not fit into a name.
inline constexpr std::int64_t kQueueOffsetMax = std::int64_t{1} << 56;

/// Records below `phys` are not in the queue, and without a later one it goes on at `offset`.
struct QueueOrigin {
  std::uint64_t phys = 0;
  std::int64_t offset = 0;
  bool operator==(const QueueOrigin&) const = default;
};

/// The topic of the entry for a record that reuses offset 0.
inline std::string reused_zero_topic(std::uint64_t phys) {
  return '/' + std::to_string(phys);
}

/// Thread: one at a time.
class QueueOrigins {
 public:
  /// Of a queue; or, with kWholeTopic, a deletion, which ends the origins of the topic's queues up to it.
  /// @param topic  1 to 255 bytes
  void add(std::string_view topic, std::uint32_t queue_id, QueueOrigin origin);
  /// Forgets all of a topic but a deletion at that position, which is 0 for none.
  void replace(std::string_view topic, std::uint64_t deleted_at);
  /// Deletes every LMQ but these as of `phys`, and forgets the entries that this makes needless.
  void delete_other_lmqs(std::uint64_t phys, std::span<const std::string_view> spared);
  /// Whether an entry of this topic is needed, however old it is, in a log that begins there.
  bool is_exception(std::string_view topic, std::uint64_t log_min) const noexcept {
    return other_lmqs_ > log_min && topic.starts_with(kLmqPrefix);
  }
  /// The later one of the queue's own origin and the deletion of its topic.
  std::optional<QueueOrigin> find(std::string_view topic, std::uint32_t queue_id) const;
  /// Whether a record at that position is of an earlier life of its queue.
  bool hides(std::string_view topic, std::uint32_t queue_id, std::uint64_t phys) const {
    return phys < highest_ && phys < find(topic, queue_id).value_or(QueueOrigin{}).phys;
  }
  /// Whether the record at that position is known to have offset 0 although its topic was not deleted.
  bool reuses_zero(std::uint64_t phys) const { return hides(reused_zero_topic(phys), 0, phys); }
  /// For a log that got shorter. @return whether a position had to move
  bool follow_end(std::uint64_t end);
  /// Forgets what says nothing about a log that begins there. @return whether there was any
  bool remove_expired(std::uint64_t log_min);

  /// No position is higher.
  std::uint64_t highest() const noexcept { return highest_; }
  std::size_t size() const noexcept { return size_; }
  /// Calls use(topic, queue id, origin), the deletion of a topic before its queues.
  template <class Use>
  void for_each(Use&& use) const {
    for (const auto& [name, topic] : topics_) {
      if (topic.deleted) {
        use(name, kWholeTopic, QueueOrigin{*topic.deleted, 0});
      }
      for (const auto& [id, origin] : topic.queues) {
        use(name, id, origin);
      }
    }
    if (other_lmqs_ > 0) {
      use(std::string(kOtherLmqs), kWholeTopic, QueueOrigin{other_lmqs_, 0});
    }
  }
  /// The bytes of a file.
  std::string encode() const;

 private:
  struct Topic {
    std::optional<std::uint64_t> deleted{};
    std::map<std::uint32_t, QueueOrigin> queues{};
  };

  std::map<std::string, Topic, std::less<>> topics_{};
  std::uint64_t other_lmqs_ = 0;  ///< where those were deleted that topics_ lacks
  std::uint64_t highest_ = 0;
  std::size_t size_ = 0;
};

void append_origin_entry(std::string& out,
                         std::string_view topic,
                         std::uint32_t queue_id,
                         QueueOrigin origin);

struct OriginsFile {
  QueueOrigins origins{};
  std::size_t entries = 0;        ///< those that later ones have replaced included
  std::size_t bytes = 0;          ///< 0: there is no file
  std::size_t damaged_bytes = 0;  ///< that belong to no sound entry; the entries behind them count
  std::size_t damaged_at = 0;     ///< the first of them
};

std::string origins_path(const std::string& root);
/// @return kCorrupt without the head, kIncompatible for a later version
Result<OriginsFile> parse_origins(std::string_view bytes);
/// Of a store; a missing file has no entries. The text of an error names the file and the remedy.
Result<OriginsFile> read_origins(const std::string& root);

}  // namespace tenon::store_format

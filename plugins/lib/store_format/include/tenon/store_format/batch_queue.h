// Batch consume queues: what a 5.x broker keeps for topics with queue.type=BatchCQ (spec: store §5.5).
// A unit stands for a record, and a record may be an inner batch, which takes a queue offset for each of
// its messages. So the number of a unit in its queue is not its queue offset.
//
//    0 20  as in a consume queue (unit.h)      36  2  messages
//   20  8  store time                          38  4  -1 (of compaction)
//   28  8  queue offset of the first message   42  4  0
//
// A record that is no inner batch has a unit of one message. There is no filler: offsets of records that
// were lost are a hole between two units.
//
// An ordinary queue takes an inner batch too, as a unit for each message: a replica may get the record
// before it learns the type of the topic.
#pragma once

#include "tenon/proto/message.h"
#include "tenon/proto/properties.h"
#include "tenon/store_format/unit.h"

#include <cstdint>
#include <functional>
#include <set>
#include <span>
#include <string>
#include <string_view>

namespace tenon::store_format {

enum class QueueType : std::uint8_t { kSimple, kBatch };

inline constexpr std::uint64_t kBatchUnitBytes = 46;
/// For a folder that has no such file yet (mapperFileSizeBatchConsumeQueue).
inline constexpr std::uint64_t kBatchQueueFileBytes = 300'000 * kBatchUnitBytes;

constexpr std::uint64_t unit_bytes_of(QueueType type) noexcept {
  return type == QueueType::kBatch ? kBatchUnitBytes : kUnitBytes;
}

/// A unit of either type of queue, with the queue offsets [offset, end()) that it stands for.
struct PlacedUnit {
  Unit unit{};
  std::int64_t offset = 0;
  std::int32_t count = 1;
  std::int64_t store_ms = 0;  ///< kept by batch queues only

  bool operator==(const PlacedUnit&) const = default;
  std::int64_t end() const noexcept { return offset + count; }
  bool follows(const PlacedUnit& before) const noexcept {
    return unit.phys > before.unit.phys && offset >= before.end();
  }
};

/// p has kBatchUnitBytes bytes. Of one with an impossible offset or count, unit.is_end().
PlacedUnit load_batch_unit(const std::uint8_t* p) noexcept;
/// Writes the length last, as store_unit() does.
void store_batch_unit(std::uint8_t* p, const PlacedUnit& placed) noexcept;

/// The unit with that number, which lies at p.
inline PlacedUnit load_placed_unit(QueueType type,
                                   const std::uint8_t* p,
                                   std::int64_t number) noexcept {
  return type == QueueType::kBatch ? load_batch_unit(p) : PlacedUnit{load_unit(p), number};
}

/// The queue offsets that a record takes in a queue of that type: 1, or up to 32767 for an inner batch.
std::int32_t offsets_taken_by(const proto::MessageView& m, QueueType type);

/// Calls use(const PlacedUnit&) with the units that an inner batch has in an ordinary queue: each names
/// the whole record, and has the tags code of its message. @param body  as proto::PlainEntries has it
template <class Use>
void for_each_part(const PlacedUnit& whole, std::span<const std::byte> body, const Use& use) {
  proto::BatchReader reader(body);
  PlacedUnit part{whole.unit, whole.offset, 1, whole.store_ms};
  for (proto::BatchEntry entry; part.offset < whole.end(); ++part.offset) {
    part.unit.tags_code = reader.next(entry) ? proto::tags_code_of(entry.properties) : 0;
    use(part);
  }
}

using TopicNames = std::set<std::string, std::less<>>;

/// The topics of a folder that have batch queues. The files of a topic tell its type, and without any
/// config/topics.json does: RocketMQ does not start with an ordinary queue of a BatchCQ topic.
/// @return kCorrupt, with the remedy, if a topic has queues of both types
Result<TopicNames> batch_topics_of(const std::string& root,
                                   TopicNames with_batch_files,
                                   std::span<const std::string_view> with_simple_queues);

}  // namespace tenon::store_format

// Finds a message of an inner batch by its position.
#include "store.h"

#include "tenon/base/endian.h"
#include "tenon/proto/batch_reads.h"
#include "tenon/proto/inner_batch.h"

#include <algorithm>

namespace tenon::store_file {

/// The record begins at most kInnerBatchMaxMessages bytes before, and names its own position.
std::string Store::inner_message_at(MappedFile& file, std::uint64_t phys, std::uint64_t limit) {
  constexpr std::uint64_t kHeadBytes = proto::kRecordPhysOffsetAt + sizeof(std::uint64_t);
  const std::uint64_t lowest =
      phys - std::min<std::uint64_t>(phys - file.base(), proto::kInnerBatchMaxMessages);
  Verifier verifier(integrity_, true);
  std::string out;
  for (std::uint64_t at = phys, sound_from = phys; at-- > lowest && out.empty();) {
    if (at < sound_from) {  // a page at a time: the search mostly ends in the first
      sound_from = at - std::min<std::uint64_t>(at - lowest, kPageBytes);
      const std::uint64_t to = std::min(at + kHeadBytes, limit);
      if (verifier.sound_until(file.at(sound_from), sound_from, to) != to) {
        break;
      }
    }
    if (at + kHeadBytes > limit ||
        load_be<std::uint64_t>(file.at(at) + proto::kRecordPhysOffsetAt) != at) {
      continue;
    }
    const auto record = sound_record({file.at(at), limit - at}, at, false);
    if (!record || !is_queued(record.value())) {
      continue;  // Trap: a body may hold what looks like a record
    }
    const auto bytes = static_cast<std::uint32_t>(record.value().total_bytes);
    if (phys - at >= bytes || verify(verifier, file.at(at), {at, bytes, 0}) != 0) {
      break;
    }
    proto::BatchReads batch;
    batch.open(record.value());
    if (!batch.seek(record.value().queue_offset + static_cast<std::int64_t>(phys - at - 1))) {
      break;
    }
    batch.append_record(out);
  }
  return out;
}

/// A record that is not dispatched yet cannot be shown to be in its queue, and counts if the frames from
/// the last dispatched one lead to it.
bool Store::is_queued(const proto::MessageView& m) {
  const auto phys = static_cast<std::uint64_t>(m.phys_offset);
  if (std::uint64_t at = dispatcher_.dispatched(); phys >= at) {
    const FilePin file = log_.files().pin(phys);
    for (at = file ? std::max(at, file->base()) : TENON_NO_LIMIT; at < phys;) {
      at += std::max<std::uint64_t>(load_be<std::uint32_t>(file->at(at)), store::kBlankBytes);
    }
    return at == phys;
  }
  const QueueTable::Visit visit(queues_);
  tenon_queue handle = 0;
  ConsumeQueue* queue = queues_.find(m.topic, static_cast<std::uint32_t>(m.queue_id), handle);
  Unit unit;
  return queue != nullptr && queue->read(m.queue_offset, &unit, 1).has_value() &&
         unit.phys == phys && unit.bytes != 0;
}

}  // namespace tenon::store_file

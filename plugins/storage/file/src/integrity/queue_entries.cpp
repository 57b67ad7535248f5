#include "integrity/queue_entries.h"

#include "base/read_ahead.h"

#include "tenon/store/record.h"

#include <utility>

namespace tenon::store_file {

bool is_record_of(CommitLog& log,
                  const ConsumeQueue& queue,
                  std::int64_t offset,
                  const Unit& unit,
                  std::int64_t* store_ms) {
  const MappedFile* file = log.files().find(unit.phys);
  if (unit.is_filler() || file == nullptr || unit.phys + unit.bytes > file->end()) {
    return false;
  }
  announce_record_ends(*file, unit.phys, unit.bytes);
  const auto m = sound_record({file->at(unit.phys), unit.bytes}, unit.phys, false);
  if (!m || std::cmp_not_equal(m.value().total_bytes, unit.bytes) ||
      !store_format::names_place(m.value(), queue.topic(), queue.id(), offset)) {
    return false;
  }
  if (store_ms != nullptr) {
    *store_ms = m.value().store_ms;
  }
  return true;
}

bool is_damaged(CommitLog& log, Integrity& integrity, const Unit& unit, std::uint64_t durable) {
  const MappedFile* file = log.files().find(unit.phys);
  const std::uint64_t end = unit.phys + unit.bytes;
  if (unit.is_filler() || unit.is_end() || unit.bytes < store::kRecordMinBytes - 1 ||
      file == nullptr || end > file->end()) {
    return false;
  }
  const std::uint8_t* at = file->at(unit.phys);
  if (Verifier(integrity, true).sound_until(at, unit.phys, end) != end) {
    return true;
  }
  return end <= durable && store_format::is_broken_record({at, file->end() - unit.phys}, unit.phys);
}

Result<> put_inner(ConsumeQueue& queue, const PlacedUnit& placed, std::span<const std::byte> body) {
  if (queue.type() == QueueType::kBatch) {
    return queue.put(placed);
  }
  Result<> done = ok();
  for_each_part(placed, body, [&](const PlacedUnit& part) {
    if (done) {
      done = part.offset == placed.offset ? queue.put(part) : queue.put_further(part);
    }
  });
  return done;
}

Result<> put_inner(ConsumeQueue& queue, const PlacedUnit& placed, const proto::MessageView& m) {
  return queue.type() == QueueType::kBatch
             ? queue.put(placed)
             : put_inner(queue, placed, proto::PlainEntries(m).bytes());
}

}  // namespace tenon::store_file

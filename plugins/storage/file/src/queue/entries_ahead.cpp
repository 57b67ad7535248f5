#include "queue/entries_ahead.h"

#include "queue/queue_table.h"

namespace tenon::store_file {

namespace {
std::uint32_t hash_of_entry(const ConsumeQueue& queue, const PlacedUnit& entry) noexcept {
  std::uint64_t hash = queue.handle();
  const auto mix = [&hash](auto value) {
    hash = (hash ^ (hash >> 32) ^ static_cast<std::uint64_t>(value)) * 0x9e37'79b9'7f4a'7c15u;
  };
  mix(entry.unit.phys);
  mix(entry.unit.bytes);
  mix(entry.unit.tags_code);
  if (queue.type() == QueueType::kBatch) {
    mix(entry.count);
    mix(entry.store_ms);
  }
  mix(entry.offset);
  return static_cast<std::uint32_t>(hash >> 32);
}
}  // namespace

void EntriesAhead::read(ConsumeQueue& queue, std::int64_t number, Hashes& hashes) {
  std::array<PlacedUnit, kEntries> entries;
  const auto got = queue.units_from(number, entries);
  hashes.used = 0;
  hashes.count = static_cast<std::uint16_t>(got ? got.value() : 0);
  hashes.next_number = number + hashes.count;
  ExtCopies copies;
  for (std::size_t i = 0; i < hashes.count; ++i) {
    std::int64_t& tags_code = entries[i].unit.tags_code;
    if (queue.ext() != nullptr && is_ext_address(tags_code)) {
      tags_code = queue.ext()->read(tags_code, copies).value_or(ExtUnit{tags_code}).tags_code;
    }
    hashes.of[i] = hash_of_entry(queue, entries[i]);
  }
}

bool EntriesAhead::confirms(ConsumeQueue& queue, const PlacedUnit& wanted) {
  const std::size_t slot = QueueTable::slot_of(queue);
  if (slot >= by_slot_.size()) {
    by_slot_.resize(slot + 1);
  }
  Hashes& hashes = by_slot_[slot];
  const auto is_next = [&hashes, hash = hash_of_entry(queue, wanted)] {
    return hashes.used < hashes.count && hashes.of[hashes.used++] == hash;
  };
  if (hashes.used == hashes.count) {
    read(queue, std::max(hashes.next_number, queue.first_unit()), hashes);
  }
  const std::int64_t expected = hashes.next_number - (hashes.count - hashes.used);
  if (is_next()) {
    return true;
  }
  const auto number = queue.number_of(wanted.offset);
  if (number) {
    read(queue, number.value(), hashes);
  }
  queue.look_first_at(expected -
                      1);  // a damaged offset would mislead the search for its predecessor
  return number && is_next();
}

}  // namespace tenon::store_file

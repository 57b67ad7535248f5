// Inner batches: one record with a queue offset, an arrival and a position for each of its messages.
#include "arrival.h"
#include "store.h"

#include "tenon/base/endian.h"
#include "tenon/proto/inner_batch.h"
#include "tenon/proto/properties.h"

#include <algorithm>

namespace tenon::store_file {

/// Makes `r` the record that is stored.
tenon_status Store::with_inner_offsets(tenon_record& r, std::int64_t first, tenon_error* err) {
  const auto count = static_cast<std::int32_t>(r.count);
  constexpr std::int32_t kExcluded =
      proto::sys_flag::kCompressed | proto::sys_flag::kTransactionMask;
  if (!proto::is_inner_batch_range(first, count) || (r.sys_flag & kExcluded) != 0) {
    return plugin::fail(err, TENON_INVALID, "the body is no plain batch of `count` messages");
  }
  inner_text_ = as_text(std::as_bytes(plugin::bytes(r.properties)));
  proto::append_property(inner_text_, proto::prop::kInnerNum, std::to_string(count));
  proto::append_property(inner_text_, proto::prop::kInnerBase, std::to_string(first));
  if (inner_text_.size() > proto::kPropertiesMaxBytes) {
    return plugin::fail(err, TENON_LIMIT, "the properties are longer than 32767 bytes");
  }
  r.properties = {reinterpret_cast<const std::uint8_t*>(inner_text_.data()), inner_text_.size()};
  r.sys_flag |= proto::kInnerBatchFlags;
  return TENON_OK;
}

Result<> Store::put_inner(ConsumeQueue& queue,
                          const PlacedUnit& placed,
                          std::span<const std::byte> body) {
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

/// After a crash an ordinary queue may have any of the units of an inner batch.
Result<> Store::recover_parts(ConsumeQueue& queue,
                              const PlacedUnit& placed,
                              std::span<const std::byte> body) {
  const auto recover = [&](const PlacedUnit& part) -> Result<> {
    TENON_TRY(const auto there, queue.unit_at(part.offset));
    if (there) {
      return queue.repair(*there, part.unit);
    }
    return part.offset == queue.max_offset() ? queue.put_slow(part) : ok();
  };
  Result<> done = ok();
  for_each_part(placed, body, [&](const PlacedUnit& part) {
    if (done) {
      done = recover(part);
    }
  });
  return done;
}

bool Store::dispatch_inner(ConsumeQueue& queue,
                           tenon_queue handle,
                           const PlacedUnit& placed,
                           std::span<const std::byte> body,
                           const BatchNotes* notes) {
  if (const auto put = put_inner(queue, placed, body); !put) [[unlikely]] {
    index_failed(put.error());
    return false;
  }
  last_dispatch_ms_.store(placed.store_ms, std::memory_order_release);
  if (!host_.wants_arrivals()) {
    return true;
  }
  std::uint32_t index = 0;
  const auto first_phys = static_cast<std::uint64_t>(
      proto::inner_position(static_cast<std::int64_t>(placed.unit.phys), 0));
  const auto announce = [&](std::int64_t tags_code, std::span<const std::byte> properties) {
    tenon_arrival& next = arrivals_[arrival_count_];
    describe_arrival(queue,
                     handle,
                     placed,
                     {reinterpret_cast<const std::uint8_t*>(properties.data()), properties.size()},
                     next);
    next.flags = TENON_INNER;
    next.queue_offset = placed.offset + index;
    next.phys = first_phys + index++;
    next.tags_code = tags_code;
    if (++arrival_count_ == arrivals_.size()) {
      flush_arrivals(placed.unit.phys + placed.unit.bytes);
    }
  };
  if (notes != nullptr) {
    for (const BatchNotes::Message& m : notes->messages) {
      announce(m.tags_code, body.first(m.bytes).last(m.properties_bytes));
      body = body.subspan(m.bytes);
    }
    return true;
  }
  proto::BatchReader reader(body);
  for (proto::BatchEntry entry; reader.next(entry);) {
    announce(proto::tags_code_of(entry.properties), as_bytes(entry.properties));
  }
  return true;
}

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
    proto::InnerBatch batch(record.value());
    if (verify(verifier, file.at(at), {at, bytes, 0}) != 0 ||
        !batch.seek(record.value().queue_offset + static_cast<std::int64_t>(phys - at - 1))) {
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
  if (std::uint64_t at = dispatched_.load(std::memory_order_acquire); phys >= at) {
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

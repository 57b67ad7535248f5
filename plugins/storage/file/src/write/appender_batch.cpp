// The append of a producer's batch, as a record for each message or as one inner batch.
#include "write/appender.h"

#include "tenon/proto/inner_batch.h"
#include "tenon/proto/properties.h"
#include "tenon/store/light_queues.h"

#include <cstring>
#include <numeric>

namespace tenon::store_file {

void Appender::survey_batch(tenon_record* batch, void* notes, std::size_t notes_bytes) {
  if (BatchNotes::take(*batch, {static_cast<std::byte*>(notes), notes_bytes}) != nullptr) {
    batch->flags |= TENON_RECORD_SURVEYED;
    batch->keys = {static_cast<const char*>(notes), 0};
  }
}

/// Null if the body cannot have as many messages as the record says.
const BatchNotes* Appender::notes_of(const tenon_record& r) {
  if ((r.flags & TENON_RECORD_SURVEYED) != 0) {
    return reinterpret_cast<const BatchNotes*>(r.keys.ptr);
  }
  const std::size_t count =
      std::min<std::size_t>(r.count, r.body.len / proto::kBatchEntryFixedBytes);
  notes_room_.resize(std::max(notes_room_.size(), BatchNotes::bytes_for(count)));
  return BatchNotes::take(r, notes_room_);
}

/// Of either kind. @param queue  null: its transaction type has no entries
tenon_status Appender::append_batch(const tenon_record& r,
                                    ConsumeQueue* queue,
                                    tenon_queue handle,
                                    Batch& batch,
                                    tenon_append_result& out) {
  const BatchNotes* const notes = queue == nullptr ? nullptr : notes_of(r);
  if (notes == nullptr || notes->objection != nullptr) {
    return plugin::fail(
        batch.err,
        TENON_INVALID,
        notes != nullptr ? notes->objection : "the body is no plain batch of `count` messages");
  }
  const bool inner = (r.flags & TENON_RECORD_INNER_BATCH) != 0;
  const auto write = [&] {
    if (!notes->names_lmqs || !store::claims_light_offsets(r)) [[likely]] {
      return write_records(r, *notes, *queue, batch, out);
    }
    inner_text_ = store::with_claims_renamed(r);
    tenon_record renamed = r;
    renamed.body.ptr = reinterpret_cast<const std::uint8_t*>(inner_text_.data());
    return write_records(renamed, *notes, *queue, batch, out);
  };
  const tenon_status status = inner ? write_inner_batch(r, *notes, *queue, batch, out) : write();
  if (status < 0) {
    return status;
  }
  queue->advance(r.count);
  hand_over_keys(*notes, inner, out);
  if (batch.in_line && inner) {
    const PlacedUnit placed{{out.phys, out.bytes, r.tags_code},
                            out.queue_offset,
                            static_cast<std::int32_t>(r.count),
                            out.store_ms};
    const bool whole =
        (r.flags & TENON_RECORD_PACKED) != 0 && host_.takes_whole_batches(plugin::text(r.topic));
    assume_dispatch_role();
    // Trap: not the body in the log, whose pages may not be mapped.
    batch.in_line = dispatcher_.dispatch_inner(
        *queue, handle, placed, std::as_bytes(plugin::bytes(r.body)), whole, notes);
    batch.dispatched = batch.in_line ? out.phys + out.bytes : batch.dispatched;
  }
  for (std::uint32_t i = 0, at = 0; batch.in_line && !inner && i < r.count; ++i) {
    const BatchNotes::Message& m = notes->messages[i];
    dispatch_in_line(batch,
                     *queue,
                     handle,
                     {{out.phys + at, m.bytes, m.tags_code}, out.queue_offset + i, 1, out.store_ms},
                     {r.body.ptr + at + m.bytes - m.properties_bytes, m.properties_bytes});
    at += m.bytes;
  }
  return TENON_OK;
}

/// Makes `r` the record that is stored.
tenon_status Appender::with_inner_offsets(tenon_record& r, std::int64_t first, tenon_error* err) {
  const auto count = static_cast<std::int32_t>(r.count);
  constexpr std::int32_t kExcluded =
      proto::sys_flag::kCompressed | proto::sys_flag::kTransactionMask;
  if (!proto::is_inner_batch_range(first, count) || (r.sys_flag & kExcluded) != 0) {
    return plugin::fail(err, TENON_INVALID, "the body is no plain batch of `count` messages");
  }
  inner_text_ = as_text(std::as_bytes(plugin::bytes(r.properties)));
  proto::append_property(inner_text_, proto::prop::kInnerNum, std::to_string(count));
  proto::append_property(inner_text_, proto::prop::kInnerBase, std::to_string(first));
  if ((r.flags & TENON_RECORD_PACKED) != 0) {
    proto::append_property(inner_text_, proto::kInnerFormatProperty, proto::kPackedFormat);
  }
  if (inner_text_.size() > proto::kPropertiesMaxBytes) {
    return plugin::fail(err, TENON_LIMIT, "the properties are longer than 32767 bytes");
  }
  r.properties = {reinterpret_cast<const std::uint8_t*>(inner_text_.data()), inner_text_.size()};
  r.sys_flag |= proto::kInnerBatchFlags;
  return TENON_OK;
}

/// After with_inner_offsets().
void Appender::pack(tenon_record& r, const BatchNotes& notes) {
  constexpr std::size_t kNameBytes = proto::prop::kKeys.size() + 3;  // with the separators
  if (!notes.stems.empty() &&
      inner_text_.size() + kNameBytes + notes.stems.size() <= proto::kPropertiesMaxBytes) {
    proto::append_property(inner_text_, proto::prop::kKeys, notes.stems);
    r.properties = {reinterpret_cast<const std::uint8_t*>(inner_text_.data()), inner_text_.size()};
  }
  // The record needs a byte for the position of each message, whoever has made the frame.
  if ((r.flags & (TENON_RECORD_LZ4 | TENON_RECORD_ZSTD)) != 0 && r.uniq_key.len >= r.count) {
    namespace flag = proto::sys_flag;
    r.body = {reinterpret_cast<const std::uint8_t*>(r.uniq_key.ptr), r.uniq_key.len};
    r.sys_flag =
        (r.sys_flag & ~flag::kCompressionMask) | flag::kCompressed |
        ((r.flags & TENON_RECORD_LZ4) != 0 ? flag::kCompressionLz4 : flag::kCompressionZstd);
  }
}

tenon_status Appender::write_inner_batch(tenon_record r,
                                         const BatchNotes& notes,
                                         const ConsumeQueue& queue,
                                         Batch& batch,
                                         tenon_append_result& out) {
  if (const tenon_status status = with_inner_offsets(r, queue.next(), batch.err); status < 0) {
    return status;
  }
  if ((r.flags & TENON_RECORD_PACKED) != 0) {
    pack(r, notes);
  }
  if (const auto stored = write_record(r, queue.next(), batch, out); !stored) {
    return append_failed(stored.error(), batch.err);
  }
  if (r.inner_phys != nullptr) {
    std::iota(r.inner_phys,
              r.inner_phys + r.count,
              proto::inner_position(static_cast<std::int64_t>(out.phys), 0));
  }
  return TENON_OK;
}

/// All of them go into one segment.
tenon_status Appender::write_records(const tenon_record& r,
                                     const BatchNotes& notes,
                                     const ConsumeQueue& queue,
                                     Batch& batch,
                                     tenon_append_result& out) {
  store::Stamp first{.queue_offset = queue.next(), .store_ms = batch.store_ms_of(r)};
  const auto fill = [&](std::uint8_t* to, std::uint64_t phys) {
    first.phys = phys;
    if (to != r.body.ptr) {
      std::memcpy(to + 4, r.body.ptr + 4, r.body.len - 4);
    }
    for (std::uint32_t i = 0, at = 0; i < r.count; at += notes.messages[i++].bytes) {
      store::patch(to + at,
                   notes.messages[i].store_ms_at,
                   {first.queue_offset + i, phys + at, first.store_ms});
      if (r.inner_phys != nullptr) {
        r.inner_phys[i] = phys + at;
      }
    }
    // The first length word comes last: a killed process leaves the whole batch or nothing of it.
    std::atomic_signal_fence(std::memory_order_seq_cst);
    std::memmove(to, r.body.ptr, 4);
  };
  const bool writable = (r.flags & TENON_RECORD_SURVEYED) != 0;
  const auto stored =
      log_.append(r.body.len, fill, writable ? const_cast<std::uint8_t*>(r.body.ptr) : nullptr);
  if (!stored) {
    return append_failed(stored.error(), batch.err);
  }
  out = first.result(r.body.len);
  batch.records += r.count;
  return TENON_OK;
}

void Appender::hand_over_keys(const BatchNotes& notes,
                              bool inner,
                              const tenon_append_result& stored) noexcept {
  if (!options_.key_index || !notes.has_all_keys) {
    return;
  }
  const auto collect = [&](KeyGroup& keys) {
    keys.hashes.assign(notes.key_hashes.begin(), notes.key_hashes.end());
    if (inner) {
      keys.add_record(stored.phys, stored.store_ms, keys.hashes.size());
      return;
    }
    std::uint64_t phys = stored.phys;
    for (const BatchNotes::Message& m : notes.messages) {
      keys.add_record(phys, stored.store_ms, m.key_count);
      phys += m.bytes;
    }
  };
  keys_.offer(stored.phys, stored.phys + stored.bytes, notes.messages.size(), collect);
}

}  // namespace tenon::store_file

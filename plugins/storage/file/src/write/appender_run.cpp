// Single records that come in one call share one append, as those of a batch do.
#include "write/appender.h"

#include "tenon/store_format/torn.h"

namespace tenon::store_file {

/// Fills run_ with the first records, as far as nothing is special about them and the segment has room.
/// @return their bytes
std::size_t Appender::collect_run(const tenon_record* recs, std::size_t stride, std::size_t n) {
  constexpr std::size_t kRunMaxBytes = std::size_t{512} << 10;  // it stays in the cache
  constexpr std::uint32_t kOrdinary = TENON_RECORD_WANT_DURABLE | TENON_RECORD_WANT_REPLICATED;
  const std::size_t room = std::min<std::uint64_t>(log_.room_in_segment(), kRunMaxBytes);
  std::size_t total = 0;
  run_.clear();
  run_.reserve(KeyHandover::kMessagesMax);
  for (std::size_t i = 0; i < std::min(n, KeyHandover::kMessagesMax); ++i) {
    const tenon_record& r = *TENON_AT(tenon_record, recs, stride, i);
    const std::string_view properties = as_text(std::as_bytes(plugin::bytes(r.properties)));
    const std::size_t bytes = store::encoded_bytes(r);
    const char* why = nullptr;
    if ((r.flags & ~kOrdinary) != 0 || !store::has_one_queue_entry(r.sys_flag) ||
        store::check_limits(r, &why, r.queue != 0) < 0 || total + bytes > room ||
        store_format::looks_torn(properties)) {
      break;
    }
    RunRecord one{.record = &r, .bytes = bytes, .indexed = store::IndexedProperties(properties)};
    tenon_status status = TENON_OK;
    one.queue = one.indexed.names_lmqs ? nullptr : queue_of(r, one.handle, status);
    if (one.queue == nullptr) {
      break;
    }
    run_.push_back(one);
    total += bytes;
  }
  return total;
}

/// Appends all of run_, or nothing.
Result<> Appender::append_run(std::size_t bytes, Batch& batch) {
  const auto fill = [&](std::uint8_t* to, std::uint64_t phys) {
    for (RunRecord& one : run_) {
      one.stamp = {one.queue->next(), phys, batch.store_ms_of(*one.record)};
      one.queue->advance(1);
      store::encode(*one.record, one.bytes, one.stamp, to);
      to += one.bytes;
      phys += one.bytes;
    }
    for (const RunRecord& one : run_) {
      one.queue->advance(-1);  // the write may fail
    }
  };
  TENON_TRY(log_.append(bytes, fill, nullptr, run_.size()));
  for (const RunRecord& one : run_) {
    one.queue->advance(1);
  }
  batch.records += run_.size();
  if (const std::uint64_t begin = run_.front().stamp.phys; options_.key_index) {
    keys_.offer(begin, begin + bytes, run_.size(), [this](KeyGroup& keys) {
      for (const RunRecord& one : run_) {
        keys.add(
            one.indexed, store::KeyHasher(one.queue->topic()), one.stamp.phys, one.stamp.store_ms);
      }
    });
  }
  for (const RunRecord& one : run_) {
    const Unit unit{one.stamp.phys, static_cast<std::uint32_t>(one.bytes), one.record->tags_code};
    dispatch_in_line(batch,
                     *one.queue,
                     one.handle,
                     {unit, one.stamp.queue_offset, 1, one.stamp.store_ms},
                     one.record->properties);
  }
  return ok();
}

}  // namespace tenon::store_file

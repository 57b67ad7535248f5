#include "pull/unwrap.h"

#include "tenon/base/endian.h"
#include "tenon/proto/inner_batch.h"

#include <algorithm>
#include <memory>
#include <string>

namespace tenon::broker {
namespace {

std::span<const std::byte> record_bytes(const tenon_view& view) noexcept {
  return std::as_bytes(std::span(view.ptr, view.len));
}

/// Empty if it cannot be decoded.
proto::MessageView decoded_record(const tenon_view& view) {
  const auto record = proto::decode_message(record_bytes(view));
  return record.has_value() ? record.value() : proto::MessageView{};
}

/// Trap: a reader that went on within the record would get it again.
void pass_whole(const proto::MessageView& record, PullResult& result) noexcept {
  if (const std::int32_t count = proto::inner_batch_count(record); count > 0) {
    result.next_offset = std::max(result.next_offset, record.queue_offset + count);
    result.max_offset = std::max(result.max_offset, result.next_offset);
  }
}

/// Makes the records, which lie back to back, the result's.
void adopt_records(std::unique_ptr<std::string> records, PullResult& result) {
  result.release();
  result.views.clear();
  const auto* const begin = reinterpret_cast<const std::uint8_t*>(records->data());
  for (std::size_t at = 0; at < records->size(); at += result.views.back().len) {
    tenon_view& view = result.views.emplace_back();
    view.ptr = begin + at;
    view.len = load_be<std::uint32_t>(view.ptr);
    view.phys = load_be<std::uint64_t>(view.ptr + proto::kRecordPhysOffsetAt);
    view.fd = -1;
  }
  result.count = static_cast<std::uint32_t>(result.views.size());
  result.bytes = records->size();
  result.hold.release = [](void* owner, std::uint64_t /*id*/) noexcept {
    const std::unique_ptr<std::string> gone(static_cast<std::string*>(owner));
  };
  result.hold.owner = records.release();
}

}  // namespace

bool has_offset(const tenon_view& view, std::int64_t offset) {
  const proto::MessageView record = decoded_record(view);
  const std::int32_t count = proto::inner_batch_count(record);
  return count > 0 && offset >= record.queue_offset && offset < record.queue_offset + count;
}

void count_whole_batches(PullResult& result) {
  result.has_whole_batches = true;
  result.bytes = result.count = 0;
  for (std::size_t i = 0, inflated = 0; i < result.views.size(); ++i) {
    const proto::MessageView record = decoded_record(result.views[i]);
    if (i > 0 && record.total_bytes > 0 && inflated >= kPullInflatedBytes) {
      result.next_offset = record.queue_offset;
      return result.views.resize(i);
    }
    inflated += proto::inflated_batch_bytes(record);
    result.bytes += result.views[i].len;
    result.count += static_cast<std::uint32_t>(std::max(proto::inner_batch_count(record), 1));
    pass_whole(record, result);
  }
}

bool unwrap_batches(const WantedMessages& wanted, proto::BatchReads& batch, PullResult& result) {
  constexpr std::size_t kHeadBytes = 160;  // of a record, with the properties that a batch shares
  auto records = std::make_unique<std::string>();
  records->reserve(std::min(result.bytes, wanted.bytes_max) +
                   (wanted.first.size() + wanted.further.size()) * kHeadBytes);
  auto further = wanted.further.begin();
  bool full = false;
  for (std::size_t i = 0; i < result.views.size() && !full; ++i) {
    const proto::MessageView record = decoded_record(result.views[i]);
    const std::int32_t count = proto::inner_batch_count(record);
    std::int64_t offset = wanted.first[i];
    if (i > 0 && count > 0 && !batch.affords(record, wanted.budget_bytes)) {
      result.next_offset = offset;
      adopt_records(std::move(records), result);
      return false;
    }
    batch.open(record);
    further = std::upper_bound(further, wanted.further.end(), offset);
    for (bool more = true; more; offset = more ? *further++ : offset) {
      const std::size_t before = records->size();
      const bool is_part = batch.seek(offset);
      if (is_part) {
        batch.append_record(*records);
      } else {
        records->append(as_text(record_bytes(result.views[i])));
      }
      full = before > 0 && records->size() > wanted.bytes_max;
      if (full) {
        records->resize(before);
        result.next_offset = offset;
      } else if (!is_part) {
        pass_whole(record, result);
      }
      more = !full && is_part && further != wanted.further.end() &&
             *further < record.queue_offset + count;
    }
  }
  adopt_records(std::move(records), result);
  return true;
}

}  // namespace tenon::broker

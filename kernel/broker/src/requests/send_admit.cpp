// The features' hooks around the append of sends, and their fields in the response.
#include "log/split_batch.h"
#include "requests/send.h"

#include "tenon/base/endian.h"
#include "tenon/record/convert.h"

#include <algorithm>
#include <cstring>
#include <span>
#include <utility>

namespace tenon::broker {
namespace {

constexpr std::uint32_t kCodecFlags = TENON_RECORD_LZ4 | TENON_RECORD_ZSTD;

/// Takes the messages that have a position in `named` out of the records or entries of a batch, which
/// lie in the arena and begin with their length.
void drop_stored_messages(tenon_bytes& batch, std::span<const std::uint64_t> named) noexcept {
  auto* const begin = const_cast<std::uint8_t*>(batch.ptr);
  const std::uint8_t* from = begin;
  batch.len = 0;
  for (const std::uint64_t phys : named) {
    const auto bytes = load_be<std::uint32_t>(reinterpret_cast<const std::byte*>(from));
    if (phys == TENON_NO_LIMIT) {
      std::memmove(begin + batch.len, from, bytes);
      batch.len += bytes;
    }
    from += bytes;
  }
}

/// The sends of a batch from `first` on.
class BatchAdmission final : public Admission {
 public:
  BatchAdmission(const SendDeps& deps, SendBatch& batch, std::size_t first)
      : s_(deps),
        hooks_(deps.features.sends()),
        sends_(std::span(batch.pending).subspan(first)),
        records_(std::span(batch.records).subspan(first)) {}

  bool admit(std::size_t index, tenon_append_result& result) noexcept override {
    PendingSend& send = sends_[index];
    // The second: what is left of a batch is appended again, after its queue was replaced.
    if (send.hooked == nullptr || send.hooked->named_offset) {
      return true;
    }
    // Behind the deletion of its topic, a waiting message would count as one of the next life. A
    // split batch has no queue handles by which the storage would notice.
    if (const std::string_view topic = send.hooked->topic;
        (send.hooked->diverted_by != nullptr || (records_[index].flags & kSplitBatch) != 0) &&
        (s_.log.is_held(topic) || s_.topics.published().get()->find(topic) == nullptr)) {
      result = {};
      result.status = TENON_NOT_READY;
      return false;
    }
    const std::span<std::uint64_t> named = send.hooked->named;
    std::ranges::fill(named, TENON_NO_LIMIT);
    tenon_record record = shown(index);
    record.inner_phys = named.data();
    tenon_send_receipt receipt = receipt_of(index, {});
    if (hooks_.admit(send.hooked->features, record, receipt)) {
      return true;
    }
    send.answer_queue_id = static_cast<std::int32_t>(receipt.queue_id);
    send.hooked->named_offset = receipt.result.queue_offset;
    if (const auto left = std::ranges::count(named, TENON_NO_LIMIT); left > 0) {
      drop_stored_messages(records_[index].body, named);
      if (send.hooked->records.ptr != nullptr) {
        drop_stored_messages(send.hooked->records, named);
      }
      if (std::exchange(records_[index].count, static_cast<std::uint32_t>(left)) != left) {
        records_[index].flags &= ~kCodecFlags;
      }
      return true;
    }
    result = receipt.result;
    result.status = TENON_UNCHANGED;
    result.bytes = std::max(result.bytes, 1U);  // the wait includes the record at position 0
    return false;
  }

  void appended(std::size_t index, const tenon_append_result& result) noexcept override {
    if (const HookedSend* hooked = sends_[index].hooked; hooked != nullptr) {
      hooks_.appended(hooked->features, shown(index), receipt_of(index, result));
    }
  }

 private:
  tenon_record shown(std::size_t index) const noexcept {
    tenon_record record = records_[index];
    if ((record.flags & TENON_RECORD_PACKED) != 0) {
      record.uniq_key = {};
    }
    record.flags &= ~(kSplitBatch | kCodecFlags | TENON_RECORD_PACKED);
    const HookedSend& hooked = *sends_[index].hooked;
    record.properties = record::bytes_of(hooked.properties);
    if (hooked.records.ptr != nullptr) {
      record.flags = (record.flags & ~std::uint32_t{TENON_RECORD_INNER_BATCH}) | TENON_RECORD_BATCH;
      record.body = hooked.records;
    }
    return record;
  }
  tenon_send_receipt receipt_of(std::size_t index,
                                const tenon_append_result& result) const noexcept {
    return {sizeof(tenon_send_receipt),
            static_cast<std::uint32_t>(sends_[index].answer_queue_id),
            host::abi_str(sends_[index].hooked->topic),
            result};
  }

  const SendDeps& s_;
  const SendHooks& hooks_;
  std::span<PendingSend> sends_;
  std::span<tenon_record> records_;
};

}  // namespace

bool SendProcessor::try_append(SendBatch& batch,
                               std::size_t first,
                               std::size_t count,
                               std::chrono::microseconds patience) const {
  BatchAdmission admission(s_, batch, first);
  return s_.log.try_append(std::span(batch.records).subspan(first, count),
                           std::span(batch.results).subspan(first, count),
                           patience,
                           batch.admission ? &admission : nullptr);
}

void SendProcessor::annotate(const HookedSend& send,
                             const tenon_append_result& result,
                             ResponseFields& fields) const {
  if (send.diverted_by == nullptr || send.diverted_by->api->annotate == nullptr) {
    return;
  }
  if (result.status != TENON_UNCHANGED) {
    SendHooks::annotate(*send.diverted_by, send.properties, fields);
    return;
  }
  // The response names an earlier record, which may not be committed yet. It is recent, so in memory.
  record::Records reader(s_.log);
  const auto earlier =
      proto::decode_message(reader.fetch_raw(result.phys, s_.config.frame_max_bytes));
  if (earlier.has_value()) {
    SendHooks::annotate(*send.diverted_by, earlier.value().properties, fields);
  }
}

}  // namespace tenon::broker

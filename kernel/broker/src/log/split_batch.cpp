#include "log/split_batch.h"

#include "tenon/base/endian.h"
#include "tenon/proto/message.h"

#include <array>
#include <cstddef>

namespace tenon::broker {
namespace {

std::uint32_t field_of_record(const std::uint8_t* record, std::size_t at) noexcept {
  return load_be<std::uint32_t>(reinterpret_cast<const std::byte*>(record + at));
}

/// Takes the first messages that have one queue out of `rest`.
tenon_record take_run(tenon_record& rest) noexcept {
  tenon_record run = rest;
  run.flags &= ~kSplitBatch;
  run.queue = 0;
  run.queue_id = field_of_record(rest.body.ptr, proto::kRecordQueueIdAt);
  while (rest.count > 0 &&
         field_of_record(rest.body.ptr, proto::kRecordQueueIdAt) == run.queue_id) {
    const std::uint32_t bytes = field_of_record(rest.body.ptr, 0);
    rest.body = {rest.body.ptr + bytes, rest.body.len - bytes};
    --rest.count;
    ++rest.inner_phys;
  }
  run.count -= rest.count;
  run.body.len -= rest.body.len;
  return run;
}

}  // namespace

void split_batch(tenon_record& batch, std::span<const std::uint64_t> queues) noexcept {
  auto* at = const_cast<std::uint8_t*>(batch.body.ptr);  // the body is in the broker's own arena
  for (const std::uint64_t queue : queues) {
    store_be(reinterpret_cast<std::byte*>(at + proto::kRecordQueueIdAt),
             static_cast<std::uint32_t>(queue));
    at += field_of_record(at, 0);
  }
  batch.flags |= kSplitBatch;
}

tenon_append_result store_split_batch(const tenon_record& batch, const StoreRecords& store) {
  constexpr std::size_t kRunsAtOnce = 32;
  std::array<tenon_record, kRunsAtOnce> runs{};
  std::array<tenon_append_result, kRunsAtOnce> results{};
  tenon_append_result whole{};
  for (tenon_record rest = batch; rest.count > 0;) {
    std::size_t count = 0;
    while (count < runs.size() && rest.count > 0) {
      runs[count++] = take_run(rest);
    }
    store(std::span(runs).first(count), std::span(results).first(count));
    for (const tenon_append_result& result : std::span(results).first(count)) {
      if (result.status < 0) {
        return result;
      }
      whole = whole.bytes == 0 ? result : whole;
      whole.bytes = static_cast<std::uint32_t>(result.phys + result.bytes - whole.phys);
    }
  }
  return whole;
}

}  // namespace tenon::broker

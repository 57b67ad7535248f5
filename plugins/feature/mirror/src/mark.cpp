#include "mark.h"

#include "pulled.h"

#include "tenon/proto/mirror.h"

#include <algorithm>
#include <optional>

namespace tenon::mirror {
namespace {

std::int64_t bounded(std::int64_t ms) noexcept {
  return std::clamp<std::int64_t>(ms, 0, kOffsetMax);
}

std::optional<std::int64_t> source_ms_in(const proto::MessageView& copy) noexcept {
  if (proto::holds_source_time(copy.prepared_offset)) {
    return source_ms_of(copy);
  }
  if (copy.prepared_offset >= kProgressBit && !property_of(copy, kSourceTime).empty()) {
    return number_in(copy, kSourceTime);
  }
  return std::nullopt;
}

}  // namespace

bool Mark::describes(const proto::MessageView& original) const noexcept {
  return sum_of(original) == sum && (!has_exact_time || source_ms_of(original) == source_ms);
}

std::int64_t source_ms_of(const proto::MessageView& original) noexcept {
  return bounded(proto::holds_source_time(original.prepared_offset)
                     ? original.prepared_offset & ~proto::kSourceTimeBit
                     : original.store_ms);
}

Mark mark_of(const proto::MessageView& original) noexcept {
  return {original.queue_offset, sum_of(original), source_ms_of(original), true};
}

Mark mark_in(const proto::MessageView& copy, std::int64_t since) noexcept {
  const bool is_collected = copy.prepared_offset >= kProgressBit;
  const auto source_ms = copy.phys_offset >= since ? source_ms_in(copy) : std::nullopt;
  return {is_collected ? copy.prepared_offset & ~kProgressBit : copy.queue_offset,
          sum_of(copy),
          bounded(source_ms.value_or(std::min(copy.born_ms, copy.store_ms))),
          source_ms.has_value()};
}

}  // namespace tenon::mirror

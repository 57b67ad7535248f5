#include "tenon/feature/holds.h"

#include <algorithm>

namespace tenon::feature {

std::optional<std::uint64_t> waiting_position(const Log& log,
                                              std::string_view topic,
                                              std::uint32_t queue_id,
                                              std::int64_t from) {
  const tenon_queue queue = log.find_queue(topic, queue_id);
  const tenon_queue_bounds bounds = log.bounds(queue);
  from = std::max(from, bounds.min_offset);
  if (from >= bounds.max_offset) {
    return std::nullopt;
  }
  QueueSlice slice;
  return read_entries(log, queue, from, slice) ? slice.entries[0].phys : log.log_bounds().min_phys;
}

void hold_from(const Log& log,
               std::string_view topic,
               std::uint32_t queue_id,
               std::int64_t from,
               const tenon_queue_sink& out) {
  if (const auto phys = waiting_position(log, topic, queue_id, from)) {
    out.put(out.ctx, plugin::str(topic), queue_id, static_cast<std::int64_t>(*phys));
  }
}

std::int64_t carry_after_ms(const Broker& broker) noexcept {
  constexpr std::int64_t kMinuteMs = 60'000;
  return std::max<std::int64_t>(broker.number("retention.file_reserved_hours") * 40, 1) * kMinuteMs;
}

}  // namespace tenon::feature

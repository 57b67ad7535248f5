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

void hold_state(Broker& broker,
                std::string_view topic,
                std::int64_t from,
                const tenon_queue_sink& out) {
  constexpr std::int64_t kHourMs = 3'600'000;
  const Log& log = broker.log();
  const tenon_queue queue = log.find_queue(topic, 0);
  const std::int64_t keep_ms = broker.number("retention.file_reserved_hours") * kHourMs;
  std::int64_t stored_ms = 0;
  if (log.time_of(queue, std::max(from, log.bounds(queue).min_offset), &stored_ms) >= 0 &&
      stored_ms > broker.wall_ms() - keep_ms) {
    hold_from(log, topic, 0, from, out);
  }
}

std::int64_t carry_after_ms(const Broker& broker) noexcept {
  constexpr std::int64_t kMinuteMs = 60'000;
  return std::max<std::int64_t>(broker.number("retention.file_reserved_hours") * 40, 1) * kMinuteMs;
}

}  // namespace tenon::feature

// Light queues: the offsets and entries of a message that is appended.
#include "write/appender.h"

#include "tenon/store/light_queues.h"

namespace tenon::store_file {

/// Names the light queues of a record in `light_targets_`. Append sequence.
std::optional<tenon_record> Appender::with_light_offsets(const tenon_record& r) {
  light_targets_.clear();
  const auto changed = store::with_light_offsets(
      r, light_text_, [this](std::string_view name) -> std::optional<std::int64_t> {
        if (!options_.multi_dispatch) {
          return std::nullopt;
        }
        tenon_queue handle = 0;
        ConsumeQueue* queue = light_queue(name, handle);
        if (queue == nullptr) {
          return std::nullopt;
        }
        light_targets_.push_back({queue, handle, queue->next()});
        return queue->next();
      });
  if (!changed.entered) {
    light_targets_.clear();
  }
  // Without the option the names mean nothing, unless the broker has set that of a lite topic.
  const bool refused = changed.refused && (options_.multi_dispatch ||
                                           store::is_lite(store::light_texts(light_text_).queues));
  return refused ? std::nullopt : std::optional(changed.record);
}

/// Trap: each queue has a mapped file; without a bound producers could use up all mappings. It binds
/// appends alone: a record that is in the log gets its queues.
ConsumeQueue* Appender::light_queue(std::string_view name, tenon_queue& handle) {
  if (ConsumeQueue* known = queues_.find(name, store::kLightQueueId, handle)) {
    return known;
  }
  if (queues_.light_count() >= store::light_limit(options_.light_queues_max)) {
    return nullptr;
  }
  return queues_.find_or_create(name, store::kLightQueueId, handle);
}

/// Moves the counters; a name that is there twice counts once. Append sequence.
void Appender::advance_light_targets() noexcept {
  for (const LightTarget& target : light_targets_) {
    if (target.queue->next() == target.offset) {
      target.queue->advance(1);
    }
  }
}

/// The units of what was just appended. Append sequence with the dispatch role.
bool Appender::dispatch_light_targets(const Unit& unit,
                                      std::int64_t store_ms,
                                      tenon_bytes properties) {
  assume_dispatch_role();
  for (const LightTarget& target : light_targets_) {
    if (!dispatcher_.dispatch_one(
            *target.queue, target.handle, {unit, target.offset, 1, store_ms}, properties)) {
      return false;
    }
  }
  return true;
}

}  // namespace tenon::store_file

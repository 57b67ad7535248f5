// Light queues: offsets for a message that is appended, units for one that is dispatched (spec: store
// §21, broker §19.10).
#include "store.h"

#include "tenon/store/light_queues.h"

namespace tenon::store_file {

/// Names the light queues of a record in `light_targets_`. Append sequence.
std::optional<tenon_record> Store::with_light_offsets(const tenon_record& r) {
  light_targets_.clear();
  const auto changed = store::with_light_offsets(
      r, light_text_, [this](std::string_view name) -> std::optional<std::int64_t> {
        if (!options_.multi_dispatch) {
          return std::nullopt;
        }
        tenon_queue handle = 0;
        const bool full =
            store::is_lite(name) &&
            queues_.light_count() >= store::light_limit(name, options_.light_queues_max);
        ConsumeQueue* queue =
            full ? queues_.find(name, store::kLightQueueId, handle) : light_queue(name, handle);
        if (queue == nullptr) {
          return std::nullopt;
        }
        light_targets_.push_back({queue, handle, queue->next()});
        return queue->next();
      });
  if (!changed.entered) {
    light_targets_.clear();
  }
  return changed.refused ? std::nullopt : std::optional(changed.record);
}

/// Trap: each queue has a mapped file; without a bound producers could use up all mappings. It binds
/// appends alone: a record that is in the log gets its queues.
ConsumeQueue* Store::light_queue(std::string_view name, tenon_queue& handle) {
  if (ConsumeQueue* known = queues_.find(name, store::kLightQueueId, handle)) {
    return known;
  }
  if (!store::is_lite(name) && queues_.light_count() >= options_.light_queues_max) {
    if (!light_full_.exchange(true)) {
      host_.log(LogLevel::kWarn,
                "too many light queues, messages for new ones are stored without them; raise "
                "light_queues_max or delete some first_refused={} max={}",
                name,
                options_.light_queues_max);
    }
    return nullptr;
  }
  return queues_.find_or_create(name, store::kLightQueueId, handle);
}

/// Moves the counters; a name that is there twice counts once. Append sequence.
void Store::advance_light_targets() noexcept {
  for (const LightTarget& target : light_targets_) {
    if (target.queue->next() == target.offset) {
      target.queue->advance(1);
    }
  }
}

/// The units of what was just appended. Append sequence with the dispatch role.
bool Store::dispatch_light_targets(const Unit& unit,
                                   std::int64_t store_ms,
                                   tenon_bytes properties) {
  for (const LightTarget& target : light_targets_) {
    if (!dispatch_one(
            *target.queue, target.handle, {unit, target.offset, 1, store_ms}, properties)) {
      return false;
    }
  }
  return true;
}

/// A slave that catches up does not make all the lite topics that its master has deleted since.
bool Store::awaits_deletions(std::string_view name, std::uint64_t phys) {
  if (!store::is_lite(name) || !is_active() ||
      queues_.light_count() <= store::light_limit(name, options_.light_queues_max)) {
    return false;
  }
  const std::scoped_lock lock(told_mutex_);
  if (phys >= deletions_told_to_) {
    waits_at_ = phys;
  }
  return phys >= deletions_told_to_;
}

/// The units of a record in the log, by the offsets it carries. Dispatch role.
Result<> Store::dispatch_light_record(const proto::MessageView& m, const Unit& unit) {
  const store::LightTexts texts = store::light_texts(m.properties);
  if (texts.offsets.empty() || !store::are_light_names(texts.queues)) {
    return ok();
  }
  Result<> done = ok();
  const bool whole = store::for_each_light(texts, [&](std::string_view name, std::int64_t offset) {
    tenon_queue handle = 0;
    const bool wanted = done && offset <= store_format::kQueueOffsetMax &&
                        is_wanted(name, store::kLightQueueId, unit);
    if (wanted && awaits_deletions(name, unit.phys)) {
      done = Error{Errc::kNotReady, "the master's deletions are not known"};
      return;
    }
    ConsumeQueue* queue =
        wanted ? queues_.find_or_create(name, store::kLightQueueId, handle) : nullptr;
    if (queue != nullptr && (offset >= queue->max_offset() ||
                             ((unit.phys >= queue->max_phys() || phase_.load() == Phase::kIdle) &&
                              store::enters_light_queues(m.topic)))) {
      done = dispatch_entry(*queue, handle, offset, unit, m);
    }
  });
  if (!whole && !light_misfit_.exchange(true)) {
    host_.log(
        LogLevel::kWarn,
        "INNER_MULTI_QUEUE_OFFSET of a record does not fit its INNER_MULTI_DISPATCH: it is in "
        "its own queue, perhaps in no light one (said once) phys={}",
        unit.phys);
  }
  return done;
}

}  // namespace tenon::store_file

// Damage: what readers check, what the scrubber rebuilds from the log, and repairs from outside.
#include "integrity/queue_entries.h"
#include "store.h"

#include "tenon/base/endian.h"
#include "tenon/store/light_queues.h"

#include <algorithm>

namespace tenon::store_file {

void Store::start_scrubber() {
  scrubber_.start({.dispatched = [this] { return dispatcher_.dispatched(); },
                   .before_first_seal = [this] { checkpoint_.save(); },
                   .check_record = [this](const proto::MessageView& m) { return check_derived(m); },
                   .forget_queues = [this] { entries_ahead_.forget(); },
                   .check_index =
                       [this] {
                         const KeyIndex::LinksChecked checked = index_.check_links();
                         rebuild_index(checked.damaged);
                         return checked.bytes;
                       }});
}

/// Of an extent that a queue or the key index names. @return flags of its view: 0 if it is sound
std::uint32_t Store::verify(Verifier& verifier, const std::uint8_t* at, const tenon_extent& e) {
  const std::uint64_t end = e.phys + e.bytes;
  const bool fresh = integrity_.is_fresh(e.phys) || (e.bytes >= CheckedBatches::kMinBytes &&
                                                     checked_batches_.has(e.phys, host_.mono_ns()));
  const std::uint64_t sealed = integrity_.sealed();
  const auto sound_until =
      fresh ? integrity_.first_damaged(e.phys, end) : verifier.sound_until(at, e.phys, end);
  if (sound_until != end) {
    return sound_until ? std::uint32_t{TENON_DAMAGED} : std::uint32_t{TENON_COLD};
  }
  const store::FrameHead head = store::peek_frame({at, e.bytes});
  if (head.kind != store::FrameKind::kRecord || head.bytes != e.bytes ||
      load_be<std::uint64_t>(at + proto::kRecordPhysOffsetAt) != e.phys) [[unlikely]] {
    scrubber_.suspect(e.phys);
    return TENON_DAMAGED;
  }
  // Checksums of the bytes as they were encoded here prove all. Others may be those of a damaged copy.
  const bool proven =
      fresh || (end <= sealed && !verifier.has_checksum_gap() &&
                e.phys >= std::max(log_.pending_sums().complete_from(), log_.raw_end()));
  if (!proven && !sound_record({at, e.bytes}, e.phys, options_.check_crc)) [[unlikely]] {
    integrity_.note({.from = e.phys, .to = end, .proof = Damage::Proof::kRecords});
    return TENON_DAMAGED;
  }
  if (!fresh && e.bytes >= CheckedBatches::kMinBytes &&
      (load_be<std::int32_t>(at + proto::kRecordSysFlagAt) & proto::sys_flag::kInnerBatch) != 0) {
    checked_batches_.add(e.phys, host_.mono_ns());
  }
  return 0;
}

/// The record of a damaged entry lies between those of its neighbours.
void Store::suspect_entry(ConsumeQueue& queue, std::int64_t offset) {
  bool any = false;
  for (std::int64_t near = std::max(offset - 2, queue.min_offset()); near <= offset + 1; ++near) {
    Unit unit;
    if (queue.read(near, &unit, 1) && !unit.is_end() && !unit.is_filler() &&
        unit.phys >= log_.min() && unit.phys < log_.end()) {
      scrubber_.suspect(unit.phys);
      any = true;
    }
  }
  if (!any) {
    scrubber_.suspect(log_.min());
  }
}

/// From that file on; the dispatcher indexes the log again.
void Store::rebuild_index(const std::optional<std::string>& path) {
  if (path && indexer_.rebuild_from(*path, dispatcher_.dispatched())) {
    dispatcher_.wake();
  }
}

bool Store::check_derived(const proto::MessageView& m) {
  const auto phys = static_cast<std::uint64_t>(m.phys_offset);
  if (options_.key_index && phys < indexer_.indexed()) {
    rebuild_index(index_.file_that_lacks(m));
  }
  if (!store::has_queue_entry(m.sys_flag)) {
    return false;
  }
  if ((m.sys_flag & proto::sys_flag::kInnerBatch) != 0) [[unlikely]] {
    return check_parts(m);
  }
  bool rebuilt = check_entry(m, m.topic, m.queue_offset);
  if (const store::LightTexts texts = store::light_texts(m.properties);
      !texts.offsets.empty() && store::enters_light_queues(m.topic)) {
    store::for_each_light(texts, [&](std::string_view name, std::int64_t offset) {
      rebuilt = check_entry(m, name, offset) || rebuilt;
    });
  }
  return rebuilt;
}

/// check_entry() for each unit that an inner batch has in an ordinary queue.
bool Store::check_parts(const proto::MessageView& m) {
  {
    const QueueTable::Visit visit(queues_);
    tenon_queue handle = 0;
    const ConsumeQueue* queue =
        queues_.find(m.topic, static_cast<std::uint32_t>(m.queue_id), handle);
    if (queue == nullptr || queue->type() != QueueType::kSimple ||
        m.queue_offset >= queue->max_offset()) {
      return check_entry(m, m.topic, m.queue_offset);
    }
  }
  bool rebuilt = false;
  proto::MessageView whole = m;
  proto::for_each_message(m, [&](const proto::MessageView& part) {
    whole.properties = part.properties;  // for its tag
    rebuilt = check_entry(whole, m.topic, part.queue_offset) || rebuilt;
  });
  return rebuilt;
}

/// @return whether the entry was rebuilt
bool Store::check_entry(const proto::MessageView& m, std::string_view topic, std::int64_t offset) {
  const auto queue_id =
      topic == m.topic ? static_cast<std::uint32_t>(m.queue_id) : store::kLightQueueId;
  const QueueTable::Visit visit(queues_);
  tenon_queue handle = 0;
  ConsumeQueue* queue = queues_.find(topic, queue_id, handle);
  Unit wanted{static_cast<std::uint64_t>(m.phys_offset),
              static_cast<std::uint32_t>(m.total_bytes),
              store::stored_tags_code(m, host_)};
  const auto differs = [&](Unit& found) {
    const auto read = queue->read(offset, &found, 1);
    if (!read || read.value() == 0 || offset < queue->min_offset()) {
      return false;
    }
    // A delivery time depends on the delay levels of its day.
    const bool same_tags = store::delay_level_of(m) > 0 || found.tags_code == wanted.tags_code ||
                           queue->extends(found, wanted.tags_code);
    return !same_tags || found.phys != wanted.phys || found.bytes != wanted.bytes;
  };
  if (queue == nullptr || origins_.hides(topic, queue_id, wanted.phys)) {
    return false;
  }
  if (offset >= queue->max_offset()) {
    return topic == m.topic && add_missing_entry(*queue, m);
  }
  const PlacedUnit placed{
      wanted,
      offset,
      queue->type() == QueueType::kBatch ? offsets_taken_by(m, QueueType::kBatch) : 1,
      m.store_ms};
  if (entries_ahead_.confirms(*queue, placed)) {
    return false;
  }
  if (queue->type() == QueueType::kBatch) {
    return check_batch_entry(*queue, placed);
  }
  Unit found;
  if (!differs(found)) {
    return false;
  }
  const std::scoped_lock others(retention_mutex_, origins_mutex_);
  {
    const DispatchRole::Holder role(dispatcher_.role());
    const std::scoped_lock lock(keeper_.trim_mutex());
    // The place is another record's if the topic was deleted and created again.
    if (queue->is_dropped() || origins_.hides(topic, queue_id, wanted.phys) || !differs(found) ||
        (found.phys != wanted.phys &&
         (integrity_.first_damaged(found.phys, found.phys + 1) == found.phys ||
          is_record_of(log_, *queue, offset, found))) ||
        !queue->repair({found, offset}, wanted)) {
      return false;
    }
  }
  if (const auto synced = queue->files().sync(); !synced) {
    status_.fail(synced.error());
  }
  report_rebuilt(*queue, {wanted, offset});
  return true;
}

void Store::report_rebuilt(const ConsumeQueue& queue, const PlacedUnit& entry) {
  status_.count_rebuilds(1);
  manifest_.set_due();
  host_.log(LogLevel::kWarn,
            "a damaged consume queue entry is rebuilt from the log; check the disk queue={}/{} "
            "queue_offset={} phys={}",
            queue.topic(),
            queue.id(),
            entry.offset,
            entry.unit.phys);
}

/// The entry's own offset may be what is damaged, so it is found as the one after its predecessor.
bool Store::check_batch_entry(ConsumeQueue& queue, const PlacedUnit& wanted) {
  const auto damaged_number = [&]() -> Result<std::optional<std::int64_t>> {
    std::optional<std::int64_t> damaged;
    std::int64_t number = queue.first_unit();
    if (wanted.offset != queue.min_offset()) {
      TENON_TRY(number, queue.number_of(wanted.offset - 1));
      TENON_TRY(const auto before, queue.unit_at(number++));
      if (!before || before->end() != wanted.offset || before->unit.phys >= wanted.unit.phys) {
        return damaged;
      }
    }
    TENON_TRY(const auto there, queue.unit_at(number));
    if (there && *there != wanted &&
        (there->unit.phys == wanted.unit.phys ||
         !is_record_of(log_, queue, there->offset, there->unit))) {
      damaged = number;
    }
    return damaged;
  };
  const std::scoped_lock others(retention_mutex_, origins_mutex_);
  if (const auto seen = damaged_number(); !seen || !seen.value()) {
    return false;
  }
  const DispatchRole::Holder role(dispatcher_.role());
  const std::scoped_lock lock(keeper_.trim_mutex());
  const auto number = damaged_number();
  if (!number || !number.value() || !queue.repair_batch(number.value().value_or(0), wanted)) {
    return false;
  }
  report_rebuilt(queue, wanted);
  return true;
}

/// For a record that would continue its queue: it was damaged when it was dispatched, or the queue was
/// short when the store got its first manifest.
bool Store::add_missing_entry(ConsumeQueue& queue, const proto::MessageView& m) {
  const auto phys = static_cast<std::uint64_t>(m.phys_offset);
  if (m.queue_offset != queue.max_offset()) {
    return false;
  }
  const DispatchRole::Holder role(dispatcher_.role());
  // A queue without any entry may be that of a topic which RocketMQ has deleted.
  if (m.queue_offset != queue.max_offset() || queue.max_phys() == 0 || phys < queue.max_phys()) {
    return false;
  }
  if (!status_.is_replica()) {  // an append may be giving that offset away
    if (manifest_.note_short_queues()) {
      manifest_.set_due();
      host_.log(LogLevel::kError,
                "a consume queue lacks its last entries; restart the broker, which rebuilds them "
                "queue={}/{} queue_offset={} phys={}",
                queue.topic(),
                queue.id(),
                m.queue_offset,
                phys);
    }
    return false;
  }
  const bool added = dispatcher_.dispatch_record(m, phys).has_value();
  dispatcher_.flush_arrivals(dispatcher_.dispatched());
  queue.set_next(std::max(queue.next(), queue.max_offset()));
  if (added) {
    static_cast<void>(
        queue.write_before(TENON_NO_LIMIT).has_value());  // no recovery reads this far back
    report_rebuilt(queue, {{.phys = phys}, m.queue_offset});
  }
  return added;
}

tenon_status Store::list_damage(tenon_extent* out, std::size_t cap, std::size_t* n) {
  *n = 0;
  for (const Damage& damage : integrity_.damage()) {
    if (*n < cap) {
      out[*n] = {damage.from, static_cast<std::uint32_t>(damage.copy_to - damage.from), 0};
    }
    ++*n;
  }
  return TENON_OK;
}

tenon_status Store::repair(std::uint64_t phys, tenon_bytes copy, tenon_error* err) {
  if (!is_active()) {
    return plugin::fail(err, TENON_CLOSED, "the store is closed");
  }
  const auto lock = integrity_.lock();
  if (const auto repaired = integrity_.repair(phys, {copy.ptr, copy.len}); !repaired) {
    return store::report(err, repaired.error());
  }
  scrubber_.revisit(phys);
  return TENON_OK;
}

tenon_status Store::report_damage(const tenon_extent* range, const std::uint32_t* crc) {
  const std::uint8_t* at = nullptr;
  const auto pin = log_.pin_range(range->phys, range->bytes, at);
  if (!pin) {
    return TENON_BUSY;
  }
  if (!pin.value() || range->bytes == 0) {
    return TENON_NOT_FOUND;
  }
  const std::uint64_t end = range->phys + range->bytes;
  if (crc == nullptr) {
    scrubber_.suspect(range->phys);
  } else {
    integrity_.note({.from = range->phys, .to = end, .proof = Damage::Proof::kCrc, .crc = *crc});
  }
  return TENON_OK;
}

}  // namespace tenon::store_file

// Recovery holds the entries that queues have against the records that it reads.
#include "integrity/queue_entries.h"
#include "queue/arrival.h"
#include "recovery/recovery.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

namespace tenon::store_file {

/// A queue offset has no checksum: a damaged one may name the place of a record that is sound. The order
/// of the log tells whose place it is, then who was there first.
/// @param there  what the queue has at that offset
Result<bool> Recovery::is_place_of_another(ConsumeQueue& queue,
                                           const PlacedUnit& there,
                                           std::uint64_t phys) {
  const auto message_of = [](const std::optional<PlacedUnit>& placed) {
    return placed && !placed->unit.is_filler() ? std::optional(placed->unit) : std::nullopt;
  };
  const std::int64_t offset = there.offset;
  const std::optional<Unit> found = message_of(there);
  if (found && found->phys == phys) {
    return false;
  }
  if (found && found->phys > phys && is_record_of(log_, queue, offset, *found)) {
    return true;  // the topic was removed and made again since: the queue is that of the new one
  }
  TENON_TRY(const auto previous, queue.unit_at(offset - 1));
  const std::optional<Unit> before = message_of(previous);
  bool taken = before && before->phys >= phys && is_record_of(log_, queue, offset - 1, *before);
  if (!taken && found && found->phys < phys) {
    taken = (!before || before->phys < found->phys) && is_record_of(log_, queue, offset, *found);
  }
  if (taken) {
    host_.log(LogLevel::kError,
              "record names a place in its queue that another record has; it is in no queue "
              "phys={} queue={}/{} queue_offset={}",
              phys,
              queue.topic(),
              queue.id(),
              offset);
  }
  return taken;
}

/// A record lies before the first entry of its queue, or behind a gap, if files were lost.
/// @return kGap if the queue misses messages that lie before the scan
Result<> Recovery::check_ends(ConsumeQueue& queue, const PlacedUnit& placed) {
  const std::uint64_t phys = placed.unit.phys;
  if (phys >= opening_.proven && placed.offset < queue.min_offset()) {
    TENON_TRY(const auto first, queue.unit_at(queue.first_unit()));
    if (first && phys < first->unit.phys) {
      return keeper_.restart_queue(queue, placed.offset);  // the scan brings all that it had
    }
  }
  // A topic without any queue was removed: its records stay in the log, and nothing is lost.
  if (!gaps_are_real_ && phys >= queue.max_phys() && placed.offset > queue.max_offset() &&
      found_topics_.contains(queue.topic())) {
    return Error{Errc::kGap,
                 fmt::format("queue {}/{} ends at {}, the log goes on with {} at {}",
                             queue.topic(),
                             queue.id(),
                             queue.max_offset(),
                             placed.offset,
                             phys)};
  }
  return ok();
}

/// For a batch queue, whose units cannot be mended one by one: cuts it at the unit of this offset
/// if that does not say what its record says. The scan brings the units from there on again.
Result<> Recovery::cut_if_unsound(ConsumeQueue& queue, const PlacedUnit& wanted) {
  TENON_TRY(const std::int64_t number, queue.number_of(wanted.offset));
  TENON_TRY(const auto there, queue.unit_at(number));
  if (!there || *there == wanted) {
    return ok();
  }
  // A queue offset has no checksum: a damaged one may name the place of another record.
  const bool expired = there->unit.phys < log_.files().first_base();
  const bool of_another = there->unit.phys != wanted.unit.phys &&
                          (expired || is_record_of(log_, queue, there->offset, there->unit));
  return of_another ? ok() : queue.cut_units(number);
}

/// After a crash an ordinary queue may have any of the units of an inner batch.
Result<> Recovery::recover_parts(ConsumeQueue& queue,
                                 const PlacedUnit& placed,
                                 std::span<const std::byte> body) {
  const auto recover = [&](const PlacedUnit& part) -> Result<> {
    TENON_TRY(const auto there, queue.unit_at(part.offset));
    if (there) {
      return queue.repair(*there, part.unit);
    }
    return part.offset == queue.max_offset() ? queue.put_slow(part) : ok();
  };
  Result<> done = ok();
  for_each_part(placed, body, [&](const PlacedUnit& part) {
    if (done) {
      done = recover(part);
    }
  });
  return done;
}

Result<> Recovery::put_entry(ConsumeQueue& queue,
                             tenon_queue handle,
                             PlacedUnit placed,
                             const proto::MessageView& m,
                             bool inner) {
  const Unit unit = placed.unit;
  const std::int64_t offset = placed.offset;
  const bool own = m.topic == queue.topic();
  TENON_TRY(check_ends(queue, placed));
  TENON_TRY(dispatcher_.follow_offset(queue, placed, own));
  if (!own && offset < queue.max_offset() && unit.phys >= queue.max_phys()) {
    return ok();
  }
  if (queue.type() == QueueType::kBatch) {
    TENON_TRY(cut_if_unsound(queue, placed));
  } else if (unit.phys >= opening_.proven && offset < queue.max_offset()) {
    TENON_TRY(const auto there, queue.unit_at(offset));
    if (!there) {
      return ok();  // its file has expired
    }
    TENON_TRY(const bool taken, is_place_of_another(queue, *there, unit.phys));
    if (taken) {
      return ok();
    }
    return inner ? recover_parts(queue, placed, proto::PlainEntries(m).bytes())
                 : queue.repair(*there, unit);
  }
  if (options_.queue_ext && !inner) {
    tenon_arrival arrival{};
    describe_arrival(
        queue,
        handle,
        placed,
        {reinterpret_cast<const std::uint8_t*>(m.properties.data()), m.properties.size()},
        arrival);
    placed.unit.tags_code = dispatcher_.extend_unit(queue, arrival, unit.bytes);
  }
  auto put = inner ? put_inner(queue, placed, m) : queue.put(placed);
  if (!put && put.error().code == Errc::kCorrupt) {
    host_.log(LogLevel::kError, "record is not dispatched: {}", put.error().detail);
    return ok();
  }
  return put;
}

/// Passes a damaged frame, which is kept for its repair.
Result<> Recovery::keep_damaged(Verifier& verifier,
                                const std::uint8_t* at,
                                std::uint64_t pos,
                                const Verdict& verdict) {
  const std::uint64_t next = verdict.next;
  const auto& m = verdict.record;
  if (verifier.sound_until(at, pos, next) == next) {
    integrity_.note({.from = pos, .to = next, .proof = Damage::Proof::kRecords});
  }
  // Its queue and offset may be what is damaged: they are believed if they continue the queue.
  if (m && next > std::min(settled_, rescan_from_.load())) {
    tenon_queue handle = 0;
    const ConsumeQueue* queue =
        queues_.find(m.value().topic, static_cast<std::uint32_t>(m.value().queue_id), handle);
    if (m.value().queue_offset == (queue == nullptr ? 0 : queue->max_offset())) {
      TENON_TRY(dispatcher_.dispatch_record(m.value(), pos));
    }
  }
  return ok();
}

std::uint64_t Recovery::durable_limit() const {
  const std::uint64_t limit = dispatcher_.visible_limit();
  return limit == TENON_NO_LIMIT && opening_.crashed ? 0 : limit;
}

/// Units whose record says something else come from an earlier life of the log.
/// @return the number of the first of those at the end; end_unit() if there is none
Result<std::int64_t> Recovery::first_ghost(ConsumeQueue& queue) {
  const std::uint64_t log_min = log_.files().first_base();
  const std::uint64_t durable = durable_limit();
  const ManifestQueue* listed = proven_part_of(queue);
  const std::int64_t proven = listed != nullptr ? queue.number_at(listed->entries.end) : 0;
  std::int64_t end = queue.end_unit();
  for (; end > queue.first_unit(); --end) {
    TENON_TRY(const auto last, queue.unit_at(end - 1));
    if (!last) {
      break;
    }
    const Unit& unit = last->unit;
    // Trap: zeros are a page that a power cut took, not a message at the beginning of the log.
    if (!unit.is_filler() && !unit.is_end() && unit.phys < log_min &&
        (!proof_.manifest || is_rebuilt(queue) || unit.phys >= opening_.proven)) {
      break;  // expired: the unit is all that keeps the queue's position
    }
    std::int64_t store_ms = 0;
    if (is_record_of(log_, queue, last->offset, unit, &store_ms)) {
      queue.set_last_store_ms(store_ms);
      break;
    }
    if (end <= proven || is_damaged(log_, integrity_, unit, durable) || is_in_hole(unit.phys)) {
      break;  // its offset must not be used again
    }
  }
  return end;
}

/// At once if the log cannot be damaged where they point. Otherwise judge_ghosts() decides.
Result<> Recovery::drop_ghosts(ConsumeQueue& queue, Ghosts ghosts) {
  TENON_TRY(const auto first, queue.unit_at(ghosts.first));
  if (!first || first->unit.phys >= durable_limit() ||
      log_.files().find(first->unit.phys) == nullptr) {
    return queue.cut_units(ghosts.first);
  }
  const std::scoped_lock lock(doubtful_mutex_);
  doubtful_.emplace(&queue, ghosts);
  return ok();
}

bool Recovery::is_in_hole(std::uint64_t phys) const {
  const auto hole = holes_.upper_bound(phys);
  return hole != holes_.end() && hole->second <= phys;
}

void Recovery::find_holes(const LogJudge& judge, const MappedFile& file) {
  for (std::uint64_t pos = file.base(); pos < std::min(file.end(), judge.trusted());) {
    const Verdict verdict =
        judge.at({file.at(pos), static_cast<std::size_t>(file.end() - pos)}, pos);
    if (verdict.ends_log()) {
      return;
    }
    if (verdict.kind == Verdict::Kind::kDamage) {
      holes_.emplace(verdict.next, pos);
    }
    pos = verdict.next;
  }
}

/// Without checksums, only the judge tells a record that was wiped out from one that never was, and it needs
/// the ends of all queues first.
Result<> Recovery::judge_ghosts() {
  if (doubtful_.empty()) {
    return ok();
  }
  const LogJudge judge(segments_of(log_.files()), find_evidence(), options_.check_crc);
  std::set<const MappedFile*> walked;
  for (const auto& [queue, ghosts] : doubtful_) {
    std::int64_t end = ghosts.first;
    for (; end < queue->end_unit(); ++end) {
      TENON_TRY(const auto placed, queue->unit_at(end));
      if (!placed || placed->unit.is_filler() || placed->unit.is_end()) {
        break;
      }
      const std::uint64_t phys = placed->unit.phys;
      const MappedFile* const file = phys < judge.trusted() ? log_.files().find(phys) : nullptr;
      if (file != nullptr && walked.insert(file).second) {
        find_holes(judge, *file);
      }
      if (!is_in_hole(phys) || origins_.hides(queue->topic(), queue->id(), phys)) {
        break;
      }
    }
    TENON_TRY(queue->cut_units(end));
  }
  return ok();
}

}  // namespace tenon::store_file

#include "feature/features.h"
#include "log/held_topic.h"
#include "log/position_check.h"
#include "role/deletions.h"

#include "tenon/base/escape.h"
#include "tenon/base/log.h"
#include "tenon/host/call.h"

#include <algorithm>
#include <list>

namespace tenon::broker {
namespace {

constexpr std::uint64_t kTendPauseStepNs = 100'000'000;
constexpr std::uint64_t kTendPauseMaxNs = 10'000'000'000;

/// Its log position; TENON_NO_LIMIT for an empty queue.
std::uint64_t first_record(const Log& log, std::string_view topic, std::int32_t id) {
  record::QueueSlice slice;
  const tenon_queue queue = log.find_queue(topic, static_cast<std::uint32_t>(id));
  return read_entries(log, queue, log.bounds(queue).min_offset, slice) ? slice.entries[0].phys
                                                                       : TENON_NO_LIMIT;
}

/// Those in which a group has an offset.
std::set<std::int32_t> read_queues(const Offsets& offsets, std::string_view topic) {
  std::set<std::int32_t> ids;
  for (const std::string& group : offsets.groups_of(topic)) {
    for (const auto& [id, offset] : offsets.queues_of(group, topic)) {
      ids.insert(id);
    }
  }
  return ids;
}

}  // namespace

Deletions::Deletions(RoleDeps deps)
    : d_(deps) {
  if (records_.usable()) {
    d_.features.capabilities().add(kCapability);
  }
}

std::int64_t Deletions::stored_count() const {
  return d_.offsets.note(Note::kAppliedDeletions, {});
}

void Deletions::set_count(std::int64_t count) {
  count_ = count;
  d_.offsets.set_note(Note::kAppliedDeletions, {}, count, Offsets::Keep::kAtSync);
}

bool Deletions::has_messages(const std::string& topic) const {
  const TopicPtr listed = d_.topics.find(topic);
  for (std::int32_t id = 0; listed != nullptr && id < listed->config().write_queue_count; ++id) {
    if (d_.log.bounds(d_.log.find_queue(topic, static_cast<std::uint32_t>(id))).max_offset > 0) {
      return true;
    }
  }
  return false;
}

/// No step waits for the success of another: the record is in the log, and offsets that stayed would skip.
Result<> Deletions::carry_out(const DeletionLog::Record& record,
                              bool own,
                              Tenure /*tenure*/,
                              Held /*held*/) {
  Result<> done = own ? d_.log.flush() : ok();
  const auto note = [&done](const auto& step) {
    done = done.has_value() && step.has_error() ? Result<>(step.error()) : done;
  };
  // A replica's tables may be ahead of its log, and have the name's next life.
  const auto lags = [own](const proto::DataVersion& version, const Deletion& deletion) {
    return own || version.counter <= static_cast<std::int64_t>(deletion.number);
  };
  std::vector<tenon_lmq_deletion> lmqs;
  for (const Deletion& deletion : record.deletions) {
    const std::string& name = deletion.name;
    if (deletion.kind == Deletion::Kind::kTopic) {
      note(d_.log.drop_topic(name, record.phys));
      if (own || (lags(d_.topics.version(), deletion) && !has_messages(name))) {
        note(d_.topics.remove(name));
      }
      drop_offsets_of_topic(name);
      note(forget_topic(name));
    } else if (deletion.kind == Deletion::Kind::kLmq) {
      lmqs.push_back({host::abi_str(name), record.phys, TENON_OK, 0});
    } else if (deletion.kind == Deletion::Kind::kGroup ||
               deletion.kind == Deletion::Kind::kGroupWithOffsets) {
      if (lags(d_.groups.version(), deletion)) {
        note(d_.groups.remove(name));
      }
      if (deletion.kind == Deletion::Kind::kGroupWithOffsets) {
        drop_offsets_of_group(name);
      }
      note(forget_group(name));
    }
  }
  if (!lmqs.empty()) {
    note(drop_lmq_queues(lmqs, [](std::string_view, bool) { return ok(); }));
    for (const tenon_lmq_deletion& lmq : lmqs) {
      drop_offsets_of_topic(host::text(lmq.name));
      note(forget_topic(host::text(lmq.name)));
    }
    if (own) {
      lmqs_deleted(lmqs);
    }
  }
  set_count(record.offset + 1);
  note(own ? d_.offsets.sync() : ok());
  return done;
}

Result<> Deletions::apply_records(bool to_lead) {
  const std::scoped_lock lock(records_mutex_);
  const tenon_queue_bounds bounds = records_.bounds();
  const std::int64_t stored = stored_count();
  const std::int64_t first = std::max(stored >= 0 ? stored : count_, bounds.min_offset);
  Result<> done = ok();
  for (std::int64_t next = first; done.has_value() && next < bounds.max_offset; ++next) {
    const auto record = records_.read(next);
    done = record ? carry_out(record.value(), false, d_.log.tenure(), {}) : record.error();
    next = record ? record.value().offset : next;
    if (to_lead && done.has_error() && done.error().code != Errc::kNotLeader) {
      log_error("broker",
                "a deletion may not have reached the topics, groups and offsets; check them, and "
                "repeat it reason=\"{}\"",
                std::exchange(done, ok()).error().detail);
    }
  }
  // The log may have lost records that the table reflects.
  if (to_lead && done.has_value() && stored >= 0 && stored_count() != bounds.max_offset) {
    set_count(bounds.max_offset);
  }
  count_ = done.has_value() ? bounds.max_offset : count_;
  Result<> synced = stored_count() != stored ? d_.offsets.sync() : ok();
  return done.has_value() && !to_lead ? synced : done;
}

Result<> Deletions::log_earlier(std::span<const Deletion> earlier, Tenure tenure) {
  while (!earlier.empty()) {
    TENON_TRY(const auto written, records_.append(plugin::kEarlierDeletionsQueue, earlier, tenure));
    earlier = earlier.subspan(written.deletions.size());
  }
  return ok();
}

Result<> Deletions::begin_records(Tenure tenure) {
  if (const auto all = d_.features.capabilities().check_all(kCapability); all.has_error()) {
    return Error{Errc::kUnsupported, all.error().detail};
  }
  const std::vector<Deletion> earlier = records_.unlogged(true);
  note_misread(earlier);
  TENON_TRY(log_earlier(earlier, tenure));
  set_count(records_.bounds().max_offset);
  tables_changed();
  return d_.offsets.sync();
}

Result<std::size_t> Deletions::record(std::span<const Deletion> deletions,
                                      Tenure tenure,
                                      const Held& held) {
  std::unique_lock lock(records_mutex_);
  std::size_t count = 0;
  std::uint64_t end = 0;
  if (records_.usable() && stored_count() < 0 && d_.clock.mono_ns() >= begin_at_ns_ &&
      begin_records(tenure).has_error()) {
    begin_at_ns_ = d_.clock.mono_ns() + kTendPauseMaxNs;  // a member that is away costs a second
  }
  const bool begun = records_.usable() && stored_count() >= 0;
  while (begun && count < deletions.size()) {
    const auto written = records_.append(plugin::kDeletionsQueue, deletions.subspan(count), tenure);
    if (written.has_error() && written.error().code == Errc::kUnsupported) {
      break;
    }
    TENON_TRY(written);
    TENON_TRY(carry_out(written.value(), true, tenure, held));
    count += written.value().deletions.size();
    end = written.value().end;
  }
  lock.unlock();
  if (end > 0 && !d_.log.commits()) {
    (void)d_.log.await(end, tenure);  // a replica that is too late gets it like any message
  }
  return count;
}

void Deletions::tend() {
  log_known();
  rewind_misread();
}

void Deletions::log_known() {
  const std::unique_lock lock(records_mutex_, std::try_to_lock);
  const Tenure tenure = d_.log.tenure();
  if (!lock || !records_.usable() || d_.log.is_replica() || !d_.log.writable()) {
    return;
  }
  if (const std::scoped_lock reading(failure_mutex_); last_failure_.first != tenure) {
    tend_at_ns_ = tend_pause_ns_ = 0;
  }
  if (d_.clock.mono_ns() < tend_at_ns_ || (!unrecorded_.exchange(false) && tended_ == tenure)) {
    return;
  }
  Result<> done = ok();
  if (stored_count() >= 0) {
    done = log_earlier(records_.unlogged(false), tenure);
  } else if (d_.log.is_replicated() || !records_.unlogged(true).empty()) {
    done = begin_records(tenure);
  }
  tended_ = done ? tenure : ~Tenure{};
  tend_pause_ns_ =
      done ? 0 : std::min(tend_pause_ns_ + tend_pause_ns_ / 4 + kTendPauseStepNs, kTendPauseMaxNs);
  tend_at_ns_ = d_.clock.mono_ns() + tend_pause_ns_;
  const std::scoped_lock telling(failure_mutex_);
  last_failure_ = {tenure, done ? "" : done.error().detail};
}

std::string Deletions::why_not_recorded() const {
  const std::scoped_lock lock(failure_mutex_);
  return last_failure_.first == d_.log.tenure() ? last_failure_.second : "";
}

Result<> Deletions::learn(std::vector<Deletion> earlier) {
  const std::scoped_lock lock(records_mutex_);
  const Tenure tenure = d_.log.tenure();
  if (stored_count() < 0 || d_.log.is_replica()) {
    return Error{Errc::kNotReady, "this broker writes no deletion records"};
  }
  std::erase_if(earlier, [this](const Deletion& one) {
    return one.number <= d_.log.deleted_at(one.name) || one.number > d_.log.log_bounds().end;
  });
  std::list<HeldTopic> held;
  for (const Deletion& one : earlier) {
    held.emplace_back(d_.log, one.name);
  }
  TENON_TRY(d_.log.wait_dispatched(d_.log.log_bounds().frame_end, tenure));
  for (const Deletion& one : earlier) {
    for (const std::int32_t id : read_queues(d_.offsets, one.name)) {
      if (first_record(d_.log, one.name, id) < one.number) {
        note_misread(one.name, id);
      }
    }
  }
  TENON_TRY(d_.offsets.sync());  // the rebuilt queues no longer show it
  TENON_TRY(log_earlier(earlier, tenure));
  TENON_TRY(d_.log.wait_dispatched(d_.log.log_bounds().frame_end, tenure));
  note_misread(earlier);
  return d_.offsets.sync();
}

void Deletions::note_misread(std::string_view topic, std::int32_t queue_id) {
  d_.offsets.set_note(Note::kMisread, {{}, topic, queue_id}, 1, Offsets::Keep::kAtSync);
}

/// Raft followers of release 1.2.0 kept the old messages of a queue that was deleted before their group was
/// founded and begun anew after it. Nobody knows whether a consumer has read there.
void Deletions::note_misread(std::span<const Deletion> earlier) {
  const auto founded =
      static_cast<std::uint64_t>(d_.log.commits() ? d_.log.figures()["storeDeletionsToldFrom"] : 0);
  for (const Deletion& one : earlier) {
    if (one.kind != Deletion::Kind::kEarlierTopic || one.number > founded) {
      continue;
    }
    for (const std::int32_t id : read_queues(d_.offsets, one.name)) {
      if (first_record(d_.log, one.name, id) >= founded) {
        note_misread(one.name, id);
      }
    }
  }
}

void Deletions::rewind_misread() {
  if (d_.log.is_replica() || !d_.log.writable() || stored_count() < 0) {
    return;
  }
  const auto rewind = [this](const GroupQueue& queue, std::int64_t noted) -> std::int64_t {
    // Whoever has set the note holds the lock until the queue is rebuilt.
    if (!std::unique_lock(records_mutex_, std::try_to_lock)) {
      return noted;
    }
    const std::string_view topic = queue.topic;
    const std::int32_t id = queue.queue_id;
    const std::int64_t first =
        d_.log.bounds(d_.log.find_queue(topic, static_cast<std::uint32_t>(id))).min_offset;
    for (const std::string& group : d_.offsets.groups_of(topic)) {
      const std::int64_t before = d_.offsets.query(group, topic, id);
      if (before < 0) {
        continue;
      }
      PositionCheck(d_.log, d_.offsets, {group, topic, id})
          .reset(first, PositionCheck::Members::kPull);
      d_.offsets.commit(group, topic, id, first);
      d_.offsets.note_reset({group, topic, id});
      const Result<> told = d_.features.offset_set({group, topic, id}, before, first);
      log_warn("broker",
               "a node may have served the messages of a deleted topic in this queue; the group "
               "reads it from the start group={} topic={} queue={}{}",
               quote_if_needed(group),
               quote_if_needed(topic),
               id,
               told ? "" : "; reset it yourself: " + told.error().detail);
    }
    return -1;
  };
  d_.offsets.revise_notes(Note::kMisread, Offsets::Keep::kAtSync, rewind);
}

}  // namespace tenon::broker

#include "inspector.h"
#include "light_entries.h"

#include "tenon/base/units.h"
#include "tenon/proto/properties.h"
#include "tenon/store/record.h"

#include <fmt/format.h>

#include <algorithm>

namespace tenon::store_tool {

Result<DelayTable> DelayTable::parse(std::string_view text) {
  DelayTable table;
  while (!text.empty()) {
    const std::size_t space = text.find(' ');
    const std::string_view item = text.substr(0, space);
    text = space == std::string_view::npos ? std::string_view{} : text.substr(space + 1);
    if (item.empty()) {
      continue;
    }
    const auto ms = parse_duration_ms(item);
    if (!ms) {
      return Error{Errc::kInvalid, fmt::format("delay level \"{}\": {}", item, ms.error().detail)};
    }
    table.delays_ms_.push_back(ms.value());
  }
  return table;
}

std::int64_t DelayTable::deliver_ms(std::uint32_t level, std::int64_t store_ms) const noexcept {
  // An unknown level delays one second (spec: store §18).
  return store_ms + (level >= 1 && level <= delays_ms_.size() ? delays_ms_[level - 1] : 1000);
}

std::int64_t DelayTable::tags_code(const proto::MessageView& m) const noexcept {
  const std::uint32_t level = store::delay_level_of(m);
  return level > 0 ? deliver_ms(level, m.store_ms) : proto::tags_code_of(m.properties);
}

Result<Inspection> inspect(const Folder& folder, const InspectOptions& options) {
  Inspector inspector(folder, options);
  return inspector.run();
}

Inspector::Inspector(const Folder& folder, const InspectOptions& options)
    : folder_(folder),
      options_(options),
      findings_(options.sink, options.per_place),
      stream_(folder) {
  for (const SequenceFile& f : folder.log().files()) {
    total_bytes_ += f.bytes;
  }
  has_entries_ = !stream_.done();
  first_entry_ = has_entries_ ? stream_.head().phys : 0;
}

Result<Inspection> Inspector::run() {
  read_manifest();
  for (const Finding& finding : folder_.findings()) {
    add(finding);
    if (finding.file.starts_with("index/") && finding.severity == Severity::kError) {
      result_.index_wrong = true;
    }
    for (const QueueFiles& queue : folder_.queues()) {
      const std::string below = fmt::format("/{}/{}/", queue.topic, queue.id);
      if (finding.file.starts_with("consumequeue" + below) ||
          finding.file.starts_with("batchconsumequeue" + below) ||
          finding.file.starts_with("consumequeue_ext" + below)) {
        result_.queues[QueueKey(queue.topic, queue.id)].wrong = true;
      }
    }
  }
  TENON_TRY(walk_log());
  finish_index();
  check_chains();
  TENON_TRY(walk_queues());
  missing_queues();
  findings_.finish();
  result_.errors = findings_.errors();
  result_.warnings = findings_.warnings();
  return std::move(result_);
}

bool Inspector::is_damaged(std::uint64_t pos) const noexcept {
  const auto behind =
      std::upper_bound(damaged_.begin(), damaged_.end(), pos, [](std::uint64_t p, const Range& r) {
        return p < r.from;
      });
  return behind != damaged_.begin() && pos < (behind - 1)->to;
}

Result<> Inspector::walk_log() {
  const Sequence& log = folder_.log();
  result_.log_min = log.first_base();
  result_.evidence = evidence_of(folder_);
  LogWalk walk(log, log.first_base(), options_.check_crc, result_.evidence);
  Steps steps(options_.progress, total_bytes_);
  Frame frame;
  while (walk.next(frame)) {
    TENON_TRY(steps.next(frame.at - result_.log_min));
    if (const auto cut_at = walk.cut_at(); cut_at && !folder_.snapshot()) {
      LogCut& cut = result_.cut ? *result_.cut : result_.cut.emplace(LogCut{.at = *cut_at});
      cut.bytes += frame.bytes;
      cut.records += frame.has_record() && frame.at > cut.at ? 1 : 0;
    }
    if (frame.kind != Frame::Kind::kRecord && frame.kind != Frame::Kind::kBlank) {
      see_bad(frame);
    }
    const bool fits = fits_checksums(frame);
    if (fits && frame.kind == Frame::Kind::kRecord) {
      see_record(frame);
    } else if (frame.has_record()) {
      see_withheld(frame, fits);
    }
  }
  result_.log_end = std::max(walk.end(), result_.log_min);
  return ok();
}

/// Tells once of each row of frames that do not.
bool Inspector::fits_checksums(const Frame& frame) {
  if (folder_.snapshot() || !options_.check_crc || frame.kind == Frame::Kind::kDamage ||
      frame.kind == Frame::Kind::kTail) {
    return true;
  }
  const std::uint64_t end = frame.at + frame.bytes;
  const std::uint64_t differs_at = checksums_.sound_until(frame.at, end);
  if (differs_at == end) {
    return true;
  }
  if (std::exchange(differs_until_, end) != frame.at && !is_damaged(frame.at - 1)) {
    Finding f = at_log(differs_at, "log-checksum", Severity::kError);
    f.text = "the log differs from its checksums here; a broker serves no message of such a KiB";
    add(std::move(f));
  }
  return false;
}

void Inspector::note_damaged(const Frame& frame) {
  if (damaged_.empty() || damaged_.back().to != frame.at) {
    damaged_.push_back({.from = frame.at});
  }
  damaged_.back().to = frame.at + frame.bytes;
}

/// A whole record that is not served. Its queue and offset may be what is damaged: as at a start, they
/// are believed if they continue the queue.
void Inspector::see_withheld(const Frame& frame, bool fits) {
  const proto::MessageView& m = frame.record;
  const auto queue =
      result_.queues.find(QueueKey(std::string(m.topic), static_cast<std::uint32_t>(m.queue_id)));
  const bool believed =
      m.queue_offset == (queue == result_.queues.end() ? 0 : queue->second.log_next);
  if (!fits || !believed) {
    note_damaged(frame);
  }
  if (believed) {
    see_record(frame);
  } else {
    ++result_.records;
    result_.doubted.push_back(frame.at);
  }
}

void Inspector::see_record(const Frame& frame) {
  const proto::MessageView& m = frame.record;
  if (!store::is_readable_topic(m.topic)) {
    Finding f = at_log(frame.at, "record-topic", Severity::kError);
    f.text = fmt::format("the topic \"{}\" cannot be a directory name", m.topic);
    add(std::move(f));
    return;
  }
  if (m.queue_offset > store_format::kQueueOffsetMax) {
    Finding f = at_log(frame.at, "record-offset", Severity::kError);
    f.text = fmt::format("the queue offset {} is above the limit of {}: the record is in no queue",
                         m.queue_offset,
                         store_format::kQueueOffsetMax);
    add(std::move(f));
    match_index(m);
    return;
  }
  if (result_.records == 0) {
    result_.first_store_ms = m.store_ms;
  }
  ++result_.records;
  result_.record_bytes += frame.bytes;
  result_.last_store_ms = std::max(result_.last_store_ms, m.store_ms);
  if (!is_damaged(frame.at)) {
    match_index(m);
  }
  if (store::has_queue_entry(m.sys_flag)) {
    if (!folder_.is_deleted(m)) {
      see_queue(m);
    }
    see_light_queues(m);
  }
}

/// Only those that have no files are of interest: missing_queues() tells of them.
void Inspector::see_light_queues(const proto::MessageView& m) {
  for_each_light_entry(m, [&](std::string_view name, std::int64_t offset) {
    if (folder_.find_queue(name, store::kLightQueueId) == nullptr &&
        !folder_.origins().hides(
            name, store::kLightQueueId, static_cast<std::uint64_t>(m.phys_offset))) {
      QueueState& queue = result_.queues[QueueKey(std::string(name), store::kLightQueueId)];
      queue.log_first = queue.records == 0 ? offset : queue.log_first;
      ++queue.records;
    }
  });
}

/// Offsets of a queue have to follow each other in the log.
void Inspector::see_queue(const proto::MessageView& m) {
  QueueState& queue =
      result_.queues[QueueKey(std::string(m.topic), static_cast<std::uint32_t>(m.queue_id))];
  if (queue.in_log && m.queue_offset == 0 &&
      !folder_.origins().reuses_zero(static_cast<std::uint64_t>(m.phys_offset))) {
    queue = {.restart = static_cast<std::uint64_t>(m.phys_offset), .wrong = queue.wrong};
    Finding f = at_log(queue.restart, "offset-restart", Severity::kNote);
    f.topic = m.topic;
    f.queue_id = m.queue_id;
    f.queue_offset = 0;
    f.text = "the queue starts over: its topic was deleted and created again";
    add(std::move(f));
  }
  ++queue.records;
  queue.last_store_ms = m.store_ms;
  const QueueType type = folder_.type_of(m.topic);
  const std::int64_t next = m.queue_offset + offsets_taken_by(m, type);
  if (!queue.in_log) {
    queue.in_log = true;
    queue.log_first = m.queue_offset;
    queue.log_next = next;
    return;
  }
  if (m.queue_offset >= queue.log_next) {
    if (m.queue_offset > queue.log_next) {
      queue.gaps.emplace_back(queue.log_next, m.queue_offset);
      if (damaged_.empty()) {  // else the damage says why
        Finding f =
            at_log(static_cast<std::uint64_t>(m.phys_offset), "offset-gap", Severity::kWarning);
        f.topic = m.topic;
        f.queue_id = m.queue_id;
        f.queue_offset = m.queue_offset;
        f.text = fmt::format("queue offset {} follows {}", m.queue_offset, queue.log_next - 1);
        add(std::move(f));
      }
    }
    queue.log_next = next;
    return;
  }
  Finding f = at_log(static_cast<std::uint64_t>(m.phys_offset), "offset-twice", Severity::kWarning);
  f.topic = m.topic;
  f.queue_id = m.queue_id;
  f.queue_offset = m.queue_offset;
  f.text = fmt::format("queue offset {} was there before; queues keep the first", m.queue_offset);
  add(std::move(f));
}

void Inspector::see_bad(const Frame& frame) {
  const bool tail = frame.kind == Frame::Kind::kTail;
  if (frame.has_record()) {
    ++result_.bad_records;
    add(finding_of(folder_, frame));
    return;
  }
  if (tail) {
    if (folder_.snapshot()) {
      return;  // somebody is writing there
    }
  } else {
    ++result_.damages;
    note_damaged(frame);
  }
  add(finding_of(folder_, frame));
}

}  // namespace tenon::store_tool

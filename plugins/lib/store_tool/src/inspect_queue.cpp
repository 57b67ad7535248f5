#include "inspector.h"

#include "tenon/proto/batch_positions.h"
#include "tenon/proto/properties.h"
#include "tenon/store/light_queues.h"
#include "tenon/store/record.h"
#include "tenon/store_format/manifest.h"
#include "tenon/store_format/names.h"

#include <fmt/format.h>

#include <algorithm>

namespace tenon::store_tool {

using store_format::Unit;

namespace {

/// Queues whose files stay mapped: a process has a limited number of mappings.
constexpr std::size_t kMappedQueues = 256;

/// Light queues have further units of records of other topics (spec: store §21).
bool is_light_unit(const QueueFiles& files, const proto::MessageView& m) {
  if (!store::is_light(files.topic)) {
    return false;
  }
  const auto names = proto::find_property(m.properties, proto::prop::kInnerMultiDispatch);
  return names && names->find(files.topic) != std::string_view::npos;
}

}  // namespace

Finding Inspector::at_unit(const QueueFiles& files,
                           std::int64_t number,
                           std::string_view kind) const {
  Finding f;
  f.kind = kind;
  const std::uint64_t pos = files.position_of(number);
  f.file = folder_.relative(files.units.path_of(pos));
  const SequenceFile* file = files.units.file_of(pos);
  f.position = file == nullptr ? 0 : pos - file->base;
  f.topic = files.topic;
  f.queue_id = files.id;
  f.queue_offset = offset_of(files, number);
  return f;
}

void Inspector::read_manifest() {
  if (const auto manifest = folder_.read_manifest()) {
    dispatched_ = manifest.value().position;
    for (const auto& listed : manifest.value().queues) {
      dispatched_ends_[QueueKey(listed.topic, listed.id)] = listed.next_offset;
    }
  }
}

/// Of a queue that ends at this offset, before its last record.
Severity Inspector::lag_of(const QueueKey& queue, std::int64_t end) const {
  const auto listed = dispatched_ends_.find(queue);
  const bool whole = listed == dispatched_ends_.end() || end >= listed->second;
  return whole && dispatched_ < result_.log_end ? Severity::kWarning : lag();
}

Result<> Inspector::walk_queues() {
  std::size_t seen = 0;
  std::size_t mapped_from = 0;
  for (const QueueFiles& files : folder_.queues()) {
    QueueState& state = result_.queues[QueueKey(files.topic, files.id)];
    walk_queue(files, state);
    if (++seen % kMappedQueues == 0) {
      for (; mapped_from < seen && mapped_from < folder_.queues().size(); ++mapped_from) {
        folder_.queues()[mapped_from].units.unmap();
        folder_.queues()[mapped_from].ext.unmap();
      }
      if (options_.progress && !options_.progress(total_bytes_, total_bytes_)) {
        return Error{Errc::kCancelled, "stopped"};
      }
    }
  }
  return ok();
}

void Inspector::walk_queue(const QueueFiles& files, QueueState& state) {
  state.has_files = !files.units.empty();
  state.file_begin = queue_begin(files);
  state.file_end = state.expired_end = state.file_begin;
  previous_phys_ = -1;
  parts_.reset();
  std::uint64_t pos = files.units.first_base();
  std::int64_t next_offset = 0;
  bool ended = false;
  for (const SequenceFile& file : files.units.files()) {
    if (file.base != pos || ended) {
      break;  // a hole: told already
    }
    const auto content = files.units.at(file.base);
    const std::int64_t count = files.number_at(content.size());
    for (std::int64_t i = 0; i < count; ++i) {
      const std::int64_t number = files.number_at(file.base) + i;
      const PlacedUnit placed =
          load_placed_unit(files.type, content.data() + files.position_of(i), number);
      if (placed.unit.is_end()) {
        ended = true;
        break;
      }
      if (files.type == QueueType::kBatch) {
        check_hole(files, state, std::exchange(next_offset, placed.end()), placed.offset);
      }
      ++result_.units;
      state.file_end = number + 1;
      check_unit(files, state, number, placed);
    }
    pos = file.base + files.units.file_bytes();
    ended = ended || content.size() < files.units.file_bytes();
  }
  check_end(files, state);
  if (state.in_log && offset_of(files, state.file_end) < state.log_next) {
    Finding f = at_unit(files, state.file_end, "units-missing");
    f.severity = lag_of(QueueKey(files.topic, files.id), f.queue_offset);
    f.text = fmt::format("the queue ends before offset {}, the log has messages to {}",
                         f.queue_offset,
                         state.log_next - 1);
    add(std::move(f));
    state.wrong = true;
  }
}

/// The offsets [from, to) lie before the next unit of a batch queue, and have none.
void Inspector::check_hole(const QueueFiles& files,
                           QueueState& state,
                           std::int64_t from,
                           std::int64_t to) {
  const std::pair hole{std::max(from, state.log_first), std::min(to, state.log_next)};
  if (hole.first >= hole.second ||
      std::find(state.gaps.begin(), state.gaps.end(), hole) != state.gaps.end()) {
    return;
  }
  Finding f = at_unit(files, state.file_end, "units-missing");
  f.severity = Severity::kError;
  f.queue_offset = hole.first;
  f.text = fmt::format(
      "the log has messages {} to {}, the batch queue has not", hole.first, hole.second - 1);
  add(std::move(f));
  state.wrong = true;
}

/// Whether `m` is an inner batch that has the offset; parts_ is then at that message.
bool Inspector::walk_to_part(const proto::MessageView& m, std::int64_t offset) {
  if ((m.sys_flag & proto::sys_flag::kInnerBatch) == 0) {
    return false;
  }
  const bool goes_on =
      parts_ && parts_->message().queue_offset + 1 == offset &&
      parts_->message().phys_offset ==
          proto::position_in_batch(m.phys_offset, m.total_bytes, offset - 1 - m.queue_offset);
  if (!goes_on) {
    parts_.emplace(m);
  }
  return parts_->seek(offset);
}

/// Why the unit does not belong to the record; empty if it does.
Inspector::Difference Inspector::differs(const QueueFiles& files,
                                         const PlacedUnit& placed,
                                         const proto::MessageView& m) {
  const Unit& unit = placed.unit;
  if (is_light_unit(files, m)) {
    return {};
  }
  const bool is_part = files.type == QueueType::kSimple && walk_to_part(m, placed.offset);
  if (m.topic != files.topic || m.queue_id != static_cast<std::int32_t>(files.id) ||
      (m.queue_offset != placed.offset && !is_part)) {
    return {fmt::format("points at {}, the record of {}/{} offset {}",
                        unit.phys,
                        m.topic,
                        m.queue_id,
                        m.queue_offset)};
  }
  if (static_cast<std::int32_t>(unit.bytes) != m.total_bytes) {
    return {fmt::format(
        "says {} bytes, the record at {} has {}", unit.bytes, unit.phys, m.total_bytes)};
  }
  const std::int32_t count = is_part ? 1 : offsets_taken_by(m, files.type);
  if (files.type == QueueType::kBatch && (placed.count != count || placed.store_ms != m.store_ms)) {
    return {fmt::format("says {} messages stored at {}, the record at {} has {} stored at {}",
                        placed.count,
                        placed.store_ms,
                        unit.phys,
                        count,
                        m.store_ms)};
  }
  const std::int64_t tags_code = options_.delays.tags_code(is_part ? parts_->message() : m);
  if (!store_format::is_ext_address(unit.tags_code)) {
    return {unit.tags_code == tags_code
                ? std::string()
                : fmt::format("has tags code {}, that of the record at {} is {}",
                              unit.tags_code,
                              unit.phys,
                              tags_code),
            true};
  }
  const std::uint64_t at = store_format::ext_position_of(unit.tags_code);
  const auto ext = store_format::parse_ext_unit(files.ext.at(at));
  if (!ext) {
    return {fmt::format("points at {} of the extension, where no unit is", at)};
  }
  return {ext->tags_code == tags_code && ext->store_ms == m.store_ms
              ? std::string()
              : fmt::format("points at {} of the extension, the unit of another message", at)};
}

void Inspector::check_unit(const QueueFiles& files,
                           QueueState& state,
                           std::int64_t number,
                           const PlacedUnit& placed) {
  const Unit& unit = placed.unit;
  const std::int64_t offset = placed.offset;
  const bool log_has_it = state.in_log && offset >= state.log_first && offset < state.log_next;
  const auto wrong = [&](std::string_view kind, Severity severity, std::string text) {
    Finding f = at_unit(files, number, kind);
    f.severity = severity;
    f.phys = unit.is_filler() ? -1 : static_cast<std::int64_t>(unit.phys);
    f.text = std::move(text);
    add(std::move(f));
    state.wrong = true;
  };
  const bool so_far = state.expired_end == number;
  if (unit.is_filler()) {
    const bool in_gap = std::any_of(state.gaps.begin(), state.gaps.end(), [&](const auto& gap) {
      return offset >= gap.first && offset < gap.second;
    });
    if (log_has_it && !in_gap) {
      wrong("unit-wrong", Severity::kError, "is filler, the log has the message");
    } else if (so_far && !log_has_it) {
      state.expired_end = number + 1;
    }
    return;
  }
  // In an ordinary queue, the units of an inner batch are equal; differs() knows whether they are such.
  const bool may_repeat = files.type == QueueType::kSimple && !store::is_light(files.topic);
  if (static_cast<std::int64_t>(unit.phys) < previous_phys_ + (may_repeat ? 0 : 1)) {
    wrong("unit-order",
          Severity::kError,
          fmt::format("points at {}, not behind the unit before it", unit.phys));
  }
  previous_phys_ = static_cast<std::int64_t>(unit.phys);
  if (unit.phys <
      std::max({result_.log_min, state.restart, folder_.origin_of(files.topic, files.id).phys})) {
    if (log_has_it) {
      wrong("unit-wrong",
            Severity::kError,
            fmt::format("points at {}, before {}; the log has the message",
                        unit.phys,
                        unit.phys < result_.log_min ? "the log begins" : "the topic was deleted"));
    } else if (so_far) {
      state.expired_end = number + 1;
    }
    return;
  }
  if (unit.phys >= result_.log_end) {
    if (!folder_.snapshot()) {
      wrong(
          "unit-beyond",
          lag(),
          fmt::format("points at {}, behind the end of the log at {}", unit.phys, result_.log_end));
    }
    return;
  }
  if (is_damaged(unit.phys)) {
    Unit& kept = state.damaged.emplace_back(placed).unit;
    if (store_format::is_ext_address(kept.tags_code)) {  // a repaired queue has no extension
      const auto ext =
          store_format::parse_ext_unit(files.ext.at(store_format::ext_position_of(kept.tags_code)));
      kept.tags_code = ext ? ext->tags_code : 0;
    }
    return;  // told where it is
  }
  proto::MessageView m;
  if (!read_record(folder_.log().at(unit.phys), unit.phys, m)) {
    wrong("unit-wrong",
          Severity::kError,
          fmt::format("points at {}, where no record begins", unit.phys));
    return;
  }
  auto [text, only_tags_code] = differs(files, placed, m);
  if (text.empty()) {
    return;
  }
  // Delay levels are configured: with others the delivery times only look wrong.
  if (store::delay_level_of(m) > 0 && only_tags_code) {
    const bool was_wrong = state.wrong;
    wrong("delay-level", Severity::kWarning, text + " with these delay levels");
    state.wrong = was_wrong;
    return;
  }
  wrong("unit-wrong", Severity::kError, std::move(text));
}

/// Behind the end there must be nothing: after a crash it would come back (spec: store §13.3).
void Inspector::check_end(const QueueFiles& files, QueueState& state) {
  const std::uint64_t end = files.position_of(state.file_end);
  if (files.units.empty() || folder_.snapshot() || files.units.file_of(end) == nullptr) {
    return;
  }
  const std::uint64_t data = files.units.data_end(end);
  if (data > end) {
    Finding f = at_unit(files, state.file_end, "units-stale");
    f.severity = Severity::kWarning;
    f.text = fmt::format("{} bytes of earlier units lie behind the end of the queue", data - end);
    add(std::move(f));
    state.wrong = true;
  }
}

void Inspector::missing_queues() {
  for (auto& entry : result_.queues) {
    const QueueKey& key = entry.first;
    QueueState& state = entry.second;
    if (folder_.find_queue(key.first, key.second) != nullptr) {
      continue;
    }
    Finding f;
    // A broker without light queues stores their messages all the same.
    f.severity = store::is_light(key.first) ? Severity::kWarning : lag_of(key, 0);
    f.kind = "queue-missing";
    f.file = folder_.relative(
        queue_folder(folder_.root(), key.first, key.second, folder_.type_of(key.first)));
    f.topic = key.first;
    f.queue_id = key.second;
    f.queue_offset = state.log_first;
    f.text = fmt::format("the queue is missing; the log has {} of its messages", state.records);
    add(std::move(f));
    state.wrong = true;
  }
}

}  // namespace tenon::store_tool

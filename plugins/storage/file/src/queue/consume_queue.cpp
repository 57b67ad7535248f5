#include "queue/consume_queue.h"

#include <fmt/format.h>

#include <algorithm>

namespace tenon::store_file {

namespace {
/// A jump of the queue offset over more files than this is damage, not a gap: 3 million messages with
/// files of the usual size.
constexpr std::int64_t kGapFilesMax = 10;
using store_format::kFillerUnit;
}  // namespace

/// Looks at single units, and reads a page of them at a time.
class ConsumeQueue::Cursor {
 public:
  explicit Cursor(ConsumeQueue& queue)
      : queue_(queue) {}

  /// How many units a read gives.
  std::int64_t reach() const noexcept { return queue_.number_at(sizeof bytes_); }

  /// Zeros if the unit is not there. @param backwards  the units before it will be asked for
  Result<Unit> at(std::int64_t number, bool backwards = false) {
    if (number < first_ || number >= end_) {
      first_ = end_ =
          number - (backwards ? std::min(reach() - 1, number % queue_.units_per_file()) : 0);
      TENON_TRY(const std::size_t got, queue_.copy_units(first_, bytes_));
      end_ += static_cast<std::int64_t>(got);
    }
    return number < end_ ? load_unit(bytes_ + queue_.position_of(number - first_)) : Unit{};
  }

  /// Of the first message in [number, max), to which `number` moves; the highest there is if only filler
  /// follows, 0 if the unit is not there.
  /// @param passes_zeros  position 0 counts as filler, because a wiped unit says nothing about those before it
  Result<std::uint64_t> phys_from(std::int64_t& number,
                                  std::int64_t max,
                                  bool passes_zeros = false) {
    for (; number < max; ++number) {
      TENON_TRY(const Unit unit, at(number));
      if (passes_zeros ? unit.phys != 0 : !unit.is_filler()) {
        return unit.phys;
      }
    }
    return ~std::uint64_t{0};
  }

  /// The last unit in [begin, end) that is no filler; filler if there is none.
  Result<Unit> last_message(std::int64_t begin, std::int64_t end) {
    Unit unit = kFillerUnit;
    while (unit.is_filler() && end > begin) {
      TENON_TRY(unit, at(--end, true));
    }
    return unit;
  }

 private:
  ConsumeQueue& queue_;
  std::int64_t first_ = 0;
  std::int64_t end_ = 0;
  std::uint8_t bytes_[kPageBytes];
};

ConsumeQueue::ConsumeQueue(std::string topic,
                           std::uint32_t id,
                           QueueType type,
                           std::string folder,
                           std::uint64_t file_bytes,
                           QueueShared& shared)
    : topic_(std::move(topic)),
      id_(id),
      type_(type),
      files_(std::move(folder), file_bytes, shared),
      shared_(shared) {}

Result<> ConsumeQueue::recover(const Opening& opening) {
  if (files_.empty()) {
    return ok();
  }
  TENON_TRY(QueueSurvey survey, survey_queue(files_, type_, opening));
  const std::uint64_t begin = files_.first_base();
  const std::uint64_t end = position_of(survey.end);
  // The first file stays even when empty: its name carries the queue's position.
  const std::uint64_t files_from = end == begin ? end + 1 : end;
  if (survey_ == nullptr || survey.end != end_unit()) {  // else a second look has found the same
    files_.adopt(files_.last_end() - files_.file_bytes());
    files_.cut(end, files_from);
  }
  min_.store(number_at(begin), std::memory_order_release);
  max_.store(survey.end, std::memory_order_release);
  min_phys_.store(survey.first_phys, std::memory_order_relaxed);
  max_phys_ = survey.max_phys;
  if (!opening.crashed) {  // else nobody knows what the disk has
    files_.mark_synced(files_.written());
  }
  blank_behind_ = opening.crashed && survey.blank_behind;
  survey_ = std::make_unique<const QueueSurvey>(std::move(survey));
  return settle_offsets(0);
}

Result<> ConsumeQueue::settle(const Opening& opening) {
  TENON_TRY(settle_ext());
  if (!blank_behind_ && (survey_ == nullptr || !survey_->blank_behind)) {
    TENON_TRY(files_.erase_rest(opening.crashed ? 0 : kUnitBytes));
  }
  if (survey_ != nullptr && survey_->first_live && ext_ == nullptr) {
    min_phys_.store(survey_->first_live_phys, std::memory_order_relaxed);
    TENON_TRY(set_first_unit(*survey_->first_live));
  } else {
    TENON_TRY(correct_min(opening.log_min));
  }
  forget_survey();
  return ok();
}

Result<> ConsumeQueue::put_slow(const PlacedUnit& placed) {
  const std::int64_t gap = placed.offset - max_offset();
  if (gap < 0) {
    return ok();  // built already
  }
  const bool fresh = type_ == QueueType::kBatch ? max_phys_ == 0 : files_.empty();
  if (!fresh && !can_reach(placed.offset)) {
    return Error{
        Errc::kCorrupt,
        fmt::format(
            "queue offset {} of {}/{} is {} beyond the end", placed.offset, topic_, id_, gap)};
  }
  forget_survey();
  if (type_ == QueueType::kBatch) {
    return put_batch(placed);
  }
  const bool first = first_unit() >= end_unit();
  if (gap > 0 && !fresh) {
    TENON_TRY(pad_to(placed.offset));
  }
  if (!try_append(placed.unit)) {
    TENON_TRY(fresh ? begin_files(placed) : append_unit(placed.unit));
  }
  note_added(placed);
  if (first) {
    min_.store(placed.offset, std::memory_order_release);
    min_phys_.store(placed.unit.phys, std::memory_order_release);
  }
  max_.store(placed.offset + 1, std::memory_order_release);
  return ok();
}

Result<> ConsumeQueue::append_unit(const Unit& unit) {
  std::uint8_t bytes[kUnitBytes];
  store_unit(bytes, unit);
  return files_.append(bytes);
}

Result<> ConsumeQueue::repair(const PlacedUnit& there, const Unit& unit) {
  const Unit& found = there.unit;
  const bool same_tags = found.tags_code == unit.tags_code || extends(found, unit.tags_code);
  if (found.phys == unit.phys && found.bytes == unit.bytes && same_tags) {
    return ok();
  }
  forget_survey();
  std::uint8_t bytes[kUnitBytes];
  store_unit(bytes, unit);
  TENON_TRY(files_.overwrite(position_of(there.offset), bytes));
  min_phys_.store(0, std::memory_order_relaxed);  // perhaps of what stood there
  return ok();
}

bool ConsumeQueue::extends(const Unit& unit, std::int64_t tags_code) {
  if (ext_ == nullptr || !is_ext_address(unit.tags_code)) {
    return false;
  }
  ExtCopies copies;
  const auto more = ext_->read(unit.tags_code, copies);
  return more && more->tags_code == tags_code;
}

bool ConsumeQueue::can_reach(std::int64_t offset) const noexcept {
  return offset - max_offset() <= widest_gap();
}

std::int64_t ConsumeQueue::widest_gap() const noexcept {
  return kGapFilesMax * units_per_file();
}

/// Fills the files up to the unit with that number. A failure may leave a part of the filler.
Result<> ConsumeQueue::append_filler(std::int64_t end) {
  std::uint8_t page[kPageBytes / kUnitBytes * kUnitBytes];
  for (std::size_t at = 0; at < sizeof page; at += kUnitBytes) {
    store_unit(page + at, kFillerUnit);
  }
  for (std::uint64_t pos = files_.extent().end; pos < position_of(end); pos += sizeof page) {
    TENON_TRY(files_.append({page, std::min<std::size_t>(sizeof page, position_of(end) - pos)}));
  }
  return ok();
}

Result<> ConsumeQueue::pad_to(std::int64_t offset) {
  forget_survey();
  auto padded = append_filler(offset);
  max_.store(number_at(files_.extent().end), std::memory_order_release);
  return padded;
}

/// The first file of a queue starts at the file boundary before its first unit. That unit is written at once,
/// since RocketMQ misreads a queue that has only filler (spec: store §13.2).
Result<> ConsumeQueue::begin_files(const PlacedUnit& first) {
  files_.cut(files_.base_of(position_of(first.offset)), 0);
  auto made = [&]() -> Result<> {
    TENON_TRY(append_filler(first.offset));
    TENON_TRY(append_unit(first.unit));
    return files_.write();
  }();
  if (!made) {
    files_.cut(0, 0);
  }
  return made;
}

void ConsumeQueue::begin_anew(std::int64_t offset) {
  const std::int64_t number = type_ == QueueType::kBatch ? 0 : offset;
  forget_survey();
  min_.store(number, std::memory_order_release);
  max_.store(number, std::memory_order_release);
  batch_min_.store(offset, std::memory_order_release);
  batch_max_.store(offset, std::memory_order_release);
  min_phys_.store(0, std::memory_order_relaxed);
  last_store_ms_.store(0, std::memory_order_relaxed);
  max_phys_ = 0;
  files_.cut(0, 0);
  if (ext_ != nullptr) {
    ext_->clear();
  }
}

Result<> ConsumeQueue::truncate(std::uint64_t phys) {
  if (files_.empty()) {
    return ok();
  }
  if (phys == 0) {
    return cut_units(0);
  }
  if (max_phys_ != 0 && max_phys_ <= phys) {
    return ok();  // 0: only filler was read
  }
  // The cut is behind the last message that stays, since a gap goes with the record that made it. If
  // none stays it is at the first that goes: filler before that says where the queue began.
  const auto file_min = first_stored_unit();
  std::int64_t cut = max_.load(std::memory_order_relaxed);
  Cursor cursor(*this);
  for (std::int64_t at = cut - 1; at >= file_min; --at) {
    TENON_TRY(const Unit unit, cursor.at(at, true));
    if (unit.is_filler()) {
      continue;
    }
    if (unit.phys < phys) {
      cut = at + 1;
      break;
    }
    cut = at;
  }
  return cut_units(cut);
}

Result<std::uint64_t> ConsumeQueue::max_phys_before(std::int64_t end) {
  if (end >= max_.load(std::memory_order_relaxed)) {
    return max_phys();
  }
  std::uint64_t max_phys = 0;
  const auto begin = first_stored_unit();
  for (std::int64_t at = end - 1; at >= begin && max_phys == 0; --at) {
    TENON_TRY(const auto last, unit_at(at));
    max_phys = !last || last->unit.is_filler() ? 0 : last->unit.phys + last->unit.bytes;
  }
  return max_phys;
}

Result<> ConsumeQueue::cut_units(std::int64_t end) {
  if (end >= max_.load(std::memory_order_relaxed)) {
    return ok();
  }
  TENON_TRY(const std::uint64_t max_phys, max_phys_before(end));
  TENON_TRY(const std::int64_t offset, offset_of(end));
  forget_survey();
  max_.store(end, std::memory_order_release);
  const std::uint64_t cut = position_of(end);
  // The file of the cut stays, even when empty: its name carries the queue's position.
  files_.cut(cut, end == 0 ? 0 : cut + 1);
  max_phys_ = max_phys;
  if (min_.load(std::memory_order_relaxed) >= end) {
    min_.store(end, std::memory_order_release);
    min_phys_.store(0, std::memory_order_relaxed);
  }
  TENON_TRY(settle_offsets(end == 0 ? 0 : offset));
  TENON_TRY(settle_ext());
  return files_.erase_rest();
}

Result<> ConsumeQueue::settle_ext() {
  if (ext_ == nullptr) {
    return ok();
  }
  const auto begin = first_stored_unit();
  if (max_offset() <= begin || files_.empty()) {
    ext_->clear();
    return ok();
  }
  // The newest message tells; one without an extension says nothing about it.
  TENON_TRY(const Unit unit, Cursor(*this).last_message(begin, max_offset()));
  return is_ext_address(unit.tags_code) ? ext_->settle(unit.tags_code) : ok();
}

Result<> ConsumeQueue::sync_erasure(bool written) {
  TENON_TRY(files_.sync_erasure(written));
  return ext_ != nullptr ? ext_->files().sync_erasure(true) : ok();  // no entry leads to its zeros
}

Result<std::int64_t> ConsumeQueue::first_unit_from(std::uint64_t phys) {
  Cursor cursor(*this);
  return search(phys, cursor);
}

Result<std::int64_t> ConsumeQueue::search(std::uint64_t phys, Cursor& cursor) {
  const std::int64_t max = end_unit();
  std::int64_t low = std::min(std::max(first_unit(), first_stored_unit()), max);
  // Both ends are known without the file. The last unit may be damaged unless its record has given a time.
  if (const std::uint64_t first = min_phys(); first != 0 && first >= phys && low == first_unit()) {
    return low;
  }
  if (low == max || (last_store_ms() != 0 && max_phys() != 0 && max_phys() <= phys)) {
    return max;
  }
  // With many queues, a segment has few units of each. So the first read mostly has the answer.
  TENON_TRY(cursor.at(low));
  std::int64_t high = max;
  for (std::int64_t middle = low + std::min(cursor.reach() - 1, (high - low) / 2); low < high;
       middle = low + (high - low) / 2) {
    std::int64_t seen = middle;  // filler counts as what follows it
    TENON_TRY(const std::uint64_t found, cursor.phys_from(seen, max, phys > 0));
    if (found < phys) {
      low = seen + 1;
    } else {
      high = middle;
    }
  }
  TENON_TRY(cursor.phys_from(low, max, phys > 0));
  return low;
}

Result<> ConsumeQueue::correct_min(std::uint64_t log_min, std::uint64_t* wiped_until) {
  const std::int64_t max = end_unit();
  const std::int64_t low = std::max(first_unit(), first_stored_unit());
  if (low >= max) {
    return set_first_unit(std::min(low, max));
  }
  if (low == first_unit() && min_phys() != 0 && min_phys() >= log_min) {
    return ok();
  }
  Cursor cursor(*this);
  TENON_TRY(std::int64_t found, search(log_min, cursor));
  if (wiped_until != nullptr && max_phys() > log_min) {
    TENON_TRY(const Unit next, cursor.at(found));
    TENON_TRY(const Unit last, cursor.last_message(low, found));
    // The zeros may end within a unit. Only the first unit of a queue can have the log's first record.
    if (last.is_end() || (last.phys == 0 && !last.is_filler() && found > 1)) {
      *wiped_until = found < max ? next.phys : max_phys();
      return ok();
    }
  }
  if (found < max) {
    TENON_TRY(const std::uint64_t phys, cursor.phys_from(found, max));
    // Not known while the minimum moves: with the old minimum, expired entries would look damaged.
    min_phys_.store(0, std::memory_order_relaxed);
    TENON_TRY(set_first_unit(found));
    min_phys_.store(phys, std::memory_order_release);
  } else {
    TENON_TRY(set_first_unit(found));
  }
  Unit first;
  if (ext_ != nullptr) {
    TENON_TRY(const std::size_t got, read(found, &first, 1));
    if (got == 1 && is_ext_address(first.tags_code)) {
      ext_->remove_expired(first.tags_code);
    }
  }
  return ok();
}

/// Whether a file is full and its newest message lies below log_min. Filler behind it says nothing.
bool ConsumeQueue::is_expired(std::uint64_t base, std::uint64_t log_min) {
  const std::uint64_t end = base + files_.file_bytes();
  // Trap: a batch queue has its offsets from its last unit, not from the name of the file after it.
  if (files_.written().end < end + (type_ == QueueType::kBatch ? unit_bytes() : 0)) {
    return false;
  }
  if (min_phys() >= log_min && position_of(first_unit()) < end) {
    return false;
  }
  const auto last = Cursor(*this).last_message(number_at(base), number_at(end));
  return last && (last.value().is_filler() || last.value().phys < log_min);
}

std::uint32_t ConsumeQueue::remove_expired(std::uint64_t log_min) {
  std::uint32_t removed = 0;
  while (files_.count() > 1 && is_expired(files_.first_base(), log_min) && files_.remove_first()) {
    ++removed;
  }
  return removed;
}

Result<> ConsumeQueue::write_before(std::uint64_t phys) {
  TENON_TRY(const auto oldest, unit_at(number_at(files_.written().end)));
  return oldest && oldest->unit.phys < phys ? files_.write() : ok();
}

Result<std::size_t> ConsumeQueue::copy_units(std::int64_t number, std::span<std::uint8_t> out) {
  const std::int64_t end = end_unit();
  if (number < 0 || number >= end) {
    return std::size_t{0};
  }
  const std::uint64_t pos = position_of(number);
  const std::uint64_t stop =
      std::min({position_of(end), pos + out.size(), files_.base_of(pos) + files_.file_bytes()});
  const std::size_t count = (stop - pos) / unit_bytes();
  TENON_TRY(const bool found, files_.read(pos, out.first(count * unit_bytes())));
  return found ? count : 0;
}

Result<std::size_t> ConsumeQueue::units_from(std::int64_t number, std::span<PlacedUnit> out) {
  std::uint8_t bytes[kPageBytes];
  TENON_TRY(
      const std::size_t count,
      copy_units(number, {bytes, std::min<std::size_t>(sizeof bytes, out.size() * unit_bytes())}));
  for (std::size_t i = 0; i < count; ++i) {
    out[i] = load_placed_unit(type_, bytes + i * unit_bytes(), number++);
  }
  return count;
}

Result<std::optional<PlacedUnit>> ConsumeQueue::unit_at(std::int64_t number) {
  std::optional<PlacedUnit> placed;
  if (survey_ != nullptr) [[unlikely]] {
    placed = survey_->unit_at(type_, number);
  }
  if (!placed && number >= 0 && number < end_unit()) {
    std::uint8_t bytes[store_format::kBatchUnitBytes];
    TENON_TRY(const bool found, files_.read(position_of(number), {bytes, unit_bytes()}));
    if (found) {
      placed = load_placed_unit(type_, bytes, number);
    }
  }
  return placed;
}

Result<std::size_t> ConsumeQueue::read(std::int64_t offset, Unit* out, std::size_t n) {
  if (type_ == QueueType::kBatch) [[unlikely]] {
    return offset < 0 || offset >= max_offset() ? Result<std::size_t>(std::size_t{0})
                                                : read_batches(offset, out, n);
  }
  std::uint8_t bytes[256 * kUnitBytes];
  TENON_TRY(const std::size_t count,
            copy_units(offset, {bytes, std::min<std::size_t>(sizeof bytes, n * kUnitBytes)}));
  for (std::size_t i = 0; i < count; ++i) {
    out[i] = load_unit(bytes + i * kUnitBytes);
  }
  return count;
}

}  // namespace tenon::store_file

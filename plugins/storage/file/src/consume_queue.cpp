#include "consume_queue.h"

#include <fmt/format.h>

#include <algorithm>

namespace tenon::store_file {

namespace {
/// A jump of the queue offset over more files than this is damage, not a gap: 3 million messages with
/// files of the usual size.
constexpr std::int64_t kGapFilesMax = 10;
using store_format::kFillerUnit;
}  // namespace

ConsumeQueue::ConsumeQueue(std::string topic,
                           std::uint32_t id,
                           QueueType type,
                           std::string folder,
                           std::uint64_t file_bytes,
                           QueueShared& shared)
    : topic_(std::move(topic)),
      id_(id),
      type_(type),
      shared_(shared),
      files_(std::move(folder), file_bytes, &shared.mappings) {}

Result<> ConsumeQueue::recover(const Opening& opening) {
  if (files_.empty()) {
    return ok();
  }
  TENON_TRY(QueueSurvey survey, survey_queue(files_, type_, opening));
  const std::uint64_t begin = files_.first_base();
  const std::uint64_t end = position_of(survey.end);
  // The first file stays even when empty: its name carries the queue's position.
  if (!files_.remove_from(end == begin ? end + 1 : end)) {
    return Error{Errc::kBusy, files_.folder() + " is in use"};
  }
  min_.store(number_at(begin), std::memory_order_release);
  max_.store(survey.end, std::memory_order_release);
  min_phys_.store(survey.first_phys, std::memory_order_relaxed);
  max_phys_ = survey.max_phys;
  flushed_ = opening.crashed ? begin : end;  // after a crash nobody knows what the disk has
  survey_ = std::make_unique<const QueueSurvey>(std::move(survey));
  return settle_offsets(0);
}

Result<> ConsumeQueue::settle(const Opening& opening) {
  TENON_TRY(settle_ext());
  if (survey_ == nullptr || !survey_->blank_behind) {
    TENON_TRY(erase_tail(opening.crashed));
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
  if (type_ == QueueType::kBatch) {
    return put_batch(placed);
  }
  const bool first = first_unit() >= end_unit();
  TENON_TRY(fresh ? begin_files(placed.offset) : pad_to(placed.offset));
  TENON_TRY(make_room(placed.offset));
  store_unit(tail_at_, placed.unit);
  note_written(placed.unit, placed.store_ms);
  if (first) {
    min_.store(placed.offset, std::memory_order_release);
    min_phys_.store(placed.unit.phys, std::memory_order_release);
  }
  max_.store(placed.offset + 1, std::memory_order_release);
  return ok();
}

/// A page that was written back is protected, and the next write to it faults.
void ConsumeQueue::prepare_put(std::uint32_t round) {
  if (prepared_round_.load(std::memory_order_relaxed) == round) {
    return;
  }
  prepared_round_.store(round, std::memory_order_relaxed);
  const std::uint64_t pos = position_of(end_unit());
  if (const FilePin file = files_.pin(pos)) {
    // What fails here fails again in put(), which reports it.
    static_cast<void>(io().populate(file->at(file->base() + page_down(pos - file->base())), 1));
  }
}

Result<> ConsumeQueue::repair(const PlacedUnit& there, const Unit& unit) {
  const Unit& found = there.unit;
  const bool same_tags = found.tags_code == unit.tags_code || extends(found, unit.tags_code);
  if (found.phys == unit.phys && found.bytes == unit.bytes && same_tags) {
    return ok();
  }
  forget_survey();
  const std::uint64_t pos = position_of(there.offset);
  TENON_TRY(const FilePin file, files_.pin_readable(pos));
  TENON_TRY(file->reserve(pos, pos + kUnitBytes));
  {
    const std::scoped_lock lock(repair_mutex_);
    store_unit(file->at(pos), unit);
  }
  forget_flushed(pos);
  min_phys_.store(0, std::memory_order_relaxed);  // perhaps of what stood there
  return ok();
}

bool ConsumeQueue::extends(const Unit& unit, std::int64_t tags_code) {
  if (ext_ == nullptr || !is_ext_address(unit.tags_code)) {
    return false;
  }
  FilePin pin;
  const auto more = ext_->read(unit.tags_code, pin);
  return more && more->tags_code == tags_code;
}

bool ConsumeQueue::can_reach(std::int64_t offset) const noexcept {
  return offset - max_offset() <= widest_gap();
}

std::int64_t ConsumeQueue::widest_gap() const noexcept {
  return kGapFilesMax * units_per_file();
}

Result<> ConsumeQueue::put_filler(std::int64_t number) {
  TENON_TRY(make_room(number));
  store_unit(tail_at_, kFillerUnit);
  tail_at_ += kUnitBytes;
  --room_;
  return ok();
}

Result<> ConsumeQueue::pad_to(std::int64_t offset) {
  for (std::int64_t at = max_.load(std::memory_order_relaxed); at < offset; ++at) {
    TENON_TRY(put_filler(at));
    max_.store(at + 1, std::memory_order_release);
  }
  return ok();
}

/// The first file of a queue starts at the file boundary before its first unit.
Result<> ConsumeQueue::begin_files(std::int64_t offset) {
  const std::int64_t begin = offset - offset % units_per_file();
  forget_tail();
  Result<> made = ok();
  for (std::int64_t at = begin; made && at <= offset; ++at) {
    made = at < offset ? put_filler(at) : make_room(at);
  }
  if (offset > 0) {
    forget_flushed(position_of(begin));
    if (!made) {
      cancel_ahead();
      files_.retire_from(0);
    }
  }
  return made;
}

void ConsumeQueue::forget_flushed(std::uint64_t from) {
  const std::scoped_lock lock(flush_mutex_);
  flushed_ = std::min(flushed_, from);
  ++cuts_;
}

void ConsumeQueue::begin_anew(std::int64_t offset) {
  const std::int64_t number = type_ == QueueType::kBatch ? 0 : offset;
  cancel_ahead();
  forget_survey();
  min_.store(number, std::memory_order_release);
  max_.store(number, std::memory_order_release);
  batch_min_.store(offset, std::memory_order_release);
  batch_max_.store(offset, std::memory_order_release);
  min_phys_.store(0, std::memory_order_relaxed);
  last_store_ms_.store(0, std::memory_order_relaxed);
  max_phys_ = 0;
  files_.retire_from(0);
  if (ext_ != nullptr) {
    ext_->clear();
  }
  forget_flushed(0);
}

Result<> ConsumeQueue::make_room(std::int64_t number) {
  if (room_ > 0) {
    return ok();
  }
  forget_survey();
  const std::uint64_t pos = position_of(number);
  TENON_TRY(MappedFile * file, files_.ensure(files_.base_of(pos)));
  file->expect_appends();
  // A page at a time: a full disk is an error here and not a SIGBUS at the store.
  const std::uint64_t in_file = pos - file->base();
  std::uint64_t stop = std::min(page_up(in_file + unit_bytes()), file->bytes());
  TENON_TRY(ahead_.reserve(*file, pos, file->base() + stop));
  tail_at_ = file->at(pos);
  room_ = static_cast<std::uint32_t>((stop - in_file) / unit_bytes());
  return ok();
}

void ConsumeQueue::unmap_unheld() {
  forget_tail();
  files_.unmap_unheld();
  if (ext_ != nullptr) {
    ext_->files().unmap_unheld();
  }
}

bool ConsumeQueue::take_used() noexcept {
  const bool ext_used = ext_ != nullptr && ext_->files().take_used();
  return files_.take_used() || ext_used;
}

void ConsumeQueue::cancel_ahead() {
  forget_tail();
  ahead_.cancel();
  if (ext_ != nullptr) {
    ext_->cancel_ahead();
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
  for (std::int64_t at = cut - 1; at >= file_min; --at) {
    const std::uint64_t pos = position_of(at);
    const MappedFile* file = files_.find(pos);
    if (file == nullptr) {
      return Error{Errc::kIo, "map a file of " + files_.folder()};
    }
    const Unit unit = load_unit(file->at(pos));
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
  cancel_ahead();
  forget_survey();
  const std::uint64_t cut = position_of(end);
  // The file of the cut stays, even when empty: its name carries the queue's position.
  files_.retire_from(end == 0 ? 0 : cut + 1);
  max_phys_ = max_phys;
  max_.store(end, std::memory_order_release);
  if (min_.load(std::memory_order_relaxed) >= end) {
    min_.store(end, std::memory_order_release);
    min_phys_.store(0, std::memory_order_relaxed);
  }
  TENON_TRY(settle_offsets(end == 0 ? 0 : offset));
  TENON_TRY(settle_ext());
  forget_flushed(cut);
  return erase_tail(true);
}

Result<> ConsumeQueue::settle_ext() {
  if (ext_ == nullptr) {
    return ok();
  }
  const auto begin = first_stored_unit();
  const std::uint8_t* at = nullptr;
  for (std::int64_t offset = max_offset() - 1; offset >= begin; --offset) {
    TENON_TRY(const FilePin pin, pin_unit(offset, at));
    if (!pin) {
      break;
    }
    const Unit unit = load_unit(at);
    if (!unit.is_filler()) {
      // The newest message tells; one without an extension says nothing about it.
      return is_ext_address(unit.tags_code) ? ext_->settle(unit.tags_code) : ok();
    }
  }
  if (max_offset() <= begin) {
    ext_->clear();
  }
  return ok();
}

Result<> ConsumeQueue::erase_tail(bool always) {
  const std::int64_t end = max_.load(std::memory_order_relaxed);
  const std::uint8_t* at = nullptr;
  TENON_TRY(const FilePin pin, pin_unit(end, at));
  if (!pin) {
    return ok();
  }
  const Unit next = load_unit(at);
  if (!always && next.phys == 0 && next.bytes == 0) {
    return ok();
  }
  erased_ = true;
  return pin->erase_from(position_of(end));
}

Result<> ConsumeQueue::sync_erasure(bool written) {
  if (std::exchange(erased_, false) && !written) {
    TENON_TRY(const FilePin pin, files_.pin_readable(position_of(end_unit())));
    TENON_TRY(pin ? pin->sync(pin->base(), pin->end()) : ok());
  }
  TENON_TRY(files_.sync_removals());
  return ext_ != nullptr ? ext_->files().sync_removals() : ok();
}

/// Of the first message in [number, max), to which `number` moves; the highest there is if only filler
/// follows, 0 if the unit is not there.
Result<std::uint64_t> ConsumeQueue::phys_from(std::int64_t& number, std::int64_t max) {
  const std::uint8_t* at = nullptr;
  for (; number < max; ++number) {
    TENON_TRY(const FilePin pin, pin_unit(number, at));
    if (!pin) {
      return std::uint64_t{0};
    }
    const std::shared_lock lock(repair_mutex_);
    if (const Unit unit = load_unit(at); !unit.is_filler()) {
      return unit.phys;
    }
  }
  return ~std::uint64_t{0};
}

Result<std::int64_t> ConsumeQueue::first_unit_from(std::uint64_t phys) {
  const std::int64_t max = end_unit();
  std::int64_t low = std::min(std::max(first_unit(), first_stored_unit()), max);
  if (const std::uint64_t first = min_phys(); first != 0 && first >= phys && low == first_unit()) {
    return low;  // without looking into the file
  }
  // Filler counts as what follows it.
  std::int64_t high = max;
  while (low < high) {
    const std::int64_t middle = low + (high - low) / 2;
    std::int64_t seen = middle;
    TENON_TRY(const std::uint64_t found, phys_from(seen, max));
    if (found < phys) {
      low = seen + 1;
    } else {
      high = middle;
    }
  }
  TENON_TRY(phys_from(low, max));
  return low;
}

Result<> ConsumeQueue::correct_min(std::uint64_t log_min) {
  const std::int64_t max = end_unit();
  const std::int64_t low = std::max(first_unit(), first_stored_unit());
  if (low >= max) {
    return set_first_unit(std::min(low, max));
  }
  if (low == first_unit() && min_phys() != 0 && min_phys() >= log_min) {
    return ok();
  }
  TENON_TRY(std::int64_t found, first_unit_from(log_min));
  if (found < max) {
    TENON_TRY(const std::uint64_t phys, phys_from(found, max));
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
  if (position_of(end_unit()) < end + (type_ == QueueType::kBatch ? unit_bytes() : 0)) {
    return false;
  }
  const FilePin pin = files_.pin(base);
  for (std::uint64_t pos = end; pin && pos > base; pos -= unit_bytes()) {
    if (const Unit unit = load_unit(pin->at(pos - unit_bytes())); !unit.is_filler()) {
      return unit.phys < log_min;
    }
  }
  return static_cast<bool>(pin);
}

std::uint32_t ConsumeQueue::remove_expired(std::uint64_t log_min) {
  std::uint32_t removed = 0;
  files_.reap();
  while (files_.count() > 1 && is_expired(files_.first_base(), log_min) && files_.remove_first()) {
    ++removed;
  }
  return removed;
}

Result<FilePin> ConsumeQueue::pin_unit(std::int64_t number, const std::uint8_t*& at) {
  const std::uint64_t pos = position_of(number);
  TENON_TRY(FilePin pin, files_.pin_readable(pos));
  if (pin) {
    at = pin->at(pos);
  }
  return pin;
}

Result<std::optional<PlacedUnit>> ConsumeQueue::unit_at(std::int64_t number) {
  std::optional<PlacedUnit> placed;
  if (survey_ != nullptr) [[unlikely]] {
    placed = survey_->unit_at(type_, number);
  }
  if (!placed && number >= 0 && number < end_unit()) {
    const std::uint8_t* at = nullptr;
    TENON_TRY(const FilePin pin, pin_unit(number, at));
    if (pin) {
      const std::shared_lock lock(repair_mutex_);
      placed = load_placed_unit(type_, at, number);
    }
  }
  return placed;
}

Result<std::size_t> ConsumeQueue::read(std::int64_t offset, Unit* out, std::size_t n) {
  const std::uint8_t* at = nullptr;
  const std::int64_t max = max_offset();
  if (offset < 0 || offset >= max) {
    return std::size_t{0};
  }
  if (type_ == QueueType::kBatch) [[unlikely]] {
    return read_batches(offset, out, n);
  }
  TENON_TRY(const FilePin pin, pin_unit(offset, at));
  if (!pin) {
    return std::size_t{0};
  }
  const auto in_file = static_cast<std::int64_t>((pin->end() - position_of(offset)) / kUnitBytes);
  const auto count =
      static_cast<std::size_t>(std::min({static_cast<std::int64_t>(n), in_file, max - offset}));
  const std::shared_lock lock(repair_mutex_);
  for (std::size_t i = 0; i < count; ++i) {
    out[i] = load_unit(at + i * kUnitBytes);
  }
  return count;
}

Result<Flushed> ConsumeQueue::flush(std::uint32_t least_pages) {
  const std::scoped_lock lock(flush_mutex_);
  const std::uint64_t end = position_of(end_unit());
  if (end <= flushed_ || end / kPageBytes - flushed_ / kPageBytes < least_pages) {
    return Flushed::kNothing;
  }
  if (ext_ != nullptr) {
    TENON_TRY(const bool whole, ext_->flush());
    if (!whole) {
      return Flushed::kPart;
    }
  }
  TENON_TRY(flushed_, files_.sync(flushed_, end));
  return flushed_ < end ? Flushed::kPart : Flushed::kAll;
}

Unflushed ConsumeQueue::unflushed(std::uint32_t least_pages) {
  const std::scoped_lock lock(flush_mutex_);
  const std::uint64_t end = position_of(end_unit());
  const bool enough = end > flushed_ && end / kPageBytes - flushed_ / kPageBytes >= least_pages;
  return {enough ? end : 0, cuts_};
}

Unflushed ConsumeQueue::extent() {
  const std::scoped_lock lock(flush_mutex_);
  return {position_of(end_unit()), cuts_};
}

void ConsumeQueue::mark_flushed(const Unflushed& written) {
  const std::scoped_lock lock(flush_mutex_);
  if (cuts_ == written.cuts) {
    flushed_ = std::max(flushed_, written.end);
  }
}

}  // namespace tenon::store_file

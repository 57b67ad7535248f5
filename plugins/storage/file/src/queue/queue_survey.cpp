#include "queue/queue_survey.h"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <span>
#include <utility>

#include <fcntl.h>

namespace tenon::store_file {

namespace {

using store_format::PlacedUnit;
using store_format::QueueType;
using store_format::Unit;
using Bytes = std::span<const std::uint8_t>;

/// Reads begin with a page and double: most of a queue's last file is a hole.
constexpr std::uint64_t kReadMax = 128u * 1024;

/// One file of a queue, open for a scope.
class QueueFile {
 public:
  static Result<QueueFile> open(const QueueFiles& files, std::uint64_t base) {
    QueueFile file;
    file.path_ = files.path_of(base);
    // For writing too: a store that cannot write says so at its start.
    file.fd_ = Fd(io().open(file.path_.c_str(), O_RDWR, 0));
    if (file.fd_.get() < 0) {
      return os_error("open " + file.path_, errno);
    }
    return file;
  }

  /// All of [from, to), valid until the next call.
  Result<Bytes> read(std::uint64_t from, std::uint64_t to) {
    buffer_.resize(to - from);
    for (std::size_t have = 0; have < buffer_.size();) {
      const ssize_t got = io().pread(
          fd_.get(), &buffer_[have], buffer_.size() - have, static_cast<off_t>(from + have));
      if (got > 0) {
        have += static_cast<std::size_t>(got);
      } else if (got == 0) {
        return Error{Errc::kIo, fmt::format("read {}: it ends at {}", path_, from + have)};
      } else if (errno != EINTR) {
        return os_error("read " + path_, errno);
      }
    }
    return Bytes(buffer_);
  }

  int fd() const noexcept { return fd_.get(); }

 private:
  std::string path_{};
  Fd fd_{};
  std::vector<std::uint8_t> buffer_{};
};

class Surveyor {
 public:
  Surveyor(const QueueFiles& files, QueueType type, const Opening& opening)
      : files_(files),
        type_(type),
        opening_(opening) {}

  Result<QueueSurvey> run() && {
    const std::uint64_t file_bytes = files_.file_bytes();
    std::uint64_t base = files_.last_end() - std::min<std::size_t>(files_.count(), 3) * file_bytes;
    for (; base > files_.first_base(); base -= file_bytes) {
      TENON_TRY(const bool before, may_end_before(base));
      if (!before) {
        break;
      }
    }
    return std::move(*this).run_from(base);
  }

  /// Begins with the unit at that position in the files.
  Result<QueueSurvey> run_from(std::uint64_t pos) && {
    first_ = number_at(files_.first_base());
    survey_.end = number_at(pos);
    seeks_live_ = survey_.end == first_;
    while (pos < files_.last_end() && survey_.end == number_at(pos)) {
      const std::uint64_t base = files_.base_of(pos);
      TENON_TRY(read_file(base, pos - base));
      pos = base + files_.file_bytes();
    }
    if (seeks_live_) {
      survey_.first_live = survey_.end;
    }
    return std::move(survey_);
  }

 private:
  std::int64_t number_at(std::uint64_t position) const noexcept {
    return static_cast<std::int64_t>(position / unit_bytes_);
  }

  /// Whether the end has to be looked for in the file before this one, too. A batch queue ends at the first
  /// page that a power cut took, as its units are found by searching.
  Result<bool> may_end_before(std::uint64_t base) const {
    TENON_TRY(QueueFile file, QueueFile::open(files_, base));
    TENON_TRY(const Bytes bytes, file.read(0, unit_bytes_));
    const PlacedUnit first = load_placed_unit(type_, bytes.data(), number_at(base));
    return first.unit.is_end() ||
           (type_ == QueueType::kBatch && first.unit.phys >= opening_.proven);
  }

  /// Up to its end, or that of the queue.
  Result<> read_file(std::uint64_t base, std::uint64_t from) {
    TENON_TRY(QueueFile file, QueueFile::open(files_, base));
    const std::uint64_t file_bytes = files_.file_bytes();
    std::uint64_t step = kPageBytes;
    for (; from < file_bytes; step = std::min(2 * step, kReadMax)) {
      const std::uint64_t to = std::min((from + step) / kPageBytes * kPageBytes, file_bytes);
      TENON_TRY(const Bytes bytes, file.read(from, to));
      const std::size_t taken = take_units(bytes);
      keep_tail(bytes.first(taken));
      if (const Bytes rest = bytes.subspan(taken); rest.size() >= unit_bytes_) {
        const Unit behind = store_format::load_unit(rest.data());
        survey_.blank_behind = opening_.crashed ? is_zero(rest) && is_hole_from(file.fd(), to)
                                                : behind.phys == 0 && behind.bytes == 0;
        const Bytes next =
            rest.subspan(unit_bytes_).first(std::min(unit_bytes_, rest.size() - unit_bytes_));
        survey_.damaged_behind =
            behind.is_end() && behind.phys != 0 && (behind.bytes != 0 || !is_zero(next));
        break;
      }
      from += taken;
    }
    return ok();
  }

  /// @return the bytes of the whole units that continue the queue
  std::size_t take_units(Bytes bytes) {
    std::size_t at = 0;
    for (; at + unit_bytes_ <= bytes.size(); at += unit_bytes_, ++survey_.end) {
      const PlacedUnit placed = load_placed_unit(type_, &bytes[at], survey_.end);
      if (placed.unit.is_end() || (last_batch_ && !placed.follows(*last_batch_))) {
        break;
      }
      // Trap: filler says nothing about the log; its length must not count (spec: store §13.2).
      if (!placed.unit.is_filler()) {
        note_message(placed.unit);
      }
      if (type_ == QueueType::kBatch) {
        last_batch_ = placed;
      }
    }
    return at;
  }

  void note_message(const Unit& unit) noexcept {
    // Trap: one damaged unit must not make later records look dispatched, nor earlier ones expired.
    survey_.max_phys = unit.phys + unit.bytes;
    if (opening_.vouched != nullptr && survey_.max_phys == opening_.vouched->max_phys &&
        survey_.end + 1 == number_at(opening_.vouched->entries.end)) {
      survey_.is_vouched_for = true;
    }
    if (survey_.end == first_) {
      survey_.first_phys = unit.phys;
    }
    const bool expired = unit.phys < opening_.log_min;
    const bool after_live_ones = std::exchange(live_run_, expired ? 0 : live_run_ + 1) >= 2;
    if (expired) {
      seeks_live_ = seeks_live_ || !after_live_ones;
    } else if (seeks_live_) {
      seeks_live_ = false;
      survey_.first_live = survey_.end;
      survey_.first_live_phys = unit.phys;
    }
  }

  void keep_tail(Bytes units) {
    const std::size_t most = (opening_.crashed ? QueueSurvey::kTailUnits : 1) * unit_bytes_;
    const Bytes newest = units.last(std::min(units.size(), most));
    std::vector<std::uint8_t>& tail = survey_.tail;
    const std::size_t older = std::min(tail.size(), most - newest.size());
    tail.erase(tail.begin(), tail.end() - static_cast<std::ptrdiff_t>(older));
    tail.insert(tail.end(), newest.begin(), newest.end());
  }

  const QueueFiles& files_;
  const QueueType type_;
  const Opening opening_;
  const std::uint64_t unit_bytes_ = store_format::unit_bytes_of(type_);
  QueueSurvey survey_{};
  std::int64_t first_ = 0;
  bool seeks_live_ = false;     ///< no message before survey_.end is in the log
  std::uint64_t live_run_ = 0;  ///< units in a row whose records are in the log
  std::optional<PlacedUnit> last_batch_{};
};

/// Sets first_live of an ordinary queue. It reads on from the last unit that had expired at the checkpoint.
/// @return false if a unit on the way is in doubt
Result<bool> find_first_live(const QueueFiles& files, const Opening& opening, QueueSurvey& survey) {
  constexpr std::uint64_t kUnit = store_format::kUnitBytes;
  const std::uint64_t begin = opening.vouched->begin / kUnit * kUnit;
  const std::uint64_t end = static_cast<std::uint64_t>(survey.end) * kUnit;
  std::uint64_t least = opening.vouched->min_phys;
  for (std::uint64_t pos = std::max(begin, files.first_base() + kUnit) - kUnit; pos < end;) {
    const std::uint64_t base = files.base_of(pos);
    const std::uint64_t stop =
        std::min({end, base + files.file_bytes(), pos + kPageBytes / kUnit * kUnit});
    TENON_TRY(QueueFile file, QueueFile::open(files, base));
    TENON_TRY(const Bytes bytes, file.read(pos - base, stop - base));
    for (std::size_t at = 0; pos < stop; at += kUnit, pos += kUnit) {
      const Unit unit = store_format::load_unit(&bytes[at]);
      if (unit.is_filler()) {
        continue;
      }
      const bool is_live = unit.phys >= opening.log_min;
      if (unit.is_end() || unit.phys >= survey.max_phys ||
          (pos < begin ? is_live : unit.phys < least)) {
        return false;
      }
      if (is_live) {
        survey.first_live = static_cast<std::int64_t>(pos / kUnit);
        survey.first_live_phys = unit.phys;
        return true;
      }
      least = std::max(least, unit.phys);
    }
  }
  survey.first_live = survey.end;
  survey.first_live_phys = 0;
  return survey.max_phys <= opening.log_min;
}

}  // namespace

std::optional<PlacedUnit> QueueSurvey::unit_at(QueueType type, std::int64_t number) const noexcept {
  const std::uint64_t back =
      static_cast<std::uint64_t>(end - number) * store_format::unit_bytes_of(type);
  if (number >= end || back > tail.size()) {
    return std::nullopt;
  }
  return load_placed_unit(type, &tail[tail.size() - back], number);
}

Result<QueueSurvey> survey_queue(const QueueFiles& files, QueueType type, const Opening& opening) {
  const std::uint64_t unit_bytes = store_format::unit_bytes_of(type);
  const std::uint64_t tail_bytes = QueueSurvey::kTailUnits * unit_bytes;
  const std::uint64_t end = opening.vouched != nullptr ? opening.vouched->entries.end : 0;
  if (end > files.first_base() + tail_bytes && end % unit_bytes == 0) {
    auto survey = Surveyor(files, type, opening).run_from(end - tail_bytes);
    if (survey && survey.value().is_vouched_for) {
      TENON_TRY(const bool is_sure, find_first_live(files, opening, survey.value()));
      if (is_sure) {
        return survey;
      }
    }
  }
  Opening whole = opening;
  whole.vouched = nullptr;
  return Surveyor(files, type, whole).run();
}

}  // namespace tenon::store_file

#include "integrity/integrity.h"

#include "tenon/base/crc32.h"
#include "tenon/store/record.h"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <functional>
#include <numeric>

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

namespace tenon::store_file {

namespace {

/// Further ones are still not served; they are listed when these are repaired.
constexpr std::size_t kDamagedRangesMax = 1024;
constexpr std::uint64_t kMergedRangeMax = 1u << 20;
constexpr std::uint64_t kSealStepBytes = 4u << 20;
/// Of the record after a damaged one: its position, its times and its hosts.
constexpr std::uint64_t kWitnessBytes = 84;
constexpr std::size_t kChangedBytesMax = 4;

const char* text_of_proof(Damage::Proof proof) noexcept {
  switch (proof) {
    case Damage::Proof::kBlocks:
      return "its checksum differs";
    case Damage::Proof::kRecords:
      return "a record is broken or fails its CRC";
    case Damage::Proof::kCrc:
      break;
  }
  return "the replication's checksum differs";
}

bool is_frame_sequence(std::span<const std::uint8_t> in,
                       std::uint64_t pos,
                       std::uint64_t file_end) {
  while (!in.empty()) {
    if (const auto head = store::peek_frame(in); head.kind == store::FrameKind::kBlank) {
      return head.bytes == file_end - pos;
    }
    const auto m = sound_record(in, pos, true);
    if (!m) {
      return false;
    }
    in = in.subspan(static_cast<std::size_t>(m.value().total_bytes));
    pos += static_cast<std::uint64_t>(m.value().total_bytes);
  }
  return true;
}

/// Trap: a diverged log has sound records at the same positions. Logs that agree on a record agree on
/// all before it; where none follows, only a copy that is nearly the same is believed.
bool is_of_same_log(const Damage& damage,
                    std::span<const std::uint8_t> own,
                    std::span<const std::uint8_t> copy) {
  const std::size_t bytes = damage.to - damage.from;
  if (damage.copy_to > damage.to && std::ranges::equal(own.subspan(bytes), copy.subspan(bytes))) {
    return true;
  }
  return std::transform_reduce(own.begin(),
                               own.end(),
                               copy.begin(),
                               std::size_t{0},
                               std::plus{},
                               std::not_equal_to{}) <= kChangedBytesMax;
}

}  // namespace

void Integrity::open(const std::string& root, bool ours) {
  sums_.configure(root, log_.file_bytes(), !ours);
  sealed_ = sums_.end();
  expired_below_ = 0;
  const std::scoped_lock lock(mutex_);
  damage_.clear();
  has_damage_ = false;
}

Result<> Integrity::opened(std::uint64_t scanned_from) {
  if (sealed() > log_.end()) {
    host_.log(LogLevel::kWarn,
              "the log is shorter than what was on the disk end={} was={}",
              log_.end(),
              sealed());
  }
  TENON_TRY(sums_.is_stale() ? sums_.clear() : cut(log_.end()));
  sealed_ = std::clamp(sealed(), std::min(scanned_from, log_.end()), log_.end());
  fresh_from_ = log_.end();
  unchecked_from_.reset();
  for (std::uint64_t base = log_.min(); base < log_.end() && !unchecked_from_;
       base += log_.file_bytes()) {
    BlockSum first;
    sums_.read(base, {&first, 1}, true);
    unchecked_from_ = first.bytes == 0 ? std::optional(base) : std::nullopt;
  }
  return ok();
}

Result<> Integrity::cut(std::uint64_t end) {
  ++cuts_;
  if (end < sealed() || end == 0) {
    TENON_TRY(sums_.cut(end));
    sealed_ = sums_.block_of(end);
  }
  fresh_from_ = std::min(fresh_from_.load(), end);
  const std::scoped_lock lock(mutex_);
  std::erase_if(damage_, [end](const Damage& d) { return d.to > end; });
  for (Damage& d : damage_) {
    d.copy_to = d.copy_to > end ? d.to : d.copy_to;
  }
  has_damage_ = !damage_.empty();
  return ok();
}

void Integrity::expire() {
  const std::uint64_t min = log_.min();
  if (std::exchange(expired_below_, min) == min) {
    return;
  }
  sums_.remove_below(min);
  const std::scoped_lock lock(mutex_);
  std::erase_if(damage_, [min](const Damage& d) { return d.from < min; });
  has_damage_ = !damage_.empty();
}

Result<> Integrity::seal_towards(std::uint64_t end) {
  const std::uint64_t from = std::max(sealed(), log_.min());
  std::uint64_t to = std::max(from, end);
  if (const FilePin pin = from < end ? log_.files().pin(from) : FilePin{}) {
    SegmentReader reader(*pin.get(), SegmentReader::From::kCache);
    to = std::min({end, pin->end(), sums_.block_of(from) + kSealStepBytes});
    TENON_TRY(seal(reader, sums_.block_of(from), to));
  }
  sealed_ = to;
  fresh_from_ = std::max(fresh_from_.load(), to);
  return ok();
}

Result<> Integrity::seal(SegmentReader& reader, std::uint64_t from, std::uint64_t to) {
  std::array<BlockSum, BlockSums::kPerCall> window{};
  for (; from < to; from += window.size() * kBlockBytes) {
    const auto sums = std::span(window).first(
        std::min<std::size_t>(window.size(), (to - from + kBlockBytes - 1) / kBlockBytes));
    sums_.read(from, sums, true);
    std::array<BlockSum, BlockSums::kPerCall> pending{};
    log_.pending_sums().take(from, pending);
    for (std::size_t i = 0; i < sums.size(); ++i) {
      const std::uint64_t block = from + i * kBlockBytes;
      const std::uint64_t stop = std::min(block + kBlockBytes, to);
      if (block + sums[i].bytes >= stop || first_damaged(block, stop) < stop) {
        continue;
      }
      if (block + pending[i].bytes == stop) {
        sums[i] = pending[i];
      } else if (const std::uint8_t* bytes = reader.at(block, stop - block).data();
                 sums[i].fits(bytes)) {
        sums[i] = BlockSum::of(bytes, stop - block);
      } else {
        note({.from = block, .to = block + sums[i].bytes});
      }
    }
    TENON_TRY(sums_.write(from, sums));
  }
  return ok();
}

void Integrity::note(Damage damage) {
  const FilePin pin = log_.files().pin(damage.from);
  if (!pin) {
    return;
  }
  const bool has_witness = damage.proof == Damage::Proof::kRecords &&
                           damage.to + store::kRecordMinBytes <= pin->end() &&
                           store::peek_frame({pin->at(damage.to), pin->end() - damage.to}).kind ==
                               store::FrameKind::kRecord;
  damage.copy_to = damage.to + (has_witness ? kWitnessBytes : 0);
  {
    const std::scoped_lock lock(mutex_);
    const auto next = std::ranges::upper_bound(damage_, damage.from, {}, &Damage::to);
    if (next != damage_.end() && next->from < damage.to) {
      return;
    }
    if (Damage* last = next == damage_.begin() ? nullptr : &*std::prev(next);
        last != nullptr && last->to == damage.from && last->from >= pin->base() &&
        last->proof == Damage::Proof::kBlocks && damage.proof == Damage::Proof::kBlocks &&
        damage.to - last->from <= kMergedRangeMax) {
      last->to = last->copy_to = damage.to;
      return;
    }
    if (damage_.size() >= kDamagedRangesMax) {
      return;
    }
    damage_.insert(next, damage);
    has_damage_ = true;
  }
  host_.log(
      LogLevel::kError,
      "the log is damaged, and the messages there are not served until a sound copy is found; "
      "check the disk phys={} bytes={} file={} file_offset={}: {}",
      damage.from,
      damage.to - damage.from,
      pin->path(),
      damage.from - pin->base(),
      text_of_proof(damage.proof));
}

std::uint64_t Integrity::first_damaged(std::uint64_t from, std::uint64_t to) const {
  if (!has_damage_.load(std::memory_order_relaxed)) [[likely]] {
    return to;
  }
  const std::scoped_lock lock(mutex_);
  const auto next = std::ranges::upper_bound(damage_, from, {}, &Damage::to);
  return next == damage_.end() ? to : std::clamp(next->from, from, to);
}

std::vector<Damage> Integrity::damage() const {
  const std::scoped_lock lock(mutex_);
  return damage_;
}

void Integrity::forget(const Damage& damage) {
  const std::scoped_lock lock(mutex_);
  std::erase(damage_, damage);
  has_damage_ = !damage_.empty();
}

bool Integrity::is_sound(const Damage& damage, std::span<const std::uint8_t> bytes) {
  bytes = bytes.first(damage.to - damage.from);
  switch (damage.proof) {
    case Damage::Proof::kCrc:
      return crc32(std::as_bytes(bytes)) == damage.crc;
    case Damage::Proof::kRecords:
      return is_frame_sequence(
          bytes, damage.from, log_.files().base_of(damage.from) + log_.file_bytes());
    case Damage::Proof::kBlocks:
      break;
  }
  for (std::size_t at = 0; at < bytes.size(); at += kBlockBytes) {
    BlockSum sum;
    sums_.read(damage.from + at, {&sum, 1}, true);
    if (sum.bytes != std::min<std::size_t>(kBlockBytes, bytes.size() - at) ||
        !sum.fits(&bytes[at])) {
      return false;
    }
  }
  return true;
}

/// The checksums of such a range may have been computed from the damaged bytes.
Result<> Integrity::reseal(const MappedFile& file, const Damage& damage) {
  log_.pending_sums().clear();
  SegmentReader reader(file, SegmentReader::From::kCache);
  for (std::uint64_t block = sums_.block_of(damage.from);
       block < damage.to && damage.proof != Damage::Proof::kBlocks;
       block += kBlockBytes) {
    BlockSum sum;
    sums_.read(block, {&sum, 1}, true);
    if (sum.bytes > 0) {
      sum = BlockSum::of(reader.at(block, sum.bytes).data(), sum.bytes);
      TENON_TRY(sums_.write(block, {&sum, 1}));
    }
  }
  return ok();
}

Result<> Integrity::repair(std::uint64_t phys, std::span<const std::uint8_t> copy) {
  const std::vector<Damage> all = damage();
  const auto found = std::ranges::find(all, phys, &Damage::from);
  const FilePin pin = log_.files().pin(phys);
  if (!pin || found == all.end() || found->copy_to - phys != copy.size()) {
    return Error{Errc::kNotFound, "no such range is damaged"};
  }
  SegmentReader own(*pin.get(), SegmentReader::From::kCache);
  if (!is_sound(*found, copy) || (found->proof == Damage::Proof::kRecords &&
                                  !is_of_same_log(*found, own.at(phys, copy.size()), copy))) {
    return Error{Errc::kCorrupt, "the copy is not what was stored here"};
  }
  struct stat before{};
  const bool has_age = ::fstat(pin->fd(), &before) == 0 && pin->end() <= log_.end();
  const std::size_t bytes = found->to - phys;
  const ssize_t written =
      io().pwrite(pin->fd(), copy.data(), bytes, static_cast<off_t>(phys - pin->base()));
  if (const int error = written < 0 ? errno : ENOSPC; written != static_cast<ssize_t>(bytes)) {
    return os_error("write " + pin->path(), error);
  }
  if (has_age) {  // retention goes by it
    const std::array<timespec, 2> times{before.st_atim, before.st_mtim};
    ::futimens(pin->fd(), times.data());
  }
  // Trap: a sync reports a failed write once for each open file. This one must not take that report
  // from the flusher, which uses the mapping.
  const Fd apart(io().open(pin->path().c_str(), O_RDWR, 0));
  if (apart.get() < 0 || io().fdatasync(apart.get()) != 0) {
    return os_error("sync " + pin->path(), errno);
  }
  TENON_TRY(reseal(*pin.get(), *found));
  forget(*found);
  ++repairs_;
  return ok();
}

bool Integrity::is_restored(const Damage& damage) {
  const FilePin pin = log_.files().pin(damage.from);
  for (const auto from : {SegmentReader::From::kCache, SegmentReader::From::kDisk}) {
    if (!pin ||
        !is_sound(damage,
                  SegmentReader(*pin.get(), from).at(damage.from, damage.to - damage.from))) {
      return false;
    }
  }
  if (!reseal(*pin.get(), damage)) {
    return false;
  }
  forget(damage);
  host_.log(LogLevel::kInfo, "a damaged range of the log is sound again phys={}", damage.from);
  return true;
}

std::optional<std::uint64_t> Verifier::sound_until(const std::uint8_t* at,
                                                   std::uint64_t from,
                                                   std::uint64_t to) {
  BlockSums& sums = integrity_.sums();
  std::uint64_t first_bad = integrity_.first_damaged(from, to);
  if (first_bad == from) {
    return from;  // without touching a page that may be unreadable
  }
  const std::uint64_t stop = std::min(first_bad, integrity_.sealed());
  for (std::uint64_t block = sums.block_of(from); block < stop; block += kBlockBytes) {
    if (block == last_sound_) {
      continue;
    }
    if (block < window_from_ || block >= window_to_) {
      const std::size_t count =
          std::min((std::max(to, likely_end_) - 1 - block) / kBlockBytes + 1, BlockSums::kPerCall);
      window_.resize(count);
      if (!sums.read(block, {window_.data(), count}, may_wait_)) {
        window_to_ = 0;
        return std::nullopt;
      }
      window_from_ = block;
      window_to_ = std::min(block + count * kBlockBytes, sums.segment_end(block));
    }
    const BlockSum& sum = window_[(block - window_from_) / kBlockBytes];
    checksum_gap_ = checksum_gap_ || sum.bytes < kBlockBytes;
    if (sum.fits(block < from ? at - (from - block) : at + (block - from))) {
      last_sound_ = block;
    } else if (block + sum.bytes > from) {
      integrity_.note({.from = block, .to = block + sum.bytes});
      first_bad = std::min(first_bad, std::max(block, from));
    }
  }
  return first_bad;
}

}  // namespace tenon::store_file

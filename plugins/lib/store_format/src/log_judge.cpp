#include "tenon/store_format/log_judge.h"

#include "tenon/store_format/torn.h"

#include <algorithm>
#include <utility>

namespace tenon::store_format {

namespace {
/// Of a log without manifest or checksums, this much may have missed the disk in a crash.
constexpr std::uint64_t kForeignTailBytes = 1u << 30;
}  // namespace

LogJudge::LogJudge(Segments log, const LogEvidence& evidence, bool check_crc)
    : log_(std::move(log)),
      crashed_(evidence.crashed),
      check_crc_(check_crc),
      trusted_(evidence.committed ? *evidence.committed : trusted_by(evidence)),
      synced_(std::max(evidence.sealed, evidence.manifest)) {
  if (synced_ == 0) {
    synced_ = evidence.queued - std::min(evidence.queued, kForeignTailBytes);
  }
}

/// After a clean stop all of the log is on the disk. Trap: RocketMQ does not erase what it cuts off, so
/// the last segment may have stale records behind the end, which only the other files tell from damage.
std::uint64_t LogJudge::trusted_by(const LogEvidence& evidence) const {
  const std::uint64_t proven = std::max(evidence.sealed, evidence.manifest);
  if (evidence.crashed || log_.end <= log_.begin) {
    return proven;
  }
  std::uint64_t last = log_.end - log_.bytes;
  while (last >= log_.begin + log_.bytes && !is_begun(last)) {
    last -= log_.bytes;
  }
  const std::uint64_t known = std::max(proven, evidence.queued);
  return known > log_.begin ? std::max(known, last) : last + log_.bytes;
}

bool LogJudge::is_begun(std::uint64_t segment) const {
  return !is_zero(log_.read(segment, 4));
}

/// Every record has bytes other than zero near its end. Without them the end of the log is gone.
bool LogJudge::ends_in_data(std::uint64_t from, std::uint64_t to) const {
  constexpr std::uint64_t kNear = 8;
  from = std::max(to, from + kNear) - kNear;
  return !is_zero(log_.read(from, to - from));
}

/// In this one or a later one: several in a row may be lost.
bool LogJudge::goes_on_in(std::uint64_t segment) const {
  for (std::uint64_t at = segment; at <= trusted_ && at < log_.end; at += log_.bytes) {
    if (is_begun(at)) {
      return true;
    }
  }
  for (std::uint64_t at = segment; at < std::min(trusted_, log_.end); at += log_.bytes) {
    const std::uint64_t end = at + log_.bytes;
    const std::uint64_t limit = std::min(end, trusted_);
    if ((limit < end && ends_in_data(at, limit)) || next_frame(log_.read, at, limit, end) < limit) {
      return true;
    }
  }
  return false;
}

Verdict LogJudge::at(std::span<const std::uint8_t> rest, std::uint64_t pos) const {
  using Kind = Verdict::Kind;
  const std::uint64_t segment = pos - pos % log_.bytes;
  const std::uint64_t end = segment + log_.bytes;
  const store::FrameHead head = store::peek_frame(rest);
  // A filler without its length is not whole, unless the log says otherwise.
  if (head.kind == store::FrameKind::kBlank && (head.bytes != 0 || is_begun(end))) {
    return {Kind::kFiller, end};
  }
  const std::uint64_t next = pos + head.bytes;
  if (const auto m = sound_record(rest, pos, check_crc_)) {
    const auto behind = rest.subspan(head.bytes);
    const std::size_t in_sector = (kSectorBytes - (next - segment) % kSectorBytes) % kSectorBytes;
    const bool torn = crashed_ && pos >= std::max(trusted_, synced_) &&
                      is_torn(m.value(), behind.first(std::min(in_sector, behind.size())));
    return {torn ? Kind::kTorn : Kind::kRecord, next, m.value()};
  }
  if (const auto m = sound_record(rest, pos, false)) {
    return {pos < trusted_ ? Kind::kDamage : Kind::kEnd, next, m.value()};
  }
  if (pos < trusted_) {
    const std::uint64_t limit = std::min(end, trusted_);
    const std::uint64_t found = next_frame(log_.read, pos, limit, end);
    if (found < limit || (limit < end ? ends_in_data(pos, limit) : goes_on_in(end))) {
      return {Kind::kDamage, found};
    }
  }
  return {Kind::kEnd, pos};
}

}  // namespace tenon::store_format

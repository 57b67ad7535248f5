#include "integrity/scrubber.h"

#include "base/turn.h"

#include "tenon/base/endian.h"
#include "tenon/store/record.h"

#include <algorithm>
#include <chrono>
#include <fstream>

namespace tenon::store_file {

namespace {
constexpr std::uint64_t kNsPerMs = 1'000'000;
constexpr std::uint64_t kScrubStepBytes = 1u << 20;
constexpr std::int64_t kFirstPassMs = 60'000;  ///< a start has enough to read
constexpr std::uint64_t kSuspicionNs = 60'000 * kNsPerMs;
constexpr std::uint64_t kLateReportNs = 5000 * kNsPerMs;
constexpr std::uint64_t kRushAgainNs = 600'000 * kNsPerMs;
constexpr std::uint64_t kSealAtStopBytes = 4ull << 30;
}  // namespace

void Scrubber::start(Hooks hooks) {
  hooks_ = std::move(hooks);
  hooks_.forget_queues();
  pass_.reset();
  urgent_walk_.reset();
  to_seal_ = 0;
  stamped_ = false;
  stopping_ = false;
  thread_ = std::thread([this] { run(); });
}

void Scrubber::stop() {
  stopping_ = true;
  if (thread_.joinable()) {
    waker_.wake();
    thread_.join();
  }
}

void Scrubber::seal_rest() {
  if (!hooks_.dispatched) {
    return;
  }
  stamped_ = true;  // the checkpoint of the stop follows
  const std::uint64_t end =
      std::min(hooks_.dispatched(), std::max(integrity_.sealed(), log_.min()) + kSealAtStopBytes);
  const auto lock = integrity_.lock();
  while (integrity_.sealed() < end && seal(end)) {
  }
}

void Scrubber::suspect(std::uint64_t phys) {
  const std::uint64_t now_ns = host_.mono_ns();
  const std::uint64_t base = log_.files().base_of(phys);
  std::unique_lock lock(mutex_);
  // The reader may have taken its entry before the mend. If the damage is real, it comes again.
  const bool may_be_late = now_ns < late_until_ns_;
  std::erase_if(suspected_ns_, [&](const auto& one) { return one.second + kRushAgainNs < now_ns; });
  if (may_be_late || suspected_ns_.emplace(base, now_ns).second) {
    urgent_.insert(base);
    waker_.wake();
  }
  if (!may_be_late && suspected_until_ns_.exchange(now_ns + kSuspicionNs) <= now_ns) {
    lock.unlock();
    host_.log(
        LogLevel::kError,
        "a consume queue entry or its record is damaged, and its consumers wait; if it is not "
        "rebuilt or repaired, stop the broker and run tenon store repair near_phys={}",
        phys);
  }
}

void Scrubber::end_suspicion() {
  const std::scoped_lock lock(mutex_);
  suspected_until_ns_ = 0;
  suspected_ns_.clear();
  late_until_ns_ = host_.mono_ns() + kLateReportNs;
}

void Scrubber::revisit(std::uint64_t phys) {
  end_suspicion();
  const std::scoped_lock lock(mutex_);
  urgent_.insert(log_.files().base_of(phys));
  waker_.wake();
}

void Scrubber::run() {
  store::prepare_thread("store-scrub");
  wake_up_gently();
  const auto after_ms = [this](std::int64_t ms) {
    return host_.mono_ns() + static_cast<std::uint64_t>(ms) * kNsPerMs;
  };
  pass_due_ns_ = after_ms(std::min(options_.scrub_interval_ms, kFirstPassMs));
  std::uint64_t seal_due_ns = after_ms(options_.checksum_interval_ms);
  std::uint64_t step_due_ns = 0;
  while (!stopping_) {
    if (host_.mono_ns() >= seal_due_ns) {
      seal_due_ns = after_ms(options_.checksum_interval_ms);
      seal_round();
    }
    if (urgent_step()) {
      std::this_thread::yield();
      continue;
    }
    std::uint64_t due_ns = seal_due_ns;
    if (options_.scrub_rate > 0) {
      if (!pass_ && host_.mono_ns() >= pass_due_ns_) {
        pass_due_ns_ = after_ms(options_.scrub_interval_ms);
        begin_pass();
      }
      if (pass_ && host_.mono_ns() >= step_due_ns) {
        step_due_ns = host_.mono_ns();
        step_due_ns += pass_step() * 1000 * kNsPerMs / options_.scrub_rate;
      }
      due_ns = std::min(due_ns, pass_ ? step_due_ns : pass_due_ns_);
    }
    waker_.wait_for(std::chrono::nanoseconds(due_ns - std::min(due_ns, host_.mono_ns())));
  }
}

/// What was dispatched a round ago: consumers that keep up never meet a checksum.
void Scrubber::seal_round() {
  Turn turn;
  auto lock = integrity_.lock();
  integrity_.expire();
  const auto is_due = [this] {
    return to_seal_cuts_ == integrity_.cuts() && integrity_.sealed() < to_seal_;
  };
  while (is_due() && to_seal_ <= log_.durable() && !stopping_ && seal(to_seal_)) {
    lock.unlock();
    turn.end_if_long();
    lock.lock();
  }
  if (!is_due()) {
    to_seal_ = hooks_.dispatched();
    to_seal_cuts_ = integrity_.cuts();
  }
  if (const std::vector<Damage> all = integrity_.damage(); !all.empty()) {
    if (const Damage& one = all[rechecked_++ % all.size()]; integrity_.is_restored(one)) {
      revisit(one.from);
    }
  }
}

bool Scrubber::seal(std::uint64_t end) {
  if (!std::exchange(stamped_, true)) {
    hooks_.before_first_seal();
  }
  const auto sealed = integrity_.seal_towards(end);
  if (!std::exchange(seal_failed_, !sealed) && !sealed) {
    host_.log(
        LogLevel::kWarn, "checksums cannot be written, trying again: {}", sealed.error().detail);
  }
  return !seal_failed_;
}

/// @return false: nothing is urgent
bool Scrubber::urgent_step() {
  if (!urgent_walk_) {
    const std::scoped_lock lock(mutex_);
    rushes_ = !urgent_.empty();
    if (!rushes_) {
      return false;
    }
    const std::uint64_t base = urgent_.extract(urgent_.begin()).value();
    urgent_walk_ = {base, base + log_.file_bytes(), integrity_.cuts()};
    hooks_.forget_queues();  // the damage may be newer
  }
  if (step(*urgent_walk_) == 0) {
    urgent_walk_.reset();
    hooks_.forget_queues();
    if (suspects_queue_damage()) {
      pass_due_ns_ = 0;  // the entry's record may be anywhere
    }
  }
  return true;
}

void Scrubber::begin_pass() {
  constexpr std::uint64_t kDaySeconds = 86'400;
  const auto lock = integrity_.lock();
  pass_ = {passes_ == 0 ? load_position() : 0, integrity_.settled_end(), integrity_.cuts()};
  const std::uint64_t bytes = pass_->end - std::min(pass_->end, log_.min());
  const auto seconds =
      std::max(kDaySeconds, static_cast<std::uint64_t>(options_.scrub_interval_ms / 1000));
  if (bytes / options_.scrub_rate > seconds) {
    host_.log(
        LogLevel::kWarn,
        "a scrub of this log takes longer than scrub_interval, so damage is found late; raise "
        "scrub_rate hours={} needed_rate={}",
        bytes / options_.scrub_rate / 3600,
        bytes / seconds + 1);
  }
}

/// @return the bytes that it has read
std::uint64_t Scrubber::pass_step() {
  Walk& walk = pass_.value();
  std::uint64_t bytes = step(walk);
  if (bytes > 0) {
    if (walk.pos % log_.file_bytes() == 0) {
      save_position(walk.pos);
    }
    return bytes;
  }
  hooks_.forget_queues();
  {
    const auto lock = integrity_.lock();
    bytes = hooks_.check_index();
  }
  if (bytes == 0) {
    pass_.reset();
    save_position(0);
    ++passes_;
  }
  return bytes;
}

/// @return the bytes that it has read; 0 at the end
std::uint64_t Scrubber::step(Walk& walk) {
  const auto lock = integrity_.lock();
  if (std::exchange(walk.cuts, integrity_.cuts()) != integrity_.cuts()) {
    walk.pos = log_.files().base_of(walk.pos);
    walk.end = log_.files().base_of(walk.end) + log_.file_bytes();
  }
  const std::uint64_t from = std::max(walk.pos, log_.min());
  const std::uint64_t dispatched = hooks_.dispatched();
  if (from >= std::min(walk.end, dispatched)) {
    return 0;
  }
  walk.pos = scrub(from, dispatched);
  scrubbed_bytes_ += walk.pos - from;
  return walk.pos - from;
}

/// @param end  a frame boundary
std::uint64_t Scrubber::scrub(std::uint64_t pos, std::uint64_t end) {
  const FilePin pin = log_.files().pin(pos);
  if (!pin) {
    return log_.files().base_of(pos) + log_.file_bytes();
  }
  const std::uint64_t from = pos;
  const std::uint64_t limit = std::min(end, pin->end());
  // What is not on the disk yet would be written out for a direct read.
  const bool on_disk = from + 2 * kScrubStepBytes <= log_.durable() || pin->end() <= log_.durable();
  SegmentReader reader(*pin.get(),
                       on_disk ? SegmentReader::From::kDisk : SegmentReader::From::kCache);
  Verifier verifier(integrity_, true);
  while (pos < std::min(limit, from + kScrubStepBytes)) {
    pos = scrub_frame(reader, verifier, pos, limit);
  }
  if (verifier.has_checksum_gap() && !seal_failed_) {
    if (!std::exchange(stamped_, true)) {
      hooks_.before_first_seal();
    }
    // What fails is tried again in the next pass.
    static_cast<void>(integrity_.seal(
        reader, integrity_.sums().block_of(from), std::min(pos, integrity_.sealed())));
  }
  return pos;
}

/// @return where the next one begins
std::uint64_t Scrubber::scrub_frame(SegmentReader& reader,
                                    Verifier& verifier,
                                    std::uint64_t pos,
                                    std::uint64_t limit) {
  const auto has_sound_blocks = [&](std::uint64_t to) {
    bool sound = true;
    for (std::uint64_t from = pos; from < to; from += kScrubStepBytes) {
      const auto bytes = reader.at(from, std::min(to - from, kScrubStepBytes));
      const std::uint64_t stop = from + bytes.size();
      sound = verifier.sound_until(bytes.data(), from, stop) == stop && sound;
    }
    return sound;
  };
  const auto head = reader.at(pos, store::kBlankBytes);
  const std::uint64_t length =
      head.size() < store::kBlankBytes ? 0 : load_be<std::uint32_t>(head.data());
  if (store::peek_frame(head).kind == store::FrameKind::kBlank &&
      (length == 0 || pos + length == reader.file().end())) {
    has_sound_blocks(limit);
    return limit;
  }
  if (length > 0 && pos + length <= limit) {
    if (const auto m = sound_record(reader.at(pos, length), pos, options_.check_crc)) {
      if (has_sound_blocks(pos + length) && hooks_.check_record(m.value())) {
        end_suspicion();
      }
      return pos + length;
    }
  }
  const std::uint64_t next = reader.next_frame(pos, limit);
  if (has_sound_blocks(next)) {
    integrity_.note({.from = pos, .to = next, .proof = Damage::Proof::kRecords});
  }
  return next;
}

/// A broker that is restarted often gets through its log too, and finds known damage again at once.
void Scrubber::save_position(std::uint64_t pos) const {
  if (const std::vector<Damage> all = integrity_.damage(); !all.empty()) {
    pos = pos == 0 ? all.front().from : std::min(pos, all.front().from);
  }
  std::ofstream(integrity_.sums().directory() + "/scrubbed") << pos << '\n';
}

std::uint64_t Scrubber::load_position() const {
  std::uint64_t pos = 0;
  std::ifstream(integrity_.sums().directory() + "/scrubbed") >> pos;
  return pos < log_.end() ? log_.files().base_of(pos) : 0;
}

}  // namespace tenon::store_file

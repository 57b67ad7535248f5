// Dispatch: from the log to the queues, to the host's arrivals and to the key index.
#include "arrival.h"
#include "prefetch.h"
#include "store.h"
#include "turn.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

namespace tenon::store_file {

namespace {
constexpr std::uint32_t kIndexStep = 64;
constexpr std::size_t kIndexLookAhead = 4;  ///< records
constexpr auto kPollMin = std::chrono::milliseconds(5);
constexpr auto kPollMax = std::chrono::milliseconds(200);
constexpr auto kRolePause = std::chrono::microseconds(200);
constexpr auto kRetryPause = std::chrono::seconds(1);

/// Neighbours are mostly of one size: this is near the properties of one and the head of the next.
[[gnu::always_inline]] inline void prefetch_later_record(std::span<const std::uint8_t> rest,
                                                         std::size_t bytes) noexcept {
  if (const std::size_t later = bytes * kIndexLookAhead;
      later >= 2 * kCacheLineBytes && later + kCacheLineBytes < rest.size()) {
    prefetch_for_read(&rest[later - 2 * kCacheLineBytes], 4 * kCacheLineBytes);
  }
}

}  // namespace

void Store::wait_dispatch_role() noexcept {
  for (int tries = 0; !take_dispatch_role(); ++tries) {
    if (tries < 100) {
      std::this_thread::yield();
    } else {
      std::this_thread::sleep_for(kRolePause);  // who has it waits for the disk, or catches up
    }
  }
}

bool Store::dispatch_one(ConsumeQueue& queue,
                         tenon_queue handle,
                         const PlacedUnit& placed,
                         tenon_bytes properties) {
  tenon_arrival& arrival = arrivals_[arrival_count_];
  describe_arrival(queue, handle, placed, properties, arrival);
  const auto put_extended = [&] {
    PlacedUnit extended = placed;
    extended.unit.tags_code = extend_unit(queue, arrival, placed.unit.bytes);
    return queue.put(extended);
  };
  const auto put = options_.queue_ext ? put_extended() : queue.put(placed);
  if (!put) [[unlikely]] {
    index_failed(put.error());
    return false;
  }
  last_dispatch_ms_.store(placed.store_ms, std::memory_order_release);
  if (host_.wants_arrivals() && ++arrival_count_ == arrivals_.size()) {
    flush_arrivals(placed.unit.phys + placed.unit.bytes);
  }
  return true;
}

std::int64_t Store::extend_unit(ConsumeQueue& queue,
                                const tenon_arrival& entry,
                                std::uint32_t bytes) {
  if (queue.ext() == nullptr || entry.phys + bytes <= queue.max_phys() ||
      entry.queue_offset < queue.max_offset()) {
    return entry.tags_code;  // the queue has this one: put() will ignore it
  }
  bitmap_.resize(options_.bitmap_bytes);
  host_.index_bits(entry, bitmap_.data(), bitmap_.size());
  ExtUnit unit{entry.tags_code, entry.store_ms, bitmap_};
  if (std::all_of(bitmap_.begin(), bitmap_.end(), [](std::uint8_t b) { return b == 0xff; })) {
    unit.bitmap = {};  // says nothing; RocketMQ keeps none then
  }
  const auto address = queue.ext()->put(unit);
  if (!address) {
    if (!ext_error_.exchange(true)) {
      host_.log(LogLevel::kError,
                "queue extension cannot be written, going on without: {}",
                address.error().detail);
    }
    return entry.tags_code;
  }
  ext_error_.store(false, std::memory_order_relaxed);
  return address.value();
}

void Store::flush_arrivals(std::uint64_t dispatched) {
  dispatched_.store(dispatched, std::memory_order_release);
  const std::size_t n = arrival_count_;
  arrival_count_ = 0;
  host_.arrivals(arrivals_.data(), n);
}

void Store::index_failed(const Error& error) {
  if (!queue_error_.exchange(true)) {
    host_.log(LogLevel::kError, "consume queue cannot be written, trying again: {}", error.detail);
  }
}

/// A record that is not of the appender's own hand: recovery, replica, visible limit.
Result<> Store::dispatch_record(const proto::MessageView& m, std::uint64_t phys) {
  if (!store::has_queue_entry(m.sys_flag)) {
    return ok();
  }
  if (!store::is_readable_topic(m.topic) || m.queue_id < 0 || m.queue_offset < 0 ||
      m.queue_offset > store_format::kQueueOffsetMax) {
    host_.log(LogLevel::kWarn,
              "record of an impossible queue is not dispatched; tenon store dump shows it phys={} "
              "topic_bytes={} queue_id={} queue_offset={}",
              phys,
              m.topic.size(),
              m.queue_id,
              m.queue_offset);
    return ok();
  }
  const Unit unit{
      phys, static_cast<std::uint32_t>(m.total_bytes), store::stored_tags_code(m, host_)};
  if (m.topic == plugin::kDeletionsTopic) [[unlikely]] {
    TENON_TRY(dispatch_deletions(phys));  // first: who finds its entry finds the queues gone
  }
  // A light queue is a topic of its own: its offsets stay when the topic of a record is deleted.
  if (const auto id = static_cast<std::uint32_t>(m.queue_id); is_wanted(m.topic, id, unit)) {
    tenon_queue handle = 0;
    ConsumeQueue* queue = queues_.find_or_create(m.topic, id, handle);
    if (queue == nullptr) {
      return too_many_queues();
    }
    TENON_TRY(dispatch_entry(*queue, handle, m.queue_offset, unit, m));
  }
  return dispatch_light_record(m, unit);
}

/// A queue offset has no checksum: a damaged one may name the place of a record that is sound. The order
/// of the log tells whose place it is, then who was there first.
/// @param there  what the queue has at that offset
Result<bool> Store::is_place_of_another(ConsumeQueue& queue,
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
  if (found && found->phys > phys && is_record_of(queue, offset, *found)) {
    return true;  // the topic was removed and made again since: the queue is that of the new one
  }
  TENON_TRY(const auto previous, queue.unit_at(offset - 1));
  const std::optional<Unit> before = message_of(previous);
  bool taken = before && before->phys >= phys && is_record_of(queue, offset - 1, *before);
  if (!taken && found && found->phys < phys) {
    taken = (!before || before->phys < found->phys) && is_record_of(queue, offset, *found);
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

/// Recovery: a record lies before the first entry of its queue, or behind a gap, if files were lost.
/// @return kGap if the queue misses messages that lie before the scan
Result<> Store::check_ends(ConsumeQueue& queue, const PlacedUnit& placed) {
  const std::uint64_t phys = placed.unit.phys;
  if (phys >= opening_.proven && placed.offset < queue.min_offset()) {
    TENON_TRY(const auto first, queue.unit_at(queue.first_unit()));
    if (first && phys < first->unit.phys) {
      return restart_queue(queue, placed.offset);  // the scan brings all that it had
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

/// Recovery of a batch queue, whose units cannot be mended one by one: cuts it at the unit of this offset
/// if that does not say what its record says. The scan brings the units from there on again.
Result<> Store::cut_if_unsound(ConsumeQueue& queue, const PlacedUnit& wanted) {
  TENON_TRY(const std::int64_t number, queue.number_of(wanted.offset));
  TENON_TRY(const auto there, queue.unit_at(number));
  if (!there || *there == wanted) {
    return ok();
  }
  // A queue offset has no checksum: a damaged one may name the place of another record.
  const bool expired = there->unit.phys < log_.files().first_base();
  const bool of_another = there->unit.phys != wanted.unit.phys &&
                          (expired || is_record_of(queue, there->offset, there->unit));
  return of_another ? ok() : queue.cut_units(number);
}

/// One of the queue units of such a record.
Result<> Store::dispatch_entry(ConsumeQueue& queue,
                               tenon_queue handle,
                               std::int64_t offset,
                               Unit unit,
                               const proto::MessageView& m) {
  const tenon_bytes properties{reinterpret_cast<const std::uint8_t*>(m.properties.data()),
                               m.properties.size()};
  const bool own = m.topic == queue.topic();
  PlacedUnit placed{unit, offset, own ? offsets_taken_by(m, queue.type()) : 1, m.store_ms};
  const bool inner =
      own && (m.sys_flag & proto::sys_flag::kInnerBatch) != 0 && proto::InnerBatch(m).count() > 0;
  if (is_active() || phase_.load(std::memory_order_relaxed) == Phase::kClosing) {
    queues_.relieve();
    TENON_TRY(follow_offset(queue, placed, own));
    if (queue.max_phys() != 0 && !queue.can_reach(offset)) [[unlikely]] {
      host_.log(LogLevel::kError,
                "record is not dispatched, its queue offset is far beyond the end of its queue "
                "phys={} queue={}/{} queue_offset={} next_offset={}",
                unit.phys,
                queue.topic(),
                queue.id(),
                offset,
                queue.max_offset());
      return ok();
    }
    if (inner ? !dispatch_inner(queue, handle, placed, m.body)
              : !dispatch_one(queue, handle, placed, properties)) {
      return Error{Errc::kIo, "write a consume queue"};
    }
    return ok();
  }
  TENON_TRY(check_ends(queue, placed));
  TENON_TRY(follow_offset(queue, placed, own));
  if (!own && offset < queue.max_offset() && unit.phys >= queue.max_phys()) {
    return ok();
  }
  if (queue.type() == QueueType::kBatch) {
    TENON_TRY(cut_if_unsound(queue, placed));
  } else if (unit.phys >= opening_.proven && offset < queue.max_offset()) {
    last_dispatch_ms_.store(m.store_ms, std::memory_order_relaxed);
    TENON_TRY(const auto there, queue.unit_at(offset));
    if (!there) {
      return ok();  // its file has expired
    }
    TENON_TRY(const bool taken, is_place_of_another(queue, *there, unit.phys));
    if (taken) {
      return ok();
    }
    return inner ? recover_parts(queue, placed, m.body) : queue.repair(*there, unit);
  }
  if (options_.queue_ext && !inner) {
    tenon_arrival arrival{};
    describe_arrival(queue, handle, placed, properties, arrival);
    placed.unit.tags_code = extend_unit(queue, arrival, unit.bytes);
  }
  auto put = inner ? put_inner(queue, placed, m.body) : queue.put(placed);
  if (!put && put.error().code == Errc::kCorrupt) {
    host_.log(LogLevel::kError, "record is not dispatched: {}", put.error().detail);
    return ok();
  }
  last_dispatch_ms_.store(m.store_ms, std::memory_order_relaxed);
  return put;
}

/// The short way for the ordinary records that follow `previous` in its queue, as those of a batch do.
/// A replica hashes their keys in the same pass. @return how far it came
std::uint64_t Store::pump_run(MappedFile& file,
                              const proto::MessageView& previous,
                              std::uint64_t pos,
                              std::uint64_t limit) {
  constexpr std::size_t kRunMaxRecords = 256;
  const std::uint64_t begin = pos;
  const auto names_same_queue_id = [&] {
    return pos + store::kRecordMinBytes <= limit &&
           load_be<std::int32_t>(file.at(pos) + proto::kRecordQueueIdAt) == previous.queue_id;
  };
  if (!names_same_queue_id() || !is_active() || previous.topic == store::kScheduleTopic ||
      previous.topic == plugin::kDeletionsTopic) {
    return pos;
  }
  tenon_queue handle = 0;
  ConsumeQueue* const queue =
      queues_.find(previous.topic, static_cast<std::uint32_t>(previous.queue_id), handle);
  if (queue == nullptr || queue->max_phys() != pos ||
      origins_.hides(queue->topic(), queue->id(), pos)) {
    return pos;
  }
  const bool hashes = options_.key_index && pos < raw_end_.load();
  const store::KeyHasher hasher(previous.topic);
  run_keys_.clear();
  std::size_t count = 0;
  for (proto::MessageView m; count < kRunMaxRecords && names_same_queue_id(); ++count) {
    const std::span rest(file.at(pos), limit - pos);
    if (!proto::decode_message(std::as_bytes(rest), m) || m.topic != previous.topic ||
        m.queue_offset != queue->max_offset() || m.queue_offset > store_format::kQueueOffsetMax ||
        !store::has_one_queue_entry(m.sys_flag)) {
      break;
    }
    const auto bytes = static_cast<std::uint32_t>(m.total_bytes);
    prefetch_later_record(rest, bytes);
    const store::IndexedProperties indexed(m.properties);
    if (indexed.names_lmqs ||
        !dispatch_one(*queue,
                      handle,
                      {{pos, bytes, indexed.tags_code()}, m.queue_offset, 1, m.store_ms},
                      {rest.data() + bytes - m.properties.size(), m.properties.size()})) {
      break;
    }
    if (hashes) {
      run_keys_.add(indexed, hasher, pos, m.store_ms);
    }
    pos += bytes;
  }
  if (hashes) {
    copied_keys_.offer(begin, pos, count, [this](KeyGroup& keys) { std::swap(keys, run_keys_); });
  }
  return pos;
}

/// Dispatches frames of one file; returns how far it came.
std::uint64_t Store::pump_file(MappedFile& file, std::uint64_t pos, std::uint64_t limit) {
  while (pos < limit && pos < file.end()) {
    const std::span<const std::uint8_t> rest{file.at(pos),
                                             static_cast<std::size_t>(file.end() - pos)};
    const store::FrameHead head = store::peek_frame(rest);
    if (head.kind == store::FrameKind::kBlank) {
      return file.end();
    }
    if (head.kind == store::FrameKind::kRecord && pos + head.bytes > limit) {
      return pos;
    }
    const auto m = head.kind == store::FrameKind::kRecord
                       ? store::parse_record(rest.first(head.bytes), false)
                       : Result<proto::MessageView>(Error{Errc::kCorrupt, "unknown magic"});
    if (!m) {
      if (replica_.load(std::memory_order_relaxed) || pos < raw_end_.load()) {
        queue_error_.store(true);
        if (std::exchange(stuck_at_, pos) != pos) {
          host_.log(LogLevel::kError,
                    "replicated record is unreadable, and nothing from there on is served; cut the "
                    "log there or copy it anew phys={} file={}: {}",
                    pos,
                    file.path(),
                    m.error().detail);
        }
        return pos;  // a replica waits for better bytes (spec: store §12)
      }
      const std::uint64_t stop = std::min(limit, file.end());
      host_.log(LogLevel::kError,
                "unreadable record, skipping to the end of the file; stop the broker and run tenon "
                "store repair file={} phys={} skipped_bytes={}: {}",
                file.path(),
                pos,
                stop - pos,
                m.error().detail);
      return stop;
    }
    if (const auto done = dispatch_record(m.value(), pos); !done) {
      if (done.error().code != Errc::kNotReady) {
        index_failed(done.error());
      }
      return pos;
    }
    pos = pump_run(file, m.value(), pos + head.bytes, std::min(limit, file.end()));
  }
  return pos;
}

std::uint64_t Store::dispatch_limit() const noexcept {
  return std::min(log_.frame_end(),
                  (shows_only_synced() ? synced_ : visible_limit_).load(std::memory_order_acquire));
}

/// Before their sends are acknowledged, so that a producer can read what it has sent. Not for long: who
/// has the dispatch role may be waiting for this sync to end.
void Store::dispatch_synced() {
  constexpr int kTries = 250;
  for (int tries = 0; pump() == Pumped::kRoleTaken; ++tries) {
    if (tries == kTries) {
      follower_waker_.wake();
      return;
    }
    std::this_thread::sleep_for(kRolePause);
  }
}

/// One round of dispatch.
Store::Pumped Store::pump() {
  if (dispatched_.load(std::memory_order_acquire) >= dispatch_limit()) {
    return Pumped::kNothing;
  }
  if (!take_dispatch_role()) {
    return Pumped::kRoleTaken;
  }
  queue_error_.store(false, std::memory_order_relaxed);
  const std::uint64_t begin = std::max(dispatched_.load(std::memory_order_relaxed), log_.min());
  std::uint64_t pos = begin;
  while (pos < dispatch_limit()) {
    const FilePin pin = log_.files().pin(pos);
    if (!pin) {
      break;
    }
    const std::uint64_t next = pump_file(*pin.get(), pos, dispatch_limit());
    flush_arrivals(next);
    if (next == pos) {
      break;
    }
    pos = next;
  }
  give_dispatch_role();
  if (pos != begin) {
    publish(TENON_CHANGED_DISPATCHED);
  }
  return pos != begin ? Pumped::kMoved : Pumped::kNothing;
}

/// Reads the keys of a few records from `pos` on into key_group_. @return how far it came
std::uint64_t Store::collect_keys(std::uint64_t pos, std::uint64_t limit) {
  key_group_.clear();
  FilePin pin = log_.files().pin(pos);
  // Trap: a file below the minimum counts until its name is gone: a crash before that brings it back.
  if (!pin && pos < log_.min()) {
    pos = log_.min();
    pin = log_.files().pin(pos);
  }
  for (std::uint32_t i = 0; pin && i < kIndexStep && pos < limit && pos < pin->end(); ++i) {
    const std::span<const std::uint8_t> rest{pin->at(pos),
                                             static_cast<std::size_t>(pin->end() - pos)};
    const store::FrameHead head = store::peek_frame(rest);
    if (head.kind == store::FrameKind::kBlank) {
      pos = pin->end();
      break;
    }
    prefetch_later_record(rest, head.bytes);
    const auto m = sound_record(rest, pos, false);
    if (!m) {  // the scrubber adds its keys after a repair
      pos = SegmentReader(*pin.get(), SegmentReader::From::kCache)
                .next_frame(pos, std::min(limit, pin->end()));
      break;
    }
    if (options_.key_index) {
      KeyIndex::collect(m.value(), key_group_);
    }
    pos += head.bytes;
  }
  return pos;
}

/// Feeds the key index with a few records. True if something moved.
bool Store::index_some() {
  const std::scoped_lock lock(index_step_mutex_);
  const std::uint64_t begin = indexed_.load(std::memory_order_relaxed);
  const std::uint64_t limit = dispatched_.load(std::memory_order_acquire);
  if (begin >= limit) {
    return false;
  }
  KeyHandover& handover = begin < raw_end_.load() ? copied_keys_ : key_handover_;
  const KeyHandover::KeyRange* const next = handover.first_from(begin);
  const bool hashed = next != nullptr && next->from == begin && next->to <= limit;
  const bool is_ahead = next != nullptr && next->from > std::max(begin, log_.min());
  std::uint64_t pos = hashed ? handover.take_first(key_group_)
                             : collect_keys(begin, is_ahead ? std::min(limit, next->from) : limit);
  if (const auto added = index_.insert(key_group_); !added) {
    if (!index_error_.exchange(true)) {
      host_.log(LogLevel::kError, "key index cannot be written: {}", added.error().detail);
    }
    pos = key_group_.records.front().phys;
  } else {
    index_error_.store(false, std::memory_order_relaxed);
  }
  pos = std::min(pos, limit);
  if (pos != begin) {
    const std::scoped_lock notify(indexed_mutex_);
    indexed_.store(pos, std::memory_order_release);
    indexed_cv_.notify_all();
  }
  return pos != begin;
}

bool Store::is_drained() const noexcept {
  const std::uint64_t dispatched = dispatched_.load(std::memory_order_acquire);
  return (dispatched >= dispatch_limit() || dispatched == waits_at_.load()) &&
         indexed_.load(std::memory_order_acquire) >= dispatched;
}

void Store::run_follower() {
  store::prepare_thread("store-follow");
  auto pause = kPollMin;
  std::chrono::steady_clock::time_point give_up{};
  Turn turn;
  while (true) {
    const Pumped pumped = pump();
    bool moved = pumped == Pumped::kMoved;
    for (int i = 0; i < 64 && index_some(); ++i) {
      moved = true;
      if (visible_limit_.load(std::memory_order_relaxed) != TENON_NO_LIMIT) {
        pump();  // consumers do not wait for keys
      }
      turn.end_if_long();  // each key may cost a page fault
    }
    if (stop_follower_.load(std::memory_order_acquire)) {
      // What is not dispatched at a stop costs a recovery: try, but not for ever.
      const auto now = std::chrono::steady_clock::now();
      if (give_up == std::chrono::steady_clock::time_point{}) {
        give_up = now + std::chrono::seconds(30);
      }
      if (is_drained() || (!moved && (queue_error_ || index_error_)) || now > give_up) {
        return;
      }
    }
    if (moved) {
      pause = kPollMin;
      turn.end_if_long();
      continue;
    }
    if (queue_error_.load(std::memory_order_relaxed) ||
        index_error_.load(std::memory_order_relaxed)) {
      follower_waker_.wait_for(kRetryPause);
    } else if (pumped == Pumped::kRoleTaken && visible_limit_.load() != TENON_NO_LIMIT) {
      follower_waker_.wait_for(kRolePause);  // who has it may not have seen the limit move
    } else {
      follower_waker_.wait_for(pause);
      pause = std::min(pause * 2, kPollMax);
    }
    turn = {};
  }
}

}  // namespace tenon::store_file

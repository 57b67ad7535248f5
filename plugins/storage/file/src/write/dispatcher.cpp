#include "write/dispatcher.h"

#include "base/prefetch.h"
#include "base/turn.h"
#include "integrity/queue_entries.h"
#include "queue/arrival.h"

#include "tenon/proto/batch_positions.h"
#include "tenon/store/light_queues.h"

#include <algorithm>
#include <chrono>
#include <utility>

namespace tenon::store_file {

namespace {
constexpr auto kPollMin = std::chrono::milliseconds(5);
constexpr auto kPollMax = std::chrono::milliseconds(200);
constexpr auto kRetryPause = std::chrono::seconds(1);

}  // namespace

bool Dispatcher::dispatch_one(ConsumeQueue& queue,
                              tenon_queue handle,
                              const PlacedUnit& placed,
                              tenon_bytes properties) {
  tenon_arrival& arrival = arrivals_[arrival_count_];
  describe_arrival(queue, handle, placed, properties, arrival);
  const auto put_extended = [&]() TENON_REQUIRES(dispatch_role) {
    PlacedUnit extended = placed;
    extended.unit.tags_code = extend_unit(queue, arrival, placed.unit.bytes);
    return queue.put(extended);
  };
  const auto put = options_.queue_ext ? put_extended() : queue.put(placed);
  if (!put) [[unlikely]] {
    index_failed(put.error());
    return false;
  }
  newest_ms_.store(placed.store_ms, std::memory_order_release);
  if (host_.wants_arrivals() && ++arrival_count_ == arrivals_.size()) {
    flush_arrivals(placed.unit.phys + placed.unit.bytes);
  }
  return true;
}

bool Dispatcher::dispatch_inner(ConsumeQueue& queue,
                                tenon_queue handle,
                                const PlacedUnit& placed,
                                const proto::MessageView& m) {
  const bool whole = proto::is_packed_batch(m) && host_.takes_whole_batches(m.topic);
  if (whole && queue.type() == QueueType::kBatch) {
    return dispatch_inner(queue, handle, placed, {}, whole);
  }
  const proto::PlainEntries entries(m);
  const bool done = dispatch_inner(queue, handle, placed, entries.bytes(), whole);
  // The arrivals of a compressed batch point into `entries`.
  if (!whole && arrival_count_ > 0 && entries.bytes().data() != m.body.data()) {
    flush_arrivals(done ? placed.unit.phys + placed.unit.bytes : placed.unit.phys);
  }
  return done;
}

bool Dispatcher::dispatch_inner(ConsumeQueue& queue,
                                tenon_queue handle,
                                const PlacedUnit& placed,
                                std::span<const std::byte> body,
                                bool whole,
                                const BatchNotes* notes) {
  if (const auto put = put_inner(queue, placed, body); !put) [[unlikely]] {
    index_failed(put.error());
    return false;
  }
  newest_ms_.store(placed.store_ms, std::memory_order_release);
  if (!host_.wants_arrivals()) {
    return true;
  }
  std::uint32_t index = whole ? static_cast<std::uint32_t>(placed.count - 1) : 0;
  const std::uint32_t flags = TENON_INNER | (whole ? std::uint32_t{TENON_WHOLE_BATCH} : 0);
  const auto announce = [&](std::int64_t tags_code, std::span<const std::byte> properties) {
    assume_dispatch_role();
    tenon_arrival& next = arrivals_[arrival_count_];
    describe_arrival(queue,
                     handle,
                     placed,
                     {reinterpret_cast<const std::uint8_t*>(properties.data()), properties.size()},
                     next);
    next.flags = flags;
    next.queue_offset = placed.offset + index;
    next.phys = static_cast<std::uint64_t>(proto::position_in_batch(
        static_cast<std::int64_t>(placed.unit.phys), placed.unit.bytes, index++));
    next.tags_code = tags_code;
    if (++arrival_count_ == arrivals_.size()) {
      flush_arrivals(placed.unit.phys + placed.unit.bytes);
    }
  };
  if (whole) {
    announce(0, {});
    return true;
  }
  if (notes != nullptr) {
    for (const BatchNotes::Message& m : notes->messages) {
      announce(m.tags_code, body.first(m.bytes).last(m.properties_bytes));
      body = body.subspan(m.bytes);
    }
    return true;
  }
  proto::BatchReader reader(body);
  for (proto::BatchEntry entry; reader.next(entry);) {
    announce(proto::tags_code_of(entry.properties), as_bytes(entry.properties));
  }
  return true;
}

std::int64_t Dispatcher::extend_unit(ConsumeQueue& queue,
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

void Dispatcher::flush_arrivals(std::uint64_t dispatched) {
  dispatched_.store(dispatched, std::memory_order_release);
  const std::size_t n = arrival_count_;
  arrival_count_ = 0;
  host_.arrivals(arrivals_.data(), n);
}

void Dispatcher::publish(std::uint32_t changed) {
  tenon_progress p{};
  p.size = sizeof p;
  p.changed = changed;
  p.end = log_.end();
  p.durable = log_.durable();
  p.dispatched = dispatched_.load(std::memory_order_acquire);
  p.min_phys = log_.min();
  host_.progress(p);
}

void Dispatcher::index_failed(const Error& error) {
  if (!queue_error_.exchange(true)) {
    host_.log(LogLevel::kError, "consume queue cannot be written, trying again: {}", error.detail);
  }
}

/// A record that is not of the appender's own hand: recovery, replica, visible limit.
Result<> Dispatcher::dispatch_record(const proto::MessageView& m, std::uint64_t phys) {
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

/// One of the queue units of such a record.
Result<> Dispatcher::dispatch_entry(ConsumeQueue& queue,
                                    tenon_queue handle,
                                    std::int64_t offset,
                                    Unit unit,
                                    const proto::MessageView& m) {
  const tenon_bytes properties{reinterpret_cast<const std::uint8_t*>(m.properties.data()),
                               m.properties.size()};
  const bool own = m.topic == queue.topic();
  const PlacedUnit placed{unit, offset, own ? offsets_taken_by(m, queue.type()) : 1, m.store_ms};
  const bool inner =
      own && (m.sys_flag & proto::sys_flag::kInnerBatch) != 0 && proto::inner_message_count(m) > 0;
  if (replay_ != nullptr) {
    return replay_->put_entry(queue, handle, placed, m, inner);
  }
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
  if (inner ? !dispatch_inner(queue, handle, placed, m)
            : !dispatch_one(queue, handle, placed, properties)) {
    return Error{Errc::kIo, "write a consume queue"};
  }
  return ok();
}

/// A slave that catches up does not make all the lite topics that its master has deleted since.
bool Dispatcher::awaits_deletions(std::string_view name, std::uint64_t phys) {
  if (!store::is_lite(name) || !status_.is_active() ||
      queues_.light_count() <= store::light_limit(options_.light_queues_max)) {
    return false;
  }
  const std::scoped_lock lock(told_mutex_);
  if (phys >= deletions_told_to_) {
    waits_at_ = phys;
  }
  return phys >= deletions_told_to_;
}

/// The units of a record in the log, by the offsets it carries.
Result<> Dispatcher::dispatch_light_record(const proto::MessageView& m, const Unit& unit) {
  const store::LightTexts texts = store::light_texts(m.properties);
  if (texts.offsets.empty() || !store::are_light_names(texts.queues)) {
    return ok();
  }
  Result<> done = ok();
  const bool whole = store::for_each_light(texts, [&](std::string_view name, std::int64_t offset) {
    assume_dispatch_role();
    tenon_queue handle = 0;
    const bool wanted = done && offset <= store_format::kQueueOffsetMax &&
                        is_wanted(name, store::kLightQueueId, unit);
    if (wanted && awaits_deletions(name, unit.phys)) {
      done = Error{Errc::kNotReady, "the master's deletions are not known"};
      return;
    }
    ConsumeQueue* queue =
        wanted ? queues_.find_or_create(name, store::kLightQueueId, handle) : nullptr;
    if (queue != nullptr &&
        (offset >= queue->max_offset() || ((unit.phys >= queue->max_phys() || !status_.is_open()) &&
                                           store::enters_light_queues(m.topic)))) {
      done = dispatch_entry(*queue, handle, offset, unit, m);
    }
  });
  if (!whole && !light_misfit_.exchange(true)) {
    host_.log(LogLevel::kWarn,
              "INNER_MULTI_QUEUE_OFFSET of a record does not match its INNER_MULTI_DISPATCH: it is "
              "in its own queue, perhaps in no LMQ (said once) phys={}",
              unit.phys);
  }
  return done;
}

/// The short way for the ordinary records that follow `previous` in its queue, as those of a batch do.
/// A replica hashes their keys in the same pass. @return how far it came
std::uint64_t Dispatcher::pump_run(MappedFile& file,
                                   const proto::MessageView& previous,
                                   std::uint64_t pos,
                                   std::uint64_t limit) {
  constexpr std::size_t kRunMaxRecords = 256;
  const std::uint64_t begin = pos;
  const auto names_same_queue_id = [&] {
    return pos + store::kRecordMinBytes <= limit &&
           load_be<std::int32_t>(file.at(pos) + proto::kRecordQueueIdAt) == previous.queue_id;
  };
  if (!names_same_queue_id() || !status_.is_active() || previous.topic == store::kScheduleTopic ||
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
  const bool hashes = options_.key_index && pos < log_.raw_end();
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
    indexer_.copied_keys().offer(begin, pos, count, [this](KeyGroup& keys) {
      assume_dispatch_role();
      std::swap(keys, run_keys_);
    });
  }
  return pos;
}

/// Dispatches frames of one file; returns how far it came.
std::uint64_t Dispatcher::pump_file(MappedFile& file, std::uint64_t pos, std::uint64_t limit) {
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
      if (status_.is_replica() || pos < log_.raw_end()) {
        queue_error_.store(true);
        if (std::exchange(stuck_at_, pos) != pos) {
          host_.log(LogLevel::kError,
                    "replicated record is unreadable, and nothing from there on is served; "
                    "truncate the log there or copy it again phys={} file={}: {}",
                    pos,
                    file.path(),
                    m.error().detail);
        }
        return pos;  // a replica waits for better bytes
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

std::uint64_t Dispatcher::dispatch_limit() const noexcept {
  return std::min(log_.written(),
                  (shows_only_synced() ? synced_ : visible_limit_).load(std::memory_order_acquire));
}

/// Before their sends are acknowledged, so that a producer can read what it has sent. Not for long: who
/// has the dispatch role may be waiting for this sync to end.
void Dispatcher::dispatch_synced() {
  constexpr int kTries = 250;
  for (int tries = 0; pump() == Pumped::kRoleTaken; ++tries) {
    if (tries == kTries) {
      waker_.wake();
      return;
    }
    std::this_thread::sleep_for(DispatchRole::kPause);
  }
}

/// One round of dispatch.
Dispatcher::Pumped Dispatcher::pump() {
  if (dispatched_.load(std::memory_order_acquire) >= dispatch_limit()) {
    return Pumped::kNothing;
  }
  if (!role_.take()) {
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
  role_.give();
  if (pos != begin) {
    publish(TENON_CHANGED_DISPATCHED);
  }
  return pos != begin ? Pumped::kMoved : Pumped::kNothing;
}

bool Dispatcher::is_drained() const noexcept {
  const std::uint64_t dispatched = dispatched_.load(std::memory_order_acquire);
  return (dispatched >= dispatch_limit() || dispatched == waits_at_.load()) &&
         indexer_.indexed() >= dispatched;
}

void Dispatcher::run() {
  store::prepare_thread("store-follow");
  auto pause = kPollMin;
  std::chrono::steady_clock::time_point give_up{};
  Turn turn;
  while (true) {
    const Pumped pumped = pump();
    bool moved = pumped == Pumped::kMoved;
    for (int i = 0; i < 64 && indexer_.index_some(dispatched_); ++i) {
      moved = true;
      if (visible_limit_.load(std::memory_order_relaxed) != TENON_NO_LIMIT) {
        pump();  // consumers do not wait for keys
      }
      turn.end_if_long();  // each key may cost a page fault
    }
    if (stopping_.load(std::memory_order_acquire)) {
      // What is not dispatched at a stop costs a recovery: try, but not for ever.
      const auto now = std::chrono::steady_clock::now();
      if (give_up == std::chrono::steady_clock::time_point{}) {
        give_up = now + std::chrono::seconds(30);
      }
      if (is_drained() || (!moved && (has_error() || indexer_.has_error())) || now > give_up) {
        return;
      }
    }
    if (moved) {
      pause = kPollMin;
      turn.end_if_long();
      continue;
    }
    if (has_error() || indexer_.has_error()) {
      waker_.wait_for(kRetryPause);
    } else if (pumped == Pumped::kRoleTaken && visible_limit_.load() != TENON_NO_LIMIT) {
      waker_.wait_for(DispatchRole::kPause);  // who has it may not have seen the limit move
    } else {
      waker_.wait_for(pause);
      pause = std::min(pause * 2, kPollMax);
    }
    turn = {};
  }
}

void Dispatcher::start() {
  TENON_CHECK(!thread_.joinable(), "the dispatcher runs already");
  stopping_.store(false);
  thread_ = std::thread([this] { run(); });
}

void Dispatcher::stop() {
  stopping_.store(true, std::memory_order_release);
  if (thread_.joinable()) {
    waker_.wake();
    thread_.join();
  }
}

void Dispatcher::set_visible_limit(std::uint64_t phys) {
  if (visible_limit_.exchange(phys) != phys && status_.is_active()) {
    waker_.wake();
  }
}

void Dispatcher::set_replay(Replay* replay) {
  TENON_CHECK(!status_.is_open() && (replay_ == nullptr) != (replay == nullptr),
              "one recovery at a time, of a closed store");
  replay_ = replay;
  if (replay != nullptr) {
    waits_at_ = TENON_NO_LIMIT;
  }
}

void Dispatcher::begin_at(std::uint64_t phys, std::int64_t newest_ms) {
  TENON_CHECK(phys <= log_.end(), "dispatch begins at {}, the log ends at {}", phys, log_.end());
  dispatched_.store(phys);
  newest_ms_.store(newest_ms);
  stuck_at_ = TENON_NO_LIMIT;
  queue_error_.store(false);
}

void Dispatcher::cut_to(std::uint64_t phys) {
  TENON_CHECK(phys == log_.end(), "dispatch is truncated at {}, the log at {}", phys, log_.end());
  forget_deletions_told(phys);
  dispatched_.store(std::min(dispatched(), phys), std::memory_order_release);
  if (std::exchange(stuck_at_, TENON_NO_LIMIT) != TENON_NO_LIMIT) {
    queue_error_.store(false);
  }
}

}  // namespace tenon::store_file

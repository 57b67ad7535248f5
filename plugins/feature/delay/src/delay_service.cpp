#include "delay_service.h"

#include "level_carry.h"

#include "tenon/base/check.h"
#include "tenon/base/clock_jumps.h"
#include "tenon/base/log.h"
#include "tenon/base/worker_pool.h"
#include "tenon/feature/holds.h"
#include "tenon/feature/keep_running.h"
#include "tenon/feature/log.h"
#include "tenon/feature/put.h"
#include "tenon/proto/message.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

namespace tenon::feature {
namespace {

using namespace std::chrono_literals;

constexpr std::int64_t kScanPeriodMs = 100;
constexpr auto kDelayIdlePeriod = 1000ms;  ///< nothing waits: an arrival wakes earlier
/// Slices of one level in a round; then the others have their turn, and the watermarks are waited for.
constexpr int kSlicesPerRound = 64;
constexpr auto kRoundWait = 3000ms;
/// Deliveries wait for a carry. The next round of retention goes on.
constexpr std::uint64_t kLevelCarryNs = 500'000'000;
/// A record that cannot be read for so long gets a stand-in.
constexpr std::uint64_t kUnreadablePatienceNs = 3'000'000'000;
constexpr std::string_view kLacked = "only another member may have its next message";

DelayOffsets offsets_of(const Checkpoint& checkpoint) {
  DelayOffsets offsets;
  for (std::size_t i = 0; i + 1 < checkpoint.values.size(); i += 2) {
    if (checkpoint.values[i] <= kDelayLevelMax) {
      offsets[static_cast<std::int32_t>(checkpoint.values[i])] = checkpoint.values[i + 1];
    }
  }
  return offsets;
}

/// A failure of the storage's own says nothing about the record, however long it lasts.
bool storage_fails(const Log& log, const tenon_extent& extent) {
  tenon_view view{};
  tenon_hold hold{};
  std::uint64_t next_file = 0;
  const tenon_status status = log.fetch_each(&extent, 1, 0, &view, &next_file, &hold);
  if (hold.release != nullptr) {
    hold.release(hold.owner, hold.id);
  }
  return status == TENON_INTERNAL || status == TENON_NOMEM;
}

}  // namespace

DelayService::DelayService(Broker& broker, const DelayLevels& levels)
    : broker_(broker),
      clock_(broker),
      levels_(levels),
      log_(broker.log()),
      file_(broker.store_root() / "config" / "delayOffset.json"),
      checkpoints_(broker.api(), "delay", 0) {}

Result<> DelayService::load() {
  return file_.load([this](std::string_view text) -> Result<> {
    TENON_TRY(auto table, proto::decode_delay_offset_table(text));
    const std::scoped_lock lock(mutex_);
    saved_ = std::move(table);
    shown_ = saved_.offsets;
    return ok();
  });
}

void DelayService::start(std::uint64_t log_end) {
  stopping_.store(false);
  thread_ = start_thread("delay", [this, hints = correct_file(log_end)] {
    keep_running("delay", stopping_, [&] {
      if (recover(hints)) {
        run();
      }
    });
  });
}

void DelayService::stop() {
  {
    const std::scoped_lock lock(mutex_);
    stopping_.store(true);
  }
  wake_.notify_all();
  if (thread_.joinable()) {
    thread_.join();
  }
  const std::scoped_lock round(round_mutex_);
  recovered_ = false;
}

/// A position that is ahead of its queue has to go before the queue grows beyond it, and with it the
/// proof that it is wrong.
DelayHints DelayService::correct_file(std::uint64_t log_end) {
  const Checkpoints::Start begin = checkpoints_.start();
  DelayHints hints;
  if (begin.from) {
    hints.known = offsets_of(*begin.from);
    hints.position = begin.from->at.position;
  }
  hints.log_end = log_end;
  hints.level_count = std::max(levels_.max_level(), kLevelsLookedFor);
  DelayOffsets ends;
  for (std::int32_t level = 1; level <= hints.level_count; ++level) {
    if (const tenon_queue queue = find_delay_queue(log_, level); queue != 0) {
      ends[level] = log_.bounds(queue).max_offset;
    }
  }
  // A queue whose messages had all expired may have begun at 0 again.
  const bool restarted = std::erase_if(hints.known, [&](const auto& known) {
                           const auto end = ends.find(known.first);
                           return end == ends.end() || known.second > end->second;
                         }) > 0;
  hints.position = restarted ? 0 : hints.position;
  lower_saved(begin.log_changed || restarted ? hints.known : ends);
  const std::scoped_lock lock(mutex_);
  hints.claimed = shown_ = saved_.offsets;
  return hints;
}

void DelayService::lower_saved(const DelayOffsets& limits) {
  {
    const std::scoped_lock lock(mutex_);
    for (auto& [level, offset] : saved_.offsets) {
      const auto found = limits.find(level);
      const std::int64_t limit = found == limits.end() ? 0 : found->second;
      if (offset > limit) {
        log_warn("broker",
                 "the log does not confirm the saved position of a delay level, it is set back "
                 "level={} saved={} now={}",
                 level,
                 offset,
                 limit);
        offset = limit;
        file_.changed();
      }
    }
  }
  if (auto written = persist(); written.has_error()) {
    log_error("broker", "delay positions not written reason=\"{}\"", written.error().detail);
  }
}

/// @return false if it was stopped meanwhile
bool DelayService::recover(DelayHints hints) {
  {
    const std::scoped_lock round(round_mutex_);
    recovered_ = false;
  }
  std::optional<DelayOffsets> found;
  for (bool told = false;; told = true) {
    hints.now_ms = clock_.wall_ms();
    found = recover_delay_offsets(log_, levels_, hints, stopping_);
    if (found) {
      break;
    }
    if (!told && !stopping_.load()) {
      log_error("broker",
                "delayed messages wait: a queue of {} cannot be read, it is tried again each "
                "second; check the disk and the limit of open files",
                proto::kScheduleTopic);
    }
    std::unique_lock lock(mutex_);
    if (wake_.wait_for(lock, kDelayIdlePeriod, [this] { return stopping_.load(); })) {
      return false;
    }
  }
  lower_saved(*found);
  for (std::int32_t level = 1; level <= levels_.max_level(); ++level) {
    found->try_emplace(level, 0);
  }
  const std::scoped_lock round(round_mutex_);
  state_.clear();
  for (const auto& [number, next] : *found) {
    const tenon_queue queue = find_delay_queue(log_, number);
    state_.push_back({.number = number, .queue = queue, .next = next});
    if (const std::int64_t left = log_.bounds(queue).max_offset - next;
        number > levels_.max_level() && left > 0) {
      log_warn("broker",
               "message_delay_level has no such level any more, its messages are still delivered "
               "level={} pending={}",
               number,
               left);
    }
  }
  point_.reset();
  appended_ = false;
  recovered_ = true;
  return true;
}

void DelayService::run() {
  for (;;) {
    // Not a store: the look at the queue must see the arrivals whose mark this takes away.
    arrived_.exchange(false, std::memory_order_acq_rel);
    std::unique_lock round(round_mutex_);
    next_due_ms_ = clock_.wall_ms() + kScanPeriodMs;
    Left left = Left::kNothing;
    for (Level& level : state_) {
      left = std::max(left, deliver_level(level));
      count(level.number);
    }
    if (!settle()) {
      left = Left::kWaiting;
    }
    // Java looks every 100 ms; here the head that is due next is waited for, and the clock may be
    // set meanwhile.
    std::chrono::milliseconds period = left == Left::kDue ? 0ms : kDelayIdlePeriod;
    if (left == Left::kWaiting) {
      period = std::chrono::milliseconds(
          std::clamp<std::int64_t>(next_due_ms_ - clock_.wall_ms(), 0, kScanPeriodMs));
    }
    round.unlock();
    std::unique_lock lock(mutex_);
    wake_.wait_for(lock, period, [&] {
      return stopping_.load() ||
             (left == Left::kNothing && arrived_.load(std::memory_order_acquire));
    });
    if (stopping_.load()) {
      return;
    }
  }
}

/// Waits for the watermarks once for all puts of a round; only then do positions move for others.
/// @return false if they have not moved
bool DelayService::settle() {
  TENON_CHECK(recovered_, "a checkpoint has positions that the log has not confirmed");
  if (point_ && point_->position == log_.log_bounds().frame_end) {
    TENON_CHECK(!appended_, "a level has delivered without outdating its checkpoint");
    return true;
  }
  const auto point = own_end(log_);
  // What is not known to be kept may still be committed, so it is never put again in this tenure.
  if (!point || (appended_ && !log_.await_kept(point->position))) {
    return false;
  }
  appended_ = false;
  point_ = point;
  Checkpoint checkpoint{*point, {}};
  for (const Level& level : state_) {
    if (level.next > 0) {
      checkpoint.values.insert(checkpoint.values.end(), {level.number, level.next});
    }
  }
  {
    const std::scoped_lock lock(mutex_);
    shown_ = offsets_of(checkpoint);
  }
  checkpoints_.offer(checkpoint);
  return true;
}

/// A message that is stamped in the future waits for its delay and no longer, so it neither comes early
/// nor holds up the later ones.
bool DelayService::has_to_wait(Level& level, std::int64_t store_ms, std::int64_t due_ms) const {
  level.sightings.forget_below(level.next);
  return due_ms > clock_.wall_ms() &&
         due_ms - level.sightings.waited_ms(steady_ms(clock_)) > store_ms;
}

DelayService::Left DelayService::deliver_level(Level& level) {
  TENON_CHECK(recovered_, "a level delivers before the log has told its position");
  if (level.queue == 0) {
    level.queue = find_delay_queue(log_, level.number);
  }
  const std::int64_t end = log_.bounds(level.queue).max_offset;
  level.sightings.note(end, steady_ms(clock_));
  if (has_to_wait(level, level.head_store_ms, level.head_due_ms) &&
      level.next >= log_.bounds(level.queue).min_offset) {
    next_due_ms_ = std::min(next_due_ms_, level.head_due_ms);
    return Left::kWaiting;
  }
  level.head_due_ms = 0;
  QueueSlice slice;
  for (int round = 0; round < kSlicesPerRound && !stopping_.load(); ++round) {
    const tenon_queue_bounds bounds = log_.group_bounds(level.queue);
    if (level.next < bounds.min_offset) {
      log_error("broker",
                "delayed messages have expired from the log before their time; keep it for longer "
                "than the longest delay level={} count={}",
                level.number,
                bounds.min_offset - level.next);
      broker_.count_deleted({}, proto::kScheduleTopic, bounds.min_offset - level.next);
      level.next = bounds.min_offset;
    }
    if (level.next >= bounds.max_offset) {
      return Left::kNothing;
    }
    if (!read_entries(log_, level.queue, level.next, slice)) {
      held_up(level, log_.lacks_records() ? kLacked : "its queue cannot be read", TENON_IO);
      return Left::kWaiting;
    }
    TENON_CHECK(slice.first >= level.next, "a level goes back, and would repeat deliveries");
    level.next = slice.first;
    for (std::size_t i = 0; i < slice.n; ++i) {
      if (!deliver_next(level, slice.entries[i])) {
        return Left::kWaiting;
      }
      ++level.next;
      level.failing_since_ns.reset();
      point_.reset();
    }
  }
  return Left::kDue;
}

/// @return whether the level goes on behind the entry
bool DelayService::deliver_next(Level& level, const tenon_index_entry& entry) {
  Records reader(log_);
  const tenon_extent extent{entry.phys, entry.bytes, 0};
  if (!reader.fetch({&extent, 1})) {
    return give_way(level, entry);
  }
  const auto message = reader.record(0);
  if (!message && log_.lacks_records()) {
    held_up(level, kLacked, TENON_IO);
    return false;
  }
  if (!message) {
    log_error("broker",
              "a delayed message is passed over, its record is gone level={} offset={} "
              "phys={}",
              level.number,
              level.next,
              entry.phys);
    return true;
  }
  const std::int64_t due_ms = delay_due_ms(levels_, level.number, entry, message->store_ms);
  if (has_to_wait(level, message->store_ms, due_ms)) {
    level.head_store_ms = message->store_ms;
    level.head_due_ms = due_ms;
    next_due_ms_ = std::min(next_due_ms_, due_ms);
    return false;
  }
  const auto original = original_of(log_, *message, reader);
  if (const tenon_status status =
          original ? deliver_original(level, *original) : deliver(level, *message);
      status < 0) {
    // The others pass by themselves: a change of role, a topic that is being deleted, a long tail.
    if (status == TENON_FULL || status == TENON_IO || status == TENON_NOMEM) {
      held_up(level, "the store takes nothing: is the disk full?", status);
    }
    return false;
  }
  appended_ = true;
  return true;
}

/// @return whether a stand-in has taken the place of this entry, whose record cannot be read
bool DelayService::give_way(Level& level, const tenon_index_entry& entry) {
  const bool lasts =
      level.next == level.behind_damage || held_up(level, "its record cannot be read", TENON_IO);
  const std::int64_t due_ms = std::max<std::int64_t>(entry.tags_code, 0);
  const DelayEntry own{level.number, level.next};
  if (!lasts || has_to_wait(level, due_ms - levels_.delay_ms(level.number), due_ms) ||
      log_.lacks_records() || storage_fails(log_, {entry.phys, entry.bytes, 0}) ||
      put_stand_in(broker_, levels_, own, own) < 0) {
    return false;
  }
  log_error("broker",
            "a delayed message waits until its record is repaired, and later ones go on level={} "
            "offset={} phys={}",
            level.number,
            level.next,
            entry.phys);
  level.behind_damage = level.next + 1;
  appended_ = true;
  return true;
}

tenon_status DelayService::deliver_original(const Level& level, const Original& original) {
  if (original.message) {
    return deliver(level, *original.message);
  }
  if (!original.has_expired) {
    return put_stand_in(broker_, levels_, original.entry, {level.number, level.next});
  }
  log_error("broker",
            "a damaged delayed message has expired before it was repaired level={} offset={}",
            original.entry.level,
            original.entry.offset);
  broker_.count_deleted({}, proto::kScheduleTopic, 1);
  return TENON_OK;
}

tenon_status DelayService::deliver(const Level& level, const proto::MessageView& message) {
  proto::MessageRecord m = copy_of(message);
  m.prepared_offset = delay_mark({level.number, level.next});
  // Trap: the stored text keeps DELAY, REAL_TOPIC and REAL_QID (broker §12.2).
  m.properties = message.properties;
  if (const std::string_view reason = restore_real_topic(m); !reason.empty()) {
    return set_aside(broker_, message, m.prepared_offset, reason);
  }
  const tenon_append_result put =
      put_message(log_, m, TENON_APPEND_COUNT, origin_of_waiting(message));
  if (put.status == kOriginEnded) {
    broker_.dropped().note(message);
    return TENON_OK;
  }
  if (is_permanent_failure(put.status)) {
    return set_aside(broker_, message, m.prepared_offset, kRefusedByStore);
  }
  if (put.status >= 0) {
    ++delivered_;
    delivered_bytes_ += put.bytes;
  }
  return put.status;
}

Reply DelayService::withdraw(Withdrawal& withdrawal) {
  const std::unique_lock round(round_mutex_, std::chrono::system_clock::now() + kRoundWait);
  if (!round.owns_lock() || !recovered_) {
    return {proto::ResponseCode::kSystemBusy, "the delay levels are busy; try again"};
  }
  for (Level& level : state_) {
    end_first(level, [&](const proto::MessageView& m, std::int64_t due_ms) {
      return !withdrawal.is_over() &&
             withdrawal.take(m, due_ms, delay_mark({level.number, level.next}));
    });
  }
  const bool more = withdrawal.is_over();
  settle();
  return withdrawal.finish(more ? "more" : "");
}

void DelayService::relieve(std::uint64_t below) {
  const std::unique_lock round(round_mutex_, std::chrono::system_clock::now() + kRoundWait);
  if (!round.owns_lock() || !recovered_) {
    return;
  }
  CarryPlan::Cut cut = planner_.plan(broker_, below, [this](CarryPlan& plan) {
    for (const Level& level : state_) {
      plan.add_queue(log_, level.queue, [&](auto from) { return std::max(from, level.next); });
    }
  });
  const std::uint64_t deadline_ns = clock_.mono_ns() + kLevelCarryNs;
  for (Level& level : state_) {
    const std::int64_t end = carry_end(log_, {level.number, level.next}, cut);
    if (level.next >= end || !has_timer(broker_)) {
      continue;
    }
    end_first(level, [&](const proto::MessageView& m, std::int64_t due_ms) {
      // One that was stamped in the future waits for its delay, and no longer.
      const std::int64_t now_ms = clock_.wall_ms();
      due_ms -= std::max<std::int64_t>(m.store_ms - now_ms, 0);
      return level.next < end && due_ms > now_ms + kCarryLeadMs && clock_.mono_ns() < deadline_ns &&
             put_into_timer(broker_, m, due_ms, {level.number, level.next});
    });
  }
  if (appended_) {
    settle();
  }
}

/// Calls end(message, due_ms) for the first messages of a level, for as long as that ends them.
template <class End>
void DelayService::end_first(Level& level, const End& end) {
  const tenon_queue queue = find_delay_queue(log_, level.number);
  QueueSlice slice;
  Records reader(log_);
  // What has expired or cannot be read is left to the deliveries, which tell of it.
  while (level.next < log_.bounds(queue).max_offset &&
         read_entries(log_, queue, level.next, slice) && slice.first == level.next) {
    for (const tenon_index_entry& entry : std::span(slice.entries).first(slice.n)) {
      const tenon_extent extent{entry.phys, entry.bytes, 0};
      const auto m = reader.fetch({&extent, 1}) ? reader.record(0) : std::nullopt;
      // A stand-in stays, because only this level can find its original.
      if (!m || delay_entry_of(m->prepared_offset) ||
          !end(*m, delay_due_ms(levels_, level.number, entry, m->store_ms))) {
        return;
      }
      ++level.next;
      level.head_due_ms = 0;
      appended_ = true;
      point_.reset();
    }
  }
}

/// Says so once for each entry. @return whether it has lasted too long for a passing trouble
bool DelayService::held_up(Level& level, std::string_view reason, tenon_status status) {
  if (!level.failing_since_ns) {
    level.failing_since_ns = clock_.mono_ns();
    log_error("broker",
              "a delay level is held up, it is tried again level={} offset={} status={} "
              "reason=\"{}\"",
              level.number,
              level.next,
              status,
              reason);
  }
  return clock_.mono_ns() - *level.failing_since_ns > kUnreadablePatienceNs;
}

/// What a level has delivered counts as pulled by a group (broker §12.2).
void DelayService::count(std::int32_t level) {
  if (delivered_ == 0) {
    return;
  }
  const std::string of_queue =
      fmt::format("{}@{}@SCHEDULE_CONSUMER", proto::kScheduleTopic, level - 1);
  const std::string of_group = fmt::format("{}@SCHEDULE_CONSUMER", proto::kScheduleTopic);
  broker_.count("QUEUE_GET_NUMS", of_queue, delivered_, delivered_);
  broker_.count("QUEUE_GET_SIZE", of_queue, delivered_bytes_, delivered_);
  broker_.count("GROUP_GET_NUMS", of_group, delivered_, delivered_);
  broker_.count("GROUP_GET_SIZE", of_group, delivered_bytes_, delivered_);
  delivered_ = delivered_bytes_ = 0;
}

void DelayService::adopted() {
  if (const auto safe = checkpoints_.safe()) {
    const std::scoped_lock lock(mutex_);
    shown_ = offsets_of(*safe);
  }
}

Result<> DelayService::adopt_offsets(std::string_view json) {
  TENON_TRY(auto table, proto::decode_delay_offset_table(json));
  {
    const std::scoped_lock lock(mutex_);
    if (table.offsets != saved_.offsets) {
      file_.changed();
    }
    saved_ = std::move(table);
    shown_ = saved_.offsets;
  }
  return persist();
}

Result<> DelayService::persist(const std::optional<Checkpoint>& safe) {
  if (safe) {
    const std::scoped_lock lock(mutex_);
    if (DelayOffsets offsets = offsets_of(*safe); offsets != saved_.offsets) {
      saved_.offsets = std::move(offsets);
      file_.changed();
    }
  }
  return file_.save_if_changed([this] {
    const std::scoped_lock lock(mutex_);
    return proto::encode(saved_, true);
  });
}

std::string DelayService::offsets_json() const {
  const std::scoped_lock lock(mutex_);
  return proto::encode(proto::DelayOffsetTable{shown_, saved_.extra}, false);
}

proto::KvTable DelayService::status() const {
  proto::KvTable table;
  const std::scoped_lock lock(mutex_);
  for (const auto& [level, offset] : shown_) {
    const std::int64_t max = level < 1 ? 0 : log_.bounds(find_delay_queue(log_, level)).max_offset;
    table["scheduleMessageOffset_" + std::to_string(level)] =
        std::to_string(offset) + "," + std::to_string(max);
  }
  return table;
}

DelayOffsets DelayService::offsets() const {
  const std::scoped_lock lock(mutex_);
  return shown_;
}

std::int64_t DelayService::pending() const {
  std::int64_t pending = 0;
  const std::scoped_lock lock(mutex_);
  for (std::int32_t level = 1; level <= std::max(levels_.max_level(), kLevelsLookedFor); ++level) {
    const tenon_queue_bounds bounds = log_.group_bounds(find_delay_queue(log_, level));
    const auto shown = shown_.find(level);
    const std::int64_t next =
        std::max(shown == shown_.end() ? 0 : shown->second, bounds.min_offset);
    pending += std::max<std::int64_t>(bounds.max_offset - next, 0);
  }
  return pending;
}

void DelayService::holds(const tenon_queue_sink& out) const {
  const auto safe = checkpoints_.safe();
  DelayOffsets next = safe ? offsets_of(*safe) : offsets();
  for (std::int32_t level = 1; level <= std::max(levels_.max_level(), kLevelsLookedFor); ++level) {
    hold_from(log_, proto::kScheduleTopic, static_cast<std::uint32_t>(level - 1), next[level], out);
  }
}

void DelayService::arrived() noexcept {
  if (!arrived_.exchange(true, std::memory_order_acq_rel)) {
    {
      const std::scoped_lock lock(mutex_);
    }  // not between the thread's look and its sleep
    wake_.notify_one();
  }
}

}  // namespace tenon::feature

#include "timer_service.h"

#include "tenon/base/check.h"
#include "tenon/base/log.h"
#include "tenon/base/worker_pool.h"
#include "tenon/feature/holds.h"
#include "tenon/feature/keep_running.h"
#include "tenon/feature/put.h"
#include "tenon/proto/command.h"
#include "tenon/proto/properties.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdlib>
#include <optional>
#include <span>
#include <system_error>
#include <utility>

namespace tenon::feature {
namespace {

using namespace std::chrono_literals;

/// With something pending the clock is looked at this often, because it may be set.
constexpr std::int64_t kLookAgainMs = 100;
constexpr auto kIdlePeriod = 1000ms;           ///< nothing is pending: an arrival wakes earlier
constexpr int kReadRounds = 512;               ///< as many entries as a round delivers
constexpr std::size_t kDeliverRound = 32'768;  ///< then the queue is read again
constexpr auto kLookWait = 3000ms;
constexpr auto kStallPause = 250ms;

/// Whether only the record's own topic is in the way: it is being deleted, or can get no queue.
bool is_held_alone(const Log& log, const tenon_record& record, tenon_status status) {
  return status == TENON_NOT_READY ||
         (status == TENON_FULL && log.open_queue(plugin::text(record.topic), record.queue_id) == 0);
}

}  // namespace

TimerService::TimerService(Broker& broker)
    : broker_(broker),
      clock_(broker),
      log_(broker.log()),
      pending_file_(broker.store_root() / "config" / "timerPending"),
      check_file_(broker.store_root() / "config" / "timercheck"),
      checkpoints_(broker.api(), "timer", 3, TENON_CHECKPOINT_LAZY),
      digest_(broker),
      queue_(log_) {}

void TimerService::start(std::uint64_t log_end, const std::optional<TimerCheck>& of_master) {
  queue_.reopen();
  if (const tenon_queue_bounds b = queue_.bounds();
      !broker_.flag("timer.timer_wheel") && b.max_offset == b.min_offset) {
    return;
  }
  start_end_ = log_end;
  behind_ = queue_.bounds().max_offset - queue_.bounds().min_offset;  // until it is rebuilt
  stopping_.store(false, std::memory_order_release);
  saved_.store(false, std::memory_order_release);
  appended_ = changed_ = snapshot_taken_ = false;
  retry_ms_ = 0;
  stalled_until_.reset();
  damage_limit_ = 0;
  phase_.store(Phase::kRebuilding);
  thread_ = start_thread(
      "timer", [this, of_master] { keep_running("timer", stopping_, [&] { run(of_master); }); });
}

void TimerService::stop() {
  {
    const std::scoped_lock lock(mutex_);
    stopping_.store(true, std::memory_order_release);
  }
  wake_.notify_all();
  if (thread_.joinable()) {
    thread_.join();
    if (saver_.joinable()) {
      saver_.join();
    }
    if (point_ && (changed_ || snapshot_taken_)) {
      snapshot();
      if (saver_.joinable()) {
        saver_.join();
      }
      if (saved_.load(std::memory_order_acquire)) {
        hand_over();
      }
    }
    point_.reset();
    wheel_ = TimerWheel(0);
    recalls_.clear();
    damaged_.clear();
    phase_.store(Phase::kOff);
    pending_.store(0, std::memory_order_relaxed);
    behind_.store(0, std::memory_order_relaxed);
  }
}

void TimerService::run(const std::optional<TimerCheck>& of_master) {
  for (bool told = false; !rebuild(of_master); told = true) {
    if (stopping_.load(std::memory_order_acquire)) {
      return;
    }
    if (!told) {
      log_error("broker",
                "timer messages wait: the queue of {} cannot be read, it is tried again each "
                "second; check the disk and the limit of open files",
                proto::kTimerTopic);
    }
    std::unique_lock lock(mutex_);
    wake_.wait_for(lock, kIdlePeriod, [this] { return stopping_.load(std::memory_order_acquire); });
  }
  while (!stopping_.load(std::memory_order_acquire)) {
    // Not a store: the look at the queue must see the arrivals whose mark this takes away.
    arrived_.exchange(false, std::memory_order_acq_rel);
    const bool more = step();
    settle(!more);
    if (snapshot_due()) {
      snapshot();
    }
    pending_.store(wheel_.size(), std::memory_order_relaxed);
    behind_.store(std::max<std::int64_t>(0, queue_.bounds().max_offset - read_offset_),
                  std::memory_order_relaxed);
    phase_.store(Phase::kRunning);
    serve_looks();
    if (more) {
      continue;
    }
    const std::int64_t next = stalled_until_ ? INT64_MAX / 2 : wheel_.next_ms();
    const auto wait = next < 0 ? kIdlePeriod
                               : std::chrono::milliseconds(std::clamp<std::int64_t>(
                                     next - clock_.wall_ms(), 0, kLookAgainMs));
    std::unique_lock lock(mutex_);
    wake_.wait_for(lock, wait, [this] {
      return stopping_.load(std::memory_order_acquire) || arrived_.load(std::memory_order_acquire);
    });
  }
}

std::optional<std::vector<TimerWheel::Place>> TimerService::soonest(TimerWheel::Place from,
                                                                    std::size_t max) {
  if (phase_.load() == Phase::kOff) {
    return std::vector<TimerWheel::Place>();
  }
  std::optional<std::vector<TimerWheel::Place>> found;
  between_steps([&] { found = wheel_.soonest(from, max); });
  return found;
}

bool TimerService::await_step() {
  // The first may come at the end of a step that was under way.
  return phase_.load() == Phase::kOff || (between_steps([] {}) && between_steps([] {}));
}

std::optional<bool> TimerService::end_early(
    TimerWheel::Place& from,
    std::size_t max,
    const std::function<Verdict(const TimerQueue::Item&)>& judge) {
  if (phase_.load() == Phase::kOff) {
    return false;
  }
  std::optional<bool> more;
  between_steps([&] {
    const std::vector<TimerWheel::Place> places = wheel_.soonest(from, max);
    std::vector<TimerWheel::Place> ended;
    std::size_t judged = 0;
    for (const TimerWheel::Place& place : places) {
      Verdict verdict = Verdict::kStop;
      const auto visit = [&](std::span<const TimerQueue::Item> items) {
        verdict = judge(items[0]);
      };
      if (!queue_.look_up({&place.second, 1}, visit) || verdict == Verdict::kStop) {
        break;
      }
      if (verdict == Verdict::kEnded) {
        ended.push_back(place);
      }
      from = {place.first, place.second + 1};
      ++judged;
    }
    if (!ended.empty()) {
      wheel_.remove(ended);
      changed_ = appended_ = true;
      point_.reset();
      ended_since_oldest_ += ended.size();
    }
    more = judged < places.size() || judged == max;
  });
  return more;
}

bool TimerService::between_steps(std::function<void()> work) {
  const auto look = std::make_shared<Look>();
  look->task = std::packaged_task<void()>(std::move(work));
  auto done = look->task.get_future();
  {
    const std::scoped_lock lock(mutex_);
    std::erase_if(looks_, [](const auto& other) { return other.expired(); });
    looks_.push_back(look);
  }
  arrived();
  done.wait_for(kLookWait);
  const std::scoped_lock lock(look->mutex);  // waits for work that has begun
  if (done.wait_for(0s) != std::future_status::ready) {
    look->task = {};
    return false;
  }
  done.get();
  return true;
}

void TimerService::serve_looks() {
  std::unique_lock lock(mutex_);
  const auto looks = std::exchange(looks_, {});
  lock.unlock();
  for (const auto& wanted : looks) {
    if (const auto look = wanted.lock()) {
      if (const std::scoped_lock running(look->mutex); look->task.valid()) {
        look->task();
      }
    }
  }
}

/// Stored again well before the file of the last storing expires.
std::int64_t TimerService::roll_window_ms() const noexcept {
  return std::min(broker_.number("timer.timer_roll_window_sec") * 1000, carry_after_ms(broker_));
}

Result<> TimerService::advance_digest() {
  const auto safe = checkpoints_.safe();
  return safe ? digest_.advance(*safe) : ok();
}

/// @return false if it was stopped or the queue cannot be read now
bool TimerService::rebuild(const std::optional<TimerCheck>& of_master) {
  const std::uint64_t begun = clock_.mono_ns();
  point_.reset();
  recalls_.clear();
  TimerHints hints{.check = load_timer_check(check_file_),
                   .point = load_timer_point(check_file_),
                   .latest_ms = load_timer_latest_ms(check_file_),
                   .of_master = of_master,
                   .checkpoint = checkpoints_.start(),
                   .log_end = start_end_,
                   .roll_ms = roll_window_ms(),
                   .now_ms = clock_.wall_ms()};
  if (auto loaded = load_timer_pending(pending_file_); loaded.has_value()) {
    hints.snapshot = std::move(loaded).value();
  } else if (loaded.error().code != Errc::kNotFound) {
    log_warn("broker",
             "{} is not used, pending timer messages are searched in the log reason=\"{}\"",
             pending_file_.string(),
             loaded.error().detail);
  }
  const auto rebuilt = rebuild_timers(log_, queue_, digest_, std::move(hints), stopping_);
  if (!rebuilt) {
    return false;
  }
  const TimerRebuild& found = *rebuilt;
  std::int64_t start = clock_.wall_ms();
  for (const TimerEntry& e : found.entries) {
    start = std::min(start, e.look_ms);
  }
  // What is overdue keeps its order, so that recalls come before their messages.
  wheel_ = TimerWheel(start);
  for (const TimerEntry& e : found.entries) {
    wheel_.add(e.look_ms, e.offset);
  }
  read_offset_ = found.read_offset;
  foreign_ = found.foreign;
  changed_ = foreign_ || read_offset_ > 0;
  done_ = {oldest_pending(), read_offset_, found.done_ms};
  steady_from_ = read_offset_;
  point_ = own_end(log_);
  snapshot_end_ = log_.log_bounds().end;
  if (!found.entries.empty() || foreign_) {
    log_info("broker",
             "timer messages found pending={} of_another_broker={} took_ms={}",
             found.entries.size(),
             foreign_,
             (clock_.mono_ns() - begun) / 1'000'000u);
  }
  if (!found.entries.empty() && !broker_.flag("timer.timer_wheel")) {
    log_warn("broker",
             "timer_wheel is off: new timer messages are refused, those accepted before are still "
             "delivered pending={}",
             found.entries.size());
  }
  return true;
}

/// @return whether there is more to do now
bool TimerService::step() {
  const std::int64_t now_ms = clock_.wall_ms();
  wheel_.rewind(now_ms);
  steady_from_ = std::exchange(step_ms_, now_ms) > now_ms ? read_offset_ : steady_from_;
  // A clock that was ahead matters only while an entry of that time may be pending.
  done_.due_ms = done_.oldest >= steady_from_ ? now_ms : std::max(done_.due_ms, now_ms);
  const bool more_read = read_queue();
  if (stalled_until_ && std::chrono::steady_clock::now() < *stalled_until_) {
    return more_read;
  }
  const bool more_due = deliver_due(now_ms);
  retry_ms_ = more_due || retry_ms_ > now_ms ? retry_ms_ : 0;
  return more_due || more_read;
}

/// Waits for the watermarks once for all puts of a step, then tells how far it has come.
void TimerService::settle(bool all_done) {
  const std::uint64_t end = log_.log_bounds().frame_end;
  const auto point = point_ && point_->position == end ? point_ : own_end(log_);
  // What is not known to be kept may still be committed, so it is never put again in this tenure.
  if (!point || (appended_ && !log_.await_kept(point->position))) {
    return;
  }
  appended_ = false;
  point_ = point;
  const std::int64_t next = wheel_.next_ms();
  if (!all_done || retry_ms_ != 0 || (next >= 0 && next <= done_.due_ms)) {
    return;
  }
  if (ended_since_oldest_ >= wheel_.size() / 4 + 1 || next < 0) {
    done_.oldest = oldest_pending();
    ended_since_oldest_ = 0;
  }
  done_.read_offset = read_offset_;
  checkpoints_.offer({*point, {done_.oldest, done_.read_offset, done_.due_ms}});
}

std::int64_t TimerService::oldest_pending() const {
  std::int64_t oldest = read_offset_;
  if (wheel_.size() != 0) {
    wheel_.for_each([&](std::int64_t, std::int64_t offset) { oldest = std::min(oldest, offset); });
  }
  for (const auto& [key, recall] : recalls_) {
    oldest = std::min(oldest, recall.offset);
  }
  return oldest;
}

std::optional<TimerCheck> TimerService::check_for_slaves() const {
  const auto newest = checkpoints_.newest();
  if (!newest) {
    return std::nullopt;
  }
  const TimerDone done = timer_done_of(*newest);
  return TimerCheck{done.due_ms / kSlotMs * kSlotMs, done.read_offset};
}

bool TimerService::read_queue() {
  const std::int64_t roll_ms = roll_window_ms();
  const std::int64_t min = queue_.bounds().min_offset;
  if (min > std::max(deleted_below_, done_.oldest)) {
    std::int64_t lost = std::max<std::int64_t>(min - read_offset_, 0);
    wheel_.for_each([&](std::int64_t, std::int64_t offset) {
      lost += offset >= deleted_below_ && offset < min ? 1 : 0;
    });
    if (lost > 0) {
      log_error("broker", "retention has deleted waiting scheduled messages count={}", lost);
      broker_.count_deleted({}, proto::kTimerTopic, lost);
    }
  }
  deleted_below_ = min;
  read_offset_ = std::max(read_offset_, min);
  for (int round = 0; round < kReadRounds; ++round) {
    const std::int64_t next =
        queue_.read(read_offset_, [&](std::span<const TimerQueue::Item> items) {
          for (const TimerQueue::Item& item : items) {
            if (item.damaged) {
              wheel_.add(0,
                         item.offset);  // its time is unknown, so it is looked at until it is read
            }
            if (item.message == nullptr) {
              continue;
            }
            const std::int64_t stored_ms = item.message->store_ms;
            const auto record = read_timer_record(item.message->properties, stored_ms);
            wheel_.add(summary_of(item, record).look_ms(roll_ms), item.offset);
          }
        });
    if (next == read_offset_) {
      return false;
    }
    read_offset_ = next;
    changed_ = true;
    point_.reset();
  }
  return true;
}

/// @return whether more is due
bool TimerService::deliver_due(std::int64_t now_ms) {
  std::vector<std::int64_t> offsets;
  std::vector<std::int64_t> times;
  std::int64_t last_ms = 0;
  const std::size_t most = std::exchange(stalled_until_, std::nullopt) ? 1 : kDeliverRound;
  while (last_ms >= 0 && offsets.size() < most) {
    last_ms = wheel_.pop(now_ms, slot_);
    TENON_CHECK(slot_.empty() || last_ms <= now_ms, "the wheel gives out an entry before its time");
    offsets.insert(offsets.end(), slot_.begin(), slot_.end());
    times.resize(offsets.size(), last_ms);
  }
  TENON_CHECK(std::ranges::is_sorted(times), "a message could overtake its recall");
  const std::span<const std::int64_t> due = offsets;
  // One batch gains nothing by it, and a single millisecond is in order already.
  const bool scattered = due.size() > TimerQueue::kBatch && !std::ranges::is_sorted(due);
  const TimerQueue::Fetched fetched(
      queue_, due.first(scattered ? std::min(due.size(), 2 * kDeliverRound) : 0), stopping_);
  std::size_t at = 0;
  while (at < due.size() && !stalled_until_ && !stopping_.load(std::memory_order_acquire)) {
    // Neither a stop nor the end of a recall comes in the middle of a millisecond.
    const std::int64_t until_ms = times[std::min(at + TimerQueue::kBatch, due.size()) - 1];
    const auto end =
        static_cast<std::size_t>(std::ranges::upper_bound(times, until_ms) - times.begin());
    for (; at < end && !stalled_until_; at = std::min(at + TimerQueue::kBatch, end)) {
      const std::size_t n = std::min(TimerQueue::kBatch, end - at);
      deliver(fetched, due.subspan(at, n), std::span(times).subspan(at, n), now_ms);
    }
    forget_recalls(until_ms);
  }
  if (at == due.size() && last_ms < 0) {
    forget_recalls(now_ms);
    return false;
  }
  // After a stop or a stall the rest keeps its times, so that recalls still come before their messages.
  for (; at < due.size(); ++at) {
    put_back(times[at], due[at]);
  }
  return !stalled_until_;
}

void TimerService::put_back(std::int64_t look_ms, std::int64_t offset) {
  wheel_.rewind(look_ms);
  wheel_.add(look_ms, offset);
}

void TimerService::deliver(const TimerQueue::Fetched& fetched,
                           std::span<const std::int64_t> offsets,
                           std::span<const std::int64_t> look_ms,
                           std::int64_t now_ms) {
  changed_ = true;
  point_.reset();
  ended_since_oldest_ += offsets.size();
  const bool read = fetched.look_up(offsets, [&](std::span<const TimerQueue::Item> items) {
    deliver_items(items, look_ms, now_ms);
  });
  for (std::size_t i = 0; !read && i < offsets.size(); ++i) {
    retry_later(offsets[i], now_ms);
  }
}

void TimerService::deliver_items(std::span<const TimerQueue::Item> items,
                                 std::span<const std::int64_t> look_ms,
                                 std::int64_t now_ms) {
  std::array<std::optional<TimerRecord>, TimerQueue::kBatch> times{};
  for (std::size_t i = 0; i < items.size(); ++i) {
    const proto::MessageView* m = items[i].message;
    if (items[i].damaged) {
      wait_for_repair(items[i], now_ms);
      continue;
    }
    if (m == nullptr) {
      log_error("broker", "timer message lost, the log has it no more offset={}", items[i].offset);
      continue;
    }
    times[i] = read_timer_record(m->properties, m->store_ms);
    if (!times[i]) {
      give_up(items[i], "TIMER_OUT_MS is missing or no time", now_ms);
    } else if (!times[i]->recalled.empty() && has_ended(log_, origin_of_waiting(*m))) {
      times[i].reset();
    } else if (!times[i]->recalled.empty() && times[i]->out_ms <= now_ms) {
      recalls_[times[i]->recalled_key()] = {items[i].offset, times[i]->out_ms};
    }
  }
  records_.clear();
  origins_.clear();
  for (std::size_t i = 0; i < items.size(); ++i) {
    if (!times[i]) {
      continue;
    }
    const bool recall = !times[i]->recalled.empty();
    if ((recall ? times[i]->out_ms : times[i]->due_ms) > now_ms) {
      add_rolled(items[i], *times[i]);
    } else if (!recall && look_ms[i] < times[i]->due_ms) {
      // Its time to roll was missed. It waits for its own turn, which follows that of its recall.
      put_back(times[i]->due_ms, items[i].offset);
    } else if (!recall) {
      add_delivery(items[i], now_ms);
    }
  }
  append_batch(items, look_ms, now_ms);
}

void TimerService::wait_for_repair(const TimerQueue::Item& item, std::int64_t now_ms) {
  if (item.phys < damage_limit_) {
    log_error("broker",
              "a damaged scheduled message has expired before it was repaired offset={}",
              item.offset);
    broker_.count_deleted({}, proto::kTimerTopic, 1);
    return;
  }
  if (damaged_.insert(item.offset).second) {
    log_error("broker",
              "a scheduled message waits until its damaged record is repaired offset={} phys={}",
              item.offset,
              item.phys);
  }
  retry_later(item.offset, now_ms);
}

void TimerService::add_delivery(const TimerQueue::Item& item, std::int64_t now_ms) {
  const proto::MessageView& v = *item.message;
  proto::MessageRecord m = copy_of(v);
  m.properties = v.properties;
  if (const std::string_view reason = restore_real_topic(m); !reason.empty()) {
    give_up(item, reason, now_ms);
    return;
  }
  if (!recalls_.empty()) {
    const auto key = proto::find_property(v.properties, proto::prop::kUniqKey).value_or("");
    if (recalls_.contains(recall_key(m.topic, key))) {
      return;
    }
  }
  m.prepared_offset = ends_entry(item.offset);
  // Trap: the stored text keeps REAL_TOPIC, REAL_QID and the wish (store §19).
  std::string& text = texts_[records_.size()];
  text.assign(v.properties);
  if (text.size() + kTimerGrowthBytes <= proto::kPropertiesMaxBytes) {
    proto::append_property(text, proto::prop::kTimerEnqueueMs, std::to_string(v.store_ms));
    proto::append_property(text, proto::prop::kTimerDequeueMs, std::to_string(now_ms));
  }
  m.properties = text;
  records_.push_back(to_record(m.topic, 0, m));
  origins_.push_back(&item);
}

/// A copy at the end of the timer queue, which the log keeps for longer.
void TimerService::add_rolled(const TimerQueue::Item& item, const TimerRecord& record) {
  const proto::MessageView& v = *item.message;
  proto::MessageRecord m = copy_of(v);
  m.prepared_offset = ends_entry(item.offset);
  std::string& text = texts_[records_.size()];
  text = proto::without_property(v.properties, proto::prop::kTimerRollTimes);
  append_if_room(
      text, proto::prop::kTimerRollTimes, std::to_string(std::int64_t{record.roll_times} + 1));
  m.properties = text;
  records_.push_back(to_record(proto::kTimerTopic, 0, m));
  origins_.push_back(&item);
}

void TimerService::append_batch(std::span<const TimerQueue::Item> items,
                                std::span<const std::int64_t> look_ms,
                                std::int64_t now_ms) {
  if (records_.empty()) {
    return;
  }
  TENON_CHECK(records_.size() == origins_.size() && records_.size() <= TimerQueue::kBatch,
              "a record of the batch ends no entry");
  results_.resize(records_.size());
  std::array<Origin, TimerQueue::kBatch> origins{};
  std::ranges::transform(origins_, origins.begin(), [](const TimerQueue::Item* item) {
    return origin_of_waiting(*item->message);
  });
  log_.append(records_, results_, 0, std::span(origins).first(records_.size()));
  for (std::size_t i = 0; i < records_.size(); ++i) {
    if (results_[i].status >= 0) {
      appended_ = true;
    } else if (results_[i].status == kOriginEnded) {
      broker_.dropped().note(*origins_[i]->message);
    } else if (is_permanent_failure(results_[i].status)) {
      give_up(*origins_[i], kRefusedByStore, now_ms);
    } else if (is_held_alone(log_, records_[i], results_[i].status)) {
      retry_later(origins_[i]->offset, now_ms);
    } else {
      put_back(look_ms[static_cast<std::size_t>(origins_[i] - items.data())], origins_[i]->offset);
      stalled_until_ = std::chrono::steady_clock::now() + kStallPause;
    }
  }
}

void TimerService::give_up(const TimerQueue::Item& item,
                           std::string_view reason,
                           std::int64_t now_ms) {
  if (set_aside(broker_, *item.message, ends_entry(item.offset), reason) < 0) {
    retry_later(item.offset, now_ms);
  } else {
    appended_ = true;
  }
}

void TimerService::retry_later(std::int64_t offset, std::int64_t now_ms) {
  retry_ms_ = std::max(retry_ms_, now_ms + kLookAgainMs);
  wheel_.add(now_ms + kLookAgainMs, offset);
}

/// A recall counts until every message of its second has come.
void TimerService::forget_recalls(std::int64_t done_ms) {
  constexpr std::int64_t kKeptMs = 2000;
  if (const std::int64_t next_ms = recalls_.empty() ? -1 : wheel_.next_ms(); next_ms >= 0) {
    done_ms = std::min(done_ms, next_ms);
  }
  if (std::abs(done_ms - recalls_swept_ms_) >= kLookAgainMs) {
    recalls_swept_ms_ = done_ms;
    std::erase_if(recalls_, [&](const auto& r) { return r.second.out_ms + kKeptMs < done_ms; });
  }
}

proto::KvTable TimerService::status() const {
  proto::KvTable table;
  table["timerCongestNum"] = std::to_string(pending());
  table["timerOffsetBehind"] = std::to_string(behind_.load(std::memory_order_relaxed));
  return table;
}

void TimerService::arrived() noexcept {
  if (!arrived_.exchange(true, std::memory_order_acq_rel)) {
    {
      const std::scoped_lock lock(mutex_);
    }  // not between the thread's look and its sleep
    wake_.notify_one();
  }
}

}  // namespace tenon::feature

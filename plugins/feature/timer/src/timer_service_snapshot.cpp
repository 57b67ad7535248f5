// What the service writes to disk: snapshots of the pending timers, and the wheel for a RocketMQ 5 broker.
#include "timer_service.h"

#include "tenon/base/log.h"
#include "tenon/base/worker_pool.h"

#include <algorithm>
#include <chrono>
#include <optional>
#include <span>
#include <system_error>
#include <utility>

namespace tenon::feature {
namespace {

using namespace std::chrono_literals;

/// A snapshot is written when the log has grown by this and by kBytesPerEntry for each pending entry.
constexpr std::uint64_t kSnapshotLogBytes = 64u << 20;
constexpr std::uint64_t kBytesPerEntry = 256;
constexpr auto kSnapshotSafeWait = 5000ms;

}  // namespace

bool TimerService::snapshot_due() {
  if (!changed_ || !point_ || saving_.load(std::memory_order_acquire)) {
    return false;
  }
  return foreign_ || log_.log_bounds().end - snapshot_end_ >=
                         kSnapshotLogBytes + kBytesPerEntry * wheel_.size();
}

void TimerService::snapshot() {
  if (saver_.joinable()) {
    saver_.join();
  }
  if (log_.lacks_records()) {  // the wheel is not whole, and the records may come back
    saved_.store(false, std::memory_order_release);
    return;
  }
  const bool saved_before = saved_.exchange(false, std::memory_order_acq_rel);
  foreign_ = foreign_ && !saved_before;
  snapshot_end_ = point_->position;
  TimerPending head;
  head.log_position = point_->position;
  head.read_offset = read_offset_;
  std::int64_t oldest = read_offset_;
  wheel_.for_each([&](std::int64_t, std::int64_t offset) { oldest = std::min(oldest, offset); });
  head.check = {clock_.wall_ms() / 1000 * 1000, oldest};
  auto writer = std::make_unique<TimerPendingWriter>(pending_file_);
  auto written = writer->open(head, wheel_.size() + recalls_.size());
  if (written.has_value()) {
    wheel_.for_each(
        [&](std::int64_t due_ms, std::int64_t offset) { writer->add({due_ms, offset}); });
    for (const auto& [key, recall] : recalls_) {
      writer->add({recall.out_ms, recall.offset});
    }
    written = writer->finish();
  }
  if (written.has_error()) {
    log_error("broker", "timer state not written reason=\"{}\"", written.error().detail);
    return;
  }
  changed_ = false;
  snapshot_taken_ = true;
  head_ = head;
  head_point_ = *point_;
  head_latest_ms_ = done_.due_ms;
  saving_.store(true, std::memory_order_release);
  saver_ = start_thread("timer-save", [this, writer = std::shared_ptr(std::move(writer))] {
    commit_snapshot(*writer);
    saving_.store(false, std::memory_order_release);
  });
}

/// While it runs, the thread of the service does not touch what it uses.
void TimerService::commit_snapshot(TimerPendingWriter& writer) {
  // A file that a power failure or a new leader makes void would only take the place of a good one.
  const auto patience = log_.writable() || !log_.commits() ? kSnapshotSafeWait : 0ms;
  if (!log_.wait_safe(head_point_.position, patience) || !log_has(log_, head_point_)) {
    return;
  }
  auto written = writer.commit();
  if (written.has_value()) {
    written = save_timer_check(check_file_, head_.check, 0, head_point_, head_latest_ms_);
  }
  if (written.has_error()) {
    log_error("broker", "timer state not written reason=\"{}\"", written.error().detail);
    return;
  }
  clear_wheel_files(foreign_);
  saved_.store(true, std::memory_order_release);
}

/// A 5.x broker would deliver from an old wheel once more what we have delivered since; without it it
/// reads the timer queue from the offset in timercheck.
void TimerService::clear_wheel_files(bool foreign) {
  for (const char* name : {"timerwheel", "timerlog"}) {
    const auto path = broker_.store_root() / name;
    const auto aside = std::filesystem::path(path.string() + ".taken");
    std::error_code ec;
    if (!std::filesystem::exists(path, ec)) {
      continue;
    }
    if (foreign) {
      std::filesystem::remove_all(aside, ec);
      std::filesystem::rename(path, aside, ec);
    } else {
      std::filesystem::remove_all(path, ec);
    }
    if (ec) {
      log_error("broker", "{} not put aside reason=\"{}\"", path.string(), ec.message());
    }
  }
}

/// Trap: a 5.x broker delivers at once what it finds overdue in the queue, also what was delivered
/// already, so it must not read the queue again where there is such an entry behind the oldest
/// pending one. The files come first, then the timercheck that believes in them.
void TimerService::hand_over() {
  const std::uint64_t begun = clock_.mono_ns();
  const std::size_t pending = wheel_.size();
  if (pending == 0 ||
      static_cast<std::uint64_t>(read_offset_ - head_.check.queue_offset) == pending) {
    return;
  }
  std::vector<std::int64_t> offsets;
  offsets.reserve(pending + recalls_.size());
  wheel_.for_each([&](std::int64_t, std::int64_t offset) { offsets.push_back(offset); });
  for (const auto& [key, recall] : recalls_) {
    offsets.push_back(recall.offset);
  }
  std::sort(offsets.begin(), offsets.end());
  const std::vector<TimerUnit> last = units_at({read_offset_ - 1});
  std::vector<TimerUnit> units = units_at(std::move(offsets));
  if (last.empty() || units.empty()) {
    return;
  }
  const auto& root = broker_.store_root();
  auto written = write_timer_handover(
      root,
      timer_log_file_bytes(root / "timerlog.taken"),
      {.read_ms = head_.check.read_ms, .pending = std::move(units), .last = last.front()});
  Result<> checked =
      written.has_value()
          ? save_timer_check(
                check_file_, head_.handed_over(), written.value(), head_point_, head_latest_ms_)
          : Result<>(written.error());
  if (checked.has_error()) {
    log_error("broker", "timer wheel not written reason=\"{}\"", checked.error().detail);
    clear_wheel_files(false);
    return;
  }
  log_info("broker",
           "timer wheel written pending={} took_ms={}",
           pending,
           (clock_.mono_ns() - begun) / 1'000'000u);
}

/// Takes sorted offsets, and reads only the records that the digest lacks. The result is empty if the
/// queue cannot be read now.
std::vector<TimerUnit> TimerService::units_at(std::vector<std::int64_t> offsets) {
  std::vector<TimerUnit> units;
  units.reserve(offsets.size());
  const auto add = [&](const TimerSummary& e) {
    if (e.kind != TimerSummary::Kind::kWithoutTime) {
      units.push_back({.offset = e.offset,
                       .due_ms = e.out_ms,
                       .phys = e.phys,
                       .bytes = e.bytes,
                       .topic_hash = e.topic_hash,
                       .recall = e.kind == TimerSummary::Kind::kRecall});
    }
  };
  if (offsets.size() > 1) {
    auto next = std::ranges::lower_bound(offsets, queue_.bounds().min_offset);
    digest_.read([&](const TimerSummary& e) {
      next = std::find_if(next, offsets.end(), [&](std::int64_t o) { return o >= e.offset; });
      if (next != offsets.end() && *next == e.offset) {
        add(e);
        *next = -1;
      }
    });
    std::erase(offsets, -1);
  }
  for (std::size_t at = 0; at < offsets.size(); at += TimerQueue::kBatch) {
    const auto batch =
        std::span(offsets).subspan(at, std::min(TimerQueue::kBatch, offsets.size() - at));
    const bool read = queue_.look_up(batch, [&](std::span<const TimerQueue::Item> items) {
      for (const TimerQueue::Item& item : items) {
        if (const proto::MessageView* const m = item.message) {
          add(summary_of(item, read_timer_record(m->properties, m->store_ms)));
        }
      }
    });
    if (!read) {
      return {};
    }
  }
  return units;
}

}  // namespace tenon::feature

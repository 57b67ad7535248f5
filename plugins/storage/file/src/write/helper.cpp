#include "write/helper.h"

#include "base/turn.h"
#include "base/window.h"

#include <algorithm>
#include <chrono>

namespace tenon::store_file {

namespace {
constexpr std::uint64_t kWindowMin = 1u << 20;
constexpr std::uint64_t kWindowMax = 32u << 20;
constexpr std::uint64_t kWindowBulk = 8u << 20;  ///< a log of 40 MB/s or more
constexpr std::uint64_t kWindowLastsMs = 50;
constexpr std::uint64_t kAllocatedWindows = 8;
/// Pages this far behind the end stay mapped: consumers that keep up read them.
constexpr std::uint64_t kKeepBehind = 16u << 20;
constexpr std::uint64_t kGiveBackStep = 8u << 20;
constexpr auto kHelperPause = std::chrono::seconds(1);
/// A reader that goes on where a sweep took its pages pays a fault for each 64 KiB.
constexpr std::uint64_t kSweepPauseNs = 60'000'000'000;
/// Of the log: the pages of the key index grow with it.
constexpr std::uint64_t kIndexSweepEvery = 256u << 20;
}  // namespace

void Helper::start() {
  TENON_CHECK(!thread_.joinable(), "the helper runs already");
  stopping_.store(false);
  thread_ = std::thread([this] { run(); });
}

void Helper::stop() {
  stopping_.store(true, std::memory_order_release);
  if (thread_.joinable()) {
    waker_.wake();
    thread_.join();
  }
}

void Helper::forget_pages() {
  given_back_ = 0;
  flusher_.set_unmapped(0);
}

/// Mapped pages behind the end go back to the page cache, so that the resident size stays bounded.
void Helper::give_back_pages() {
  const std::uint64_t end = log_.end();
  if (given_back_ > end) {
    forget_pages();  // truncated
  }
  const std::uint64_t upto = end > kKeepBehind ? end - kKeepBehind : 0;
  std::uint64_t from = std::max(given_back_.load(), log_.min());
  if (upto < from + kGiveBackStep) {
    return;
  }
  while (from < upto) {
    const FilePin pin = log_.files().pin(from);
    if (!pin) {
      break;
    }
    const std::uint64_t stop = std::min(upto, pin->end());
    pin->forget(from, stop);
    if (stop == pin->end()) {
      pin->expect_reads();
    }
    from = stop;
  }
  if (given_back_.exchange(upto) / kIndexSweepEvery != upto / kIndexSweepEvery) {
    index_.forget_pages();
  }
  flusher_.set_unmapped(upto);
}

/// One step of taking back the pages that readers of old messages have mapped. Trap: they may be
/// gigabytes, so the log is not locked meanwhile, and space ahead of it is made between two steps.
/// @return whether another step is due
bool Helper::sweep_pages(std::uint64_t now_ns) {
  if (now_ns < sweep_due_ns_) {
    return false;
  }
  const std::uint64_t upto = std::max(log_.end(), kKeepBehind) - kKeepBehind;
  const std::uint64_t from = std::max(swept_, log_.min());
  if (const FilePin pin = from < upto ? log_.files().pin(from) : FilePin{}) {
    swept_ = std::min({upto, from + kGiveBackStep, pin->end()});
    pin->forget(from, swept_);
    if (swept_ < upto) {
      return true;
    }
  }
  index_.forget_pages();
  swept_ = 0;
  sweep_due_ns_ = now_ns + kSweepPauseNs;
  return false;
}

void Helper::reclaim_queues() {
  if (queues_.retired() > 0 && role_.take()) {
    queues_.reclaim();
    role_.give();
  }
}

void Helper::wake_if_due() {
  const bool is_due =
      log_.writes_prevail()
          ? log_.end() >= given_back_.load(std::memory_order_relaxed) + kKeepBehind + kGiveBackStep
          : log_.reserved() < log_.end() + window_.load(std::memory_order_relaxed) / 2;
  if (is_due) {
    waker_.wake();
  }
}

void Helper::run() {
  store::prepare_thread("store-ahead");
  wake_up_gently();
  sweep_due_ns_ = host_.mono_ns() + kSweepPauseNs;
  Window<kWindowMin, kWindowMax, kWindowLastsMs> window(log_.end(), host_.mono_ns());
  bool reported = false;
  while (!stopping_.load(std::memory_order_acquire)) {
    for (Turn turn; !stopping_.load(std::memory_order_acquire); turn.end_if_long()) {
      const std::uint64_t now_ns = host_.mono_ns();
      const std::uint64_t bytes = window.follow(log_.end(), now_ns);
      window_.store(bytes, std::memory_order_relaxed);
      flusher_.keep_allocated(bytes > kWindowMin ? bytes * kAllocatedWindows : 0);
      const std::uint64_t ahead =
          log_.writes_prevail() ? 0 : std::min(bytes, log_.file_bytes() / 2);
      // Trap: each sync of a few records would write their whole folio again.
      const bool in_bulk = bytes >= kWindowBulk && flusher_.wanted() + kWindowMax < log_.end();
      const auto moved = [&] {
        const std::scoped_lock lock(ahead_mutex_);
        return log_.reserve_ahead(log_.end() + ahead, kReserveStep, in_bulk);
      }();
      if (!moved && !reported) {
        host_.log(LogLevel::kError,
                  "no space ahead of the log, messages will be refused when it is reached: {}",
                  moved.error().detail);
      }
      reported = !moved;
      give_back_pages();
      if (!moved || !moved.value()) {
        break;
      }
    }
    reclaim_queues();
    if (sweep_pages(host_.mono_ns())) {
      std::this_thread::yield();
      continue;
    }
    waker_.wait_for(kHelperPause);
  }
}

}  // namespace tenon::store_file

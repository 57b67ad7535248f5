// Whether a store is open, which role it has, and whether it has failed.
#pragma once

#include "tenon/base/check.h"
#include "tenon/base/locks.h"
#include "tenon/store/host_services.h"

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>

namespace tenon::store_file {

/// Thread: any; enter() one at a time.
class StoreStatus {
 public:
  enum class Phase : std::uint8_t { kIdle, kRecovered, kActive, kClosing };

  explicit StoreStatus(const store::HostServices& host)
      : host_(host) {}

  Phase phase() const noexcept { return phase_.load(std::memory_order_acquire); }
  bool is_active() const noexcept { return phase() == Phase::kActive; }
  /// False during recovery.
  bool is_open() const noexcept { return phase() != Phase::kIdle; }
  /// In their order, or back to idle from any but the active one.
  void enter(Phase next) {
    const Phase last = phase_.exchange(next);
    TENON_CHECK(next == Phase::kIdle ? last != Phase::kActive
                                     : static_cast<int>(next) == static_cast<int>(last) + 1,
                "the store goes from phase {} to {}",
                static_cast<int>(last),
                static_cast<int>(next));
  }

  bool is_replica() const noexcept { return replica_.load(); }
  void set_replica(bool replica) noexcept { replica_.store(replica); }

  /// Of queue entries and of the key index.
  std::uint64_t rebuilds() const noexcept { return rebuilds_.load(); }
  void count_rebuilds(std::uint64_t more) noexcept { rebuilds_ += more; }

  tenon_status failure() const noexcept { return failed_.load(std::memory_order_acquire); }
  /// A failed sync cannot be repeated: the kernel may have dropped the dirty pages. Nothing is
  /// acknowledged any more, and the host knows before any waiter does.
  void fail(const Error& error) {
    tenon_status expected = TENON_OK;
    if (failed_.compare_exchange_strong(expected, static_cast<tenon_status>(error.code))) {
      host_.fault(static_cast<tenon_status>(error.code), "the store cannot go on: " + error.detail);
      const std::scoped_lock lock(mutex_);
      fault_told_ = true;
      changed_.notify_all();
    }
  }
  void forget_failure() {
    failed_.store(TENON_OK);
    const std::scoped_lock lock(mutex_);
    fault_told_ = false;
  }

  /// Waits until done(), which is asked at each wake_waiters(), or a failure. @return false: timed out
  template <class Done>
  bool wait_for(std::chrono::milliseconds timeout, const Done& done) {
    const auto deadline = std::chrono::steady_clock::now() + timeout;
    std::unique_lock lock(mutex_);
    while (!done() && !fault_told_ &&
           changed_.wait_until(lock, deadline) == std::cv_status::no_timeout) {
    }
    return done() || fault_told_;
  }
  void wake_waiters() {
    const std::scoped_lock lock(mutex_);
    changed_.notify_all();
  }

 private:
  const store::HostServices host_;
  std::atomic<Phase> phase_{Phase::kIdle};
  std::atomic<tenon_status> failed_{TENON_OK};
  std::atomic<bool> replica_{false};
  std::atomic<std::uint64_t> rebuilds_{0};
  alignas(64) Mutex mutex_{};
  std::condition_variable changed_{};
  bool fault_told_ TENON_GUARDED_BY(mutex_) = false;
};

}  // namespace tenon::store_file

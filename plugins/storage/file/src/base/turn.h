// Work beside the appends lets go of its core by itself. Trap: the scheduler takes a core back at its
// tick only, every 4 ms on most systems, and an append that it has put aside for a thread that woke up
// waits so long for each of them. A lower priority does not shorten that, and starves who has a lock.
#pragma once

#include <chrono>
#include <thread>

#include <sched.h>

namespace tenon::store_file {

/// From now on the calling thread does not take the core from who wakes it, which may be an append with
/// its lock. It gets the same share of the time, up to a tick later. Nothing where the system refuses, or
/// the operator has chosen a policy.
inline void wake_up_gently() noexcept {
  if (::sched_getscheduler(0) == SCHED_OTHER) {
    const sched_param none{};
    static_cast<void>(::sched_setscheduler(0, SCHED_BATCH, &none));
  }
}

/// The time for which a thread has been at work. Thread: that one.
class Turn {
 public:
  /// Between two steps, without a lock. Returns at once if nobody else wants the core.
  void end_if_long() {
    if (Clock::now() - since_ >= kLong) {
      std::this_thread::yield();
      since_ = Clock::now();
    }
  }

 private:
  using Clock = std::chrono::steady_clock;
  static constexpr std::chrono::microseconds kLong{300};

  Clock::time_point since_ = Clock::now();
};

}  // namespace tenon::store_file

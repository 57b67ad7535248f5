// A lock of one byte for a few instructions, where a mutex would cost more than the work that it guards.
#pragma once

#include <atomic>
#include <chrono>
#include <thread>

namespace tenon::store_file {

class SpinLock {
 public:
  void lock() noexcept {
    if (taken_.exchange(true, std::memory_order_acquire)) [[unlikely]] {
      wait();
    }
  }
  void unlock() noexcept { taken_.store(false, std::memory_order_release); }

 private:
  [[gnu::noinline, gnu::cold]] void wait() noexcept {
    for (unsigned tries = 0;
         taken_.load(std::memory_order_relaxed) || taken_.exchange(true, std::memory_order_acquire);
         ++tries) {
      if (tries > 10'000) {
        std::this_thread::sleep_for(std::chrono::microseconds(20));  // the holder has lost its core
      }
    }
  }

  std::atomic<bool> taken_{false};
};

}  // namespace tenon::store_file

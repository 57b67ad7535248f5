// Locks whose use clang checks: tests/lint.py runs its thread-safety analysis on whatever includes this.
#pragma once

#include <chrono>
#include <condition_variable>
#include <mutex>

#if defined(__clang__)
#define TENON_ANALYSIS(attribute) __attribute__((attribute))
#else
#define TENON_ANALYSIS(attribute)
#endif
#define TENON_GUARDED_BY(lock) TENON_ANALYSIS(guarded_by(lock))
#define TENON_REQUIRES(...) TENON_ANALYSIS(requires_capability(__VA_ARGS__))
#define TENON_EXCLUDES(...) TENON_ANALYSIS(locks_excluded(__VA_ARGS__))
#define TENON_ACQUIRES(...) TENON_ANALYSIS(acquire_capability(__VA_ARGS__))
#define TENON_TRIES(...) TENON_ANALYSIS(try_acquire_capability(true, __VA_ARGS__))
#define TENON_RELEASES(...) TENON_ANALYSIS(release_capability(__VA_ARGS__))
#define TENON_RETURNS_LOCK(lock) TENON_ANALYSIS(lock_returned(lock))
#define TENON_UNCHECKED TENON_ANALYSIS(no_thread_safety_analysis)

namespace tenon::store_file {

class TENON_ANALYSIS(capability("mutex")) Mutex : public std::mutex {};

class TENON_ANALYSIS(scoped_lockable) Lock {
 public:
  explicit Lock(Mutex& mutex) TENON_ACQUIRES(mutex)
      : lock_(mutex) {}
  ~Lock() TENON_RELEASES() {}
  Lock(const Lock&) = delete;
  Lock& operator=(const Lock&) = delete;

  /// @return false: the deadline has passed
  bool wait_until(std::condition_variable& cv, std::chrono::steady_clock::time_point deadline) {
    return cv.wait_until(lock_, deadline) == std::cv_status::no_timeout;
  }

 private:
  std::unique_lock<std::mutex> lock_;
};

}  // namespace tenon::store_file

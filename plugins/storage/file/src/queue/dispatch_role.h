// The right to write consume queues. It is a flag and no mutex: an append takes it only if it is free.
#pragma once

#include "tenon/base/locks.h"

#include <atomic>
#include <chrono>
#include <thread>

namespace tenon::store_file {

/// What the analysis calls the role, by whichever reference it is reached.
struct TENON_ANALYSIS(capability("role")) RoleName {};
inline RoleName dispatch_role;

/// For where the analysis cannot follow the role: into a lambda, or along a flag.
inline void assume_dispatch_role() noexcept TENON_ANALYSIS(assert_capability(dispatch_role)) {}

class DispatchRole {
 public:
  static constexpr auto kPause = std::chrono::microseconds(200);

  /// Waits for it, and has it for a scope.
  class TENON_ANALYSIS(scoped_lockable) Holder {
   public:
    explicit Holder(DispatchRole& role) noexcept TENON_ACQUIRES(dispatch_role) TENON_UNCHECKED
        : role_(role) {
      for (int tries = 0; !role_.take(); ++tries) {
        if (tries < 100) {
          std::this_thread::yield();
        } else {
          std::this_thread::sleep_for(kPause);  // who has it waits for the disk, or catches up
        }
      }
    }
    ~Holder() TENON_RELEASES() TENON_UNCHECKED { role_.give(); }
    Holder(const Holder&) = delete;
    Holder& operator=(const Holder&) = delete;

   private:
    DispatchRole& role_;
  };

  bool take() noexcept TENON_TRIES(dispatch_role) { return !taken_.exchange(true); }
  void give() noexcept TENON_RELEASES(dispatch_role) TENON_UNCHECKED {
    taken_.store(false, std::memory_order_release);
  }

 private:
  std::atomic<bool> taken_{false};
};

}  // namespace tenon::store_file

// The thread that makes files and pages ready ahead of appends, and gives back those behind.
#pragma once

#include "base/waker.h"
#include "queue/dispatch_role.h"
#include "write/flusher.h"
#include "write/parts.h"

#include <atomic>
#include <cstdint>
#include <thread>

namespace tenon::store_file {

/// Thread: start() and stop() control, the rest any.
class Helper {
 public:
  Helper(const Parts& parts, DispatchRole& role, Flusher& flusher)
      : host_(parts.host),
        log_(parts.log),
        queues_(parts.queues),
        index_(parts.index),
        role_(role),
        flusher_(flusher) {}

  void start();
  void stop();
  void wake() { waker_.wake(); }
  /// After an append.
  void wake_if_due();

  /// One step in the log, or a cut of it.
  Mutex& ahead_mutex() noexcept TENON_RETURNS_LOCK(ahead_mutex_) { return ahead_mutex_; }
  /// For a log that is cut or begins anew.
  void forget_pages();

 private:
  void run();
  void give_back_pages();
  bool sweep_pages(std::uint64_t now_ns);
  void reclaim_queues() TENON_EXCLUDES(dispatch_role);

  const store::HostServices host_;
  CommitLog& log_;
  QueueTable& queues_;
  KeyIndex& index_;
  DispatchRole& role_;
  Flusher& flusher_;

  Mutex ahead_mutex_{};
  std::atomic<std::uint64_t> window_{1u << 20};  ///< bytes that are kept ready
  std::atomic<std::uint64_t> given_back_{0};

  // The thread's.
  std::uint64_t swept_ = 0;         ///< position of the sweep that is under way
  std::uint64_t sweep_due_ns_ = 0;  ///< in the past while one is

  Waker waker_{};
  std::atomic<bool> stopping_{false};
  std::thread thread_{};
};

}  // namespace tenon::store_file

// Lets one change at a time work on a queue of dead letters. It uses the locks of ordered consumption,
// which every broker has, and which lapse a minute after their holder was killed.
#pragma once

#include "tenon/ops/cluster.h"
#include "tenon/ops/reader.h"
#include "tenon/proto/bodies.h"

#include <chrono>
#include <string>

namespace tenon::ops {

/// Thread: one.
class LetterLock {
 public:
  LetterLock(const Cluster& cluster, const std::string& group, const QueueRange& range);
  LetterLock(const LetterLock&) = delete;
  LetterLock& operator=(const LetterLock&) = delete;

  /// Waits for the holder, a little longer than the lock of a killed one lasts.
  /// @return false if Cluster::keep_going has ended the wait; kConflict
  Result<bool> acquire();
  /// Call it often. @return kConflict if another change may have had the lock meanwhile
  Result<> renew();
  /// A lock that the broker does not hear of lapses.
  void release();

 private:
  Result<bool> try_lock();

  const Cluster& cluster_;
  proto::LockRequest request_;
  std::string broker_;
  std::chrono::steady_clock::time_point granted_{};
};

}  // namespace tenon::ops

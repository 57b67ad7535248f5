// How far long work is, and its end by who waits for it.
#pragma once

#include "tenon/base/result.h"

#include <algorithm>
#include <cstdint>
#include <functional>

namespace tenon::store_tool {

/// Told how much of the work is done, in bytes; false stops it (kCancelled).
using ProgressSink = std::function<bool(std::uint64_t done, std::uint64_t total)>;

/// Counts records, units or entries, and asks the sink at the first and then once in some thousands.
class Steps {
 public:
  /// The sink has to outlive this; it may be empty.
  Steps(const ProgressSink& sink, std::uint64_t total_bytes)
      : sink_(sink),
        total_bytes_(total_bytes) {}
  /// @return kCancelled: the sink wants no more
  Result<> next(std::uint64_t done_bytes) {
    if (count_++ % kEach != 0 || !sink_ ||
        sink_(std::min(done_bytes, total_bytes_), total_bytes_)) {
      return ok();
    }
    return Error{Errc::kCancelled, "stopped"};
  }

 private:
  static constexpr std::uint64_t kEach = 4096;
  const ProgressSink& sink_;
  std::uint64_t total_bytes_;
  std::uint64_t count_ = 0;
};

}  // namespace tenon::store_tool

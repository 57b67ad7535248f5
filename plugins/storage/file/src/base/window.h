// How much is kept ready ahead of a sequence of bytes that grows.
#pragma once

#include <algorithm>
#include <cstdint>
#include <utility>

namespace tenon::store_file {

/// Pages are made ready in steps of this size: between two, the thread may let go of its core.
inline constexpr std::uint64_t kReserveStep = 256u * 1024;

/// Follows the speed: half of it has to last kLastsMs. Thread: one at a time.
template <std::uint64_t kMinBytes, std::uint64_t kMaxBytes, std::uint64_t kLastsMs>
class Window {
 public:
  Window() = default;
  Window(std::uint64_t end, std::uint64_t now_ns)
      : end_(end),
        since_ns_(now_ns) {}

  /// @return bytes
  std::uint64_t follow(std::uint64_t end, std::uint64_t now_ns) {
    if (end < end_ || end - end_ >= bytes_ / 2) {
      end_ = end;
      const std::uint64_t lasted_ms = (now_ns - std::exchange(since_ns_, now_ns)) / 1'000'000;
      if (lasted_ms < kLastsMs) {
        bytes_ = std::min(bytes_ * 2, kMaxBytes);
      } else if (lasted_ms > kLastsMs + 1000) {
        bytes_ = std::max(bytes_ / 2, kMinBytes);
      }
    }
    return bytes_;
  }

 private:
  std::uint64_t bytes_ = kMinBytes;
  std::uint64_t end_ = 0;  ///< of the sequence at since_ns_
  std::uint64_t since_ns_ = 0;
};

}  // namespace tenon::store_file

#include "tenon/feature/dispatch.h"

#include <algorithm>
#include <chrono>
#include <thread>
#include <utility>

namespace tenon::feature {

bool wait_dispatched(const Log& log) {
  const std::uint64_t tenure = log.state().tenure;
  const std::uint64_t end = log.log_bounds().frame_end;
  std::uint64_t reached = 0;
  auto moved_at = std::chrono::steady_clock::now();
  for (auto b = log.log_bounds(); b.dispatched < std::min(end, b.frame_end); b = log.log_bounds()) {
    const auto now = std::chrono::steady_clock::now();
    moved_at = std::exchange(reached, b.dispatched) == b.dispatched ? moved_at : now;
    if (now - moved_at > std::chrono::seconds(1) || log.state().tenure != tenure) {
      return false;
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }
  return true;
}

}  // namespace tenon::feature

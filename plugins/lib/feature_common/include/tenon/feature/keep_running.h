// The thread of a feature outlives an exception: it starts over from the log.
#pragma once

#include "tenon/base/log.h"

#include <atomic>
#include <chrono>
#include <exception>
#include <string_view>
#include <thread>

namespace tenon::feature {

/// Calls `run` until it returns or `stopping` is set, a second after each exception.
template <class Run>
void keep_running(std::string_view service, const std::atomic<bool>& stopping, const Run& run) {
  while (!stopping.load()) {
    try {
      run();
      return;
    } catch (const std::exception& e) {
      log_error("broker", "the {} service failed and starts over reason=\"{}\"", service, e.what());
    }
    for (int naps = 0; naps < 20 && !stopping.load(); ++naps) {
      std::this_thread::sleep_for(std::chrono::milliseconds(50));
    }
  }
}

}  // namespace tenon::feature

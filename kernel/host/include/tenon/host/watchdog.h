// Names the plug-in that crashes or hangs.
#pragma once

#include "tenon/base/periodic_worker.h"

#include <filesystem>

namespace tenon::host {

/// While it lives, a Call that exceeds its budget is logged. From its construction on, a crash writes
/// plug-in, function and backtrace to standard error and to the end of `log_file`, if one is named,
/// before the signal takes its course. So does exit() while it lives, and the exit code is then 1.
/// For programs, not for libraries. Thread: main.
class Watchdog {
 public:
  explicit Watchdog(const std::filesystem::path& log_file);
  ~Watchdog();
  Watchdog(const Watchdog&) = delete;
  Watchdog& operator=(const Watchdog&) = delete;

 private:
  void run();

  PeriodicWorker worker_{};
};

}  // namespace tenon::host

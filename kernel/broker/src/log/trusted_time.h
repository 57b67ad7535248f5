// The time by which this broker gives messages up. A master's follows its wall clock by degrees. A
// replica's follows the store times of its master, so a wrong clock gains nothing while it waits to
// lead. A restart goes on from a file.
#pragma once

#include "log/log.h"

#include "tenon/base/clock.h"

#include <atomic>
#include <cstdint>
#include <filesystem>
#include <mutex>
#include <span>

namespace tenon::broker {

/// Thread: any.
class TrustedTime final : public ArrivalListener {
 public:
  /// Without a sound file the wall clock is believed.
  TrustedTime(const Clock& clock, const Log& log, const std::filesystem::path& store_root);

  /// Never after the wall clock. Call it every second or so: a jump is believed in proportion to
  /// the time since the last call.
  std::int64_t now_ms();
  /// Blocks on the disk if the file is out of date.
  void persist();

  void arrived(std::span<const tenon_arrival> arrivals) noexcept override;

 private:
  const Clock& clock_;
  const Log& log_;
  const std::filesystem::path path_;
  std::atomic<std::int64_t> master_ms_{0};  ///< of the last record; 0 once it has been used

  std::mutex mutex_;
  std::int64_t trusted_ms_;
  std::int64_t asked_ms_;  ///< monotonic

  std::mutex file_mutex_;
  std::int64_t stored_ms_ = 0;
  bool doubts_ = false;  ///< logged on change
};

}  // namespace tenon::broker

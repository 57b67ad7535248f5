// Messages expire by the trusted time. On a master it follows the wall clock by degrees. On a replica
// it follows the store times of its master, so a wrong clock gains nothing while it waits to lead.
// Where store times go back along the log, it stays with the earlier time for three days, so that
// those messages get their retention too. A restart goes on from a file.
#pragma once

#include "log/log.h"

#include "tenon/base/clock.h"
#include "tenon/base/locks.h"

#include <atomic>
#include <cstdint>
#include <filesystem>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::broker {

/// The file config/trustedTime holds these times.
struct TrustedTimes {
  /// A jump ahead, or a master's stop, which looks the same.
  struct Jump {
    std::int64_t from_ms = 0;
    std::int64_t age_ms = 0;  ///< how long the broker has run since
  };
  std::int64_t trusted_ms = 0;
  std::int64_t behind_ms = 0;       ///< A late clock has stored messages, and would show this now.
  std::int64_t behind_left_ms = 0;  ///< Expiry goes by that clock for this much longer.
  std::vector<Jump> jumps{};

  std::string text() const;
  static std::optional<TrustedTimes> parse(std::string_view text);
};

/// Thread: any.
class TrustedTime final : public ArrivalListener {
 public:
  /// Without a sound file the wall clock is believed.
  TrustedTime(const Clock& clock, const Log& log, const std::filesystem::path& store_root);

  void log_recovered();  ///< Thread: start

  /// The result is never later than the wall clock. Call it every second or so: a jump is believed in
  /// proportion to the time since the last call.
  std::int64_t now_ms();
  /// Takes the jumps of the last `kept_ms` out of a time from now_ms(), so that they do not shorten
  /// a retention of that length.
  std::int64_t without_jumps(std::int64_t ms, std::int64_t kept_ms);
  /// Blocks on the disk if the file is out of date.
  void persist();

  void arrived(std::span<const tenon_arrival> arrivals) noexcept override;

 private:
  void note_store_time(std::int64_t ms) noexcept;
  void note_jump(std::int64_t wall_ms, std::int64_t passed_ms) TENON_REQUIRES(mutex_);

  const Clock& clock_;
  const Log& log_;
  const std::filesystem::path path_;
  /// The master stored its last record at this time; now_ms() resets it to 0.
  std::atomic<std::int64_t> master_ms_{0};
  std::atomic<std::int64_t> newest_ms_{0};        ///< The newest record of any node has this time.
  std::atomic<std::int64_t> went_back_to_ms_{0};  ///< Store times fell to this; now_ms() resets it.

  Mutex mutex_;
  TrustedTimes times_ TENON_GUARDED_BY(mutex_);
  std::uint64_t log_end_ TENON_GUARDED_BY(mutex_) = TENON_NO_LIMIT;
  /// now_ms() was last called at this steady time.
  std::int64_t asked_ms_ TENON_GUARDED_BY(mutex_);
  std::int64_t asked_wall_ms_ TENON_GUARDED_BY(mutex_) = clock_.wall_ms();
  bool led_ TENON_GUARDED_BY(mutex_) = false;

  Mutex file_mutex_;
  std::int64_t stored_ms_ TENON_GUARDED_BY(file_mutex_) = 0;
  bool stored_behind_ TENON_GUARDED_BY(file_mutex_) = false;
  /// The broker has logged that the time lags.
  bool doubts_ TENON_GUARDED_BY(file_mutex_) = false;
};

}  // namespace tenon::broker

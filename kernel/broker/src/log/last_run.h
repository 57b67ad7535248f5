// LastRun finds out whether the log still has all that it had in the store's last run.
//
// config/lastRun names its own inode or birth time, so a copy, such as a restored backup, is known as
// one. A stop writes the log's end into it. A running master keeps that end in shared memory, which
// outlives a killed process, goes with a reboot, and does not go back with a disk.
#pragma once

#include "log/log.h"

#include "tenon/base/cut_mark.h"

#include <cstdint>
#include <filesystem>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace tenon::broker {

struct RunRecord {
  std::uint64_t file = 0;  ///< The record was written to the file with this identity.
  std::uint64_t run = 0;   ///< This number names the shared memory, and is 0 after a stop.
  std::uint64_t end = 0;
  bool trails = false;  ///< Another node may have gone on without this one.
  bool operator==(const RunRecord&) const = default;
};
/// A record is one line of numbers: the version, the members, and a CRC-32.
std::string encode(const RunRecord& record);
std::optional<RunRecord> decode_run_record(std::string_view line);

/// If the record cannot be written, the broker runs on, and its next start assumes a loss. Thread:
/// any that may block on the disk.
class LastRun {
 public:
  LastRun(Log& log, std::filesystem::path file)
      : log_(log),
        file_(std::move(file)) {}

  /// Returns what the recovered store may have lost.
  Cut judge();
  /// Tells whether the last run may have been that of a replica, or of one Raft member among others.
  bool trailed() const noexcept { return before_.trails; }
  /// Replaces the record of the last run. The caller must have marked that run's cut first.
  void begin();
  void set_trails(bool trails);
  void end(std::optional<bool> trails);  ///< Call it after the last append.

 private:
  bool save();

  Log& log_;
  const std::filesystem::path file_;
  RunRecord before_{};
  std::mutex mutex_{};
  RunRecord now_{};
};

}  // namespace tenon::broker

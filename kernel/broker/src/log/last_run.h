// Whether the log still has all that the store's last run had in it.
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
  std::uint64_t file = 0;  ///< the identity of the file that it was written to
  std::uint64_t run = 0;   ///< names the shared memory; 0 after a stop
  std::uint64_t end = 0;
  bool trails = false;  ///< another node may have gone on without this one
  bool operator==(const RunRecord&) const = default;
};
/// One line of numbers: the version, the members, and a CRC-32.
std::string encode(const RunRecord& record);
std::optional<RunRecord> decode_run_record(std::string_view line);

/// Evidence that cannot be written stops nothing; the next start is in doubt then.
/// Thread: any that may block on the disk.
class LastRun {
 public:
  LastRun(Log& log, std::filesystem::path file)
      : log_(log),
        file_(std::move(file)) {}

  /// What the recovered store may have lost.
  Cut judge();
  /// Whether the last run may have been that of a replica, or of one Raft member among others.
  bool trailed() const noexcept { return before_.trails; }
  /// Replaces the evidence of the last run, so its cut must be marked.
  void begin();
  void set_trails(bool trails);
  void end(std::optional<bool> trails);  ///< after the last append

 private:
  bool save();

  Log& log_;
  const std::filesystem::path file_;
  RunRecord before_{};
  std::mutex mutex_{};
  RunRecord now_{};
};

}  // namespace tenon::broker

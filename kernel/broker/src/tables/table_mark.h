// The counter that a table had when it was last made durable. It is stored outside of config/, so a
// start notices a table that is missing or that is an older copy.
//
// The file is one line: "tenon-mark/1", the counter, and the CRC-32 of both. It is written after the
// table and never synced, so it can lag or be lost, but it is not ahead.
#pragma once

#include <cstdint>
#include <filesystem>
#include <mutex>
#include <optional>
#include <utility>

namespace tenon::broker {

/// Thread: any that may block on the disk.
class TableMark {
 public:
  explicit TableMark(std::filesystem::path path)
      : path_(std::move(path)) {}

  /// @return nothing if the file is missing or damaged
  std::optional<std::int64_t> read();
  /// After an error the next call tries again.
  void write(std::int64_t counter);

 private:
  const std::filesystem::path path_;
  std::mutex mutex_{};
  std::int64_t written_ = 0;
};

}  // namespace tenon::broker

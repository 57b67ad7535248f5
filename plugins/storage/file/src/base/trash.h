// Removes files and folders in the background. Giving their blocks back can take milliseconds each,
// as on a file system that discards them at once; moving them here does not.
#pragma once

#include "tenon/base/periodic_worker.h"

#include <condition_variable>
#include <cstdint>
#include <deque>
#include <filesystem>
#include <mutex>

namespace tenon::store_file {

/// Its folder and its thread begin with the first use. Thread: any.
class Trash {
 public:
  /// Goes on with what an earlier process has left there.
  void open(std::filesystem::path folder);
  /// Keeps the blocks of the files in a folder until release(), so that their owner unlinks them fast.
  void link_files_of(const std::filesystem::path& folder);
  /// Takes it away, or else removes it at once. @return false if there is none
  bool take(const std::filesystem::path& path);
  /// Lets what it has got so far be removed.
  void release();
  /// Waits while the removal is far behind.
  void throttle();

 private:
  void run();
  std::filesystem::path next_name();  ///< with the mutex

  std::mutex mutex_{};
  std::condition_variable changed_{};
  std::filesystem::path folder_{};
  std::deque<std::uint64_t> released_{};  ///< the names are numbers
  std::uint64_t first_held_ = 0;
  std::uint64_t next_ = 0;
  PeriodicWorker worker_{};
};

}  // namespace tenon::store_file

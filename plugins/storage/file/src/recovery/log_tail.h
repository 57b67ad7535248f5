// The end of the log after a crash, which is not known to be on the disk; see rewrite.h.
#pragma once

#include "base/mapped_file.h"

#include "tenon/base/result.h"
#include "tenon/store/host_services.h"

#include <condition_variable>
#include <cstdint>
#include <mutex>
#include <thread>

namespace tenon::store_file {

/// Makes each page of the tail stable: either the disk has it, or it is dirty and the next sync answers
/// for it. What was read from a page before that must not be relied on. Thread: one.
class LogTail {
 public:
  /// Compares the log from `synced` on with the disk in the background, which costs far less than writing it.
  /// @param known_end  the log probably goes at least this far
  LogTail(const store::HostServices& host,
          FileSet& files,
          std::uint64_t synced,
          std::uint64_t known_end);

  std::uint64_t stable_end() const noexcept { return stable_end_; }
  /// Moves stable_end() at least this far.
  Result<> stabilize(std::uint64_t end);
  /// The same, and the comparison ends. Call it before anything else syncs or removes a file of the log.
  Result<> settle(std::uint64_t end);
  /// Once the end is known and synced. Appends go on in its page, which must not keep the state of a
  /// failed write even if the disk has its bytes.
  Result<> renew_last_page(std::uint64_t end);

 private:
  void compare(std::uint64_t known_end, const std::stop_token& stop);
  void end_comparison();

  const store::HostServices host_;
  FileSet& files_;
  const std::uint64_t synced_;
  std::uint64_t stable_end_;
  std::mutex mutex_{};  ///< for the three below
  std::condition_variable progress_{};
  std::uint64_t on_disk_;  ///< up to here the disk has what the page cache has
  bool compared_ = false;
  std::jthread comparison_;
};

}  // namespace tenon::store_file

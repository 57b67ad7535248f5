// The file `manifest`: it is withdrawn before the log loses what it describes.
#pragma once

#include "base/options.h"
#include "log/commit_log.h"
#include "queue/dispatch_role.h"

#include "tenon/store_format/manifest.h"

#include <atomic>
#include <cstdint>
#include <optional>

namespace tenon::store_file {

using store_format::Manifest;
using store_format::ManifestQueue;

/// Tells this log from another one of the same length. Nothing if the log lacks these bytes.
std::optional<std::uint32_t> log_crc_before(CommitLog& log, std::uint64_t position);

/// Thread: any. Its lock comes after all others.
class ManifestFile {
 public:
  explicit ManifestFile(const Options& options)
      : options_(options) {}

  /// Recovery. @param blank  has the sizes of files, and vouches for nothing
  /// @param position  of the manifest that was found; 0 without one
  void open(Manifest blank, std::uint64_t position) TENON_REQUIRES(dispatch_role);
  const Manifest& blank() const noexcept TENON_REQUIRES(dispatch_role) { return blank_; }
  /// That position, until it is withdrawn.
  std::uint64_t opened_position() const noexcept TENON_REQUIRES(dispatch_role) {
    return opened_position_;
  }

  /// Does nothing if there was a withdrawal since the manifest was drafted.
  Result<> write(const Manifest& manifest, std::uint64_t withdrawals_at_draft);
  Result<> withdraw() TENON_REQUIRES(dispatch_role);
  std::uint64_t withdrawals() const noexcept { return withdrawals_.load(); }

  /// Asks for a new one soon.
  void set_due() noexcept { due_ = true; }
  bool take_due() noexcept { return due_.exchange(false); }
  /// Whether queues lack entries that only a start can add, so that no manifest may vouch for them.
  bool queues_are_short() const noexcept { return queues_are_short_.load(); }
  /// @return false if that was known
  bool note_short_queues() noexcept { return !queues_are_short_.exchange(true); }

 private:
  const Options& options_;
  Manifest blank_ TENON_GUARDED_BY(dispatch_role){};
  std::uint64_t opened_position_ TENON_GUARDED_BY(dispatch_role) = 0;
  Mutex mutex_{};
  std::size_t written_hash_ TENON_GUARDED_BY(mutex_) = 0;
  std::atomic<std::uint64_t> withdrawals_{0};
  std::atomic<bool> due_{false};
  std::atomic<bool> queues_are_short_{false};
};

}  // namespace tenon::store_file

// The checkpoint of a store, in memory and in its file.
#pragma once

#include "base/markers.h"
#include "base/options.h"
#include "base/store_status.h"
#include "integrity/integrity.h"

#include "tenon/base/locks.h"

namespace tenon::store_file {

/// Thread: any; only save() waits for the disk.
class CheckpointFile {
 public:
  CheckpointFile(const store::HostServices& host,
                 const Options& options,
                 const StoreStatus& status,
                 const BlockSums& sums)
      : host_(host),
        options_(options),
        status_(status),
        sums_(sums) {}

  Checkpoint get() const {
    const std::scoped_lock lock(mutex_);
    return checkpoint_;
  }
  /// Calls change(Checkpoint&) with the lock.
  template <class Change>
  void update(const Change& change) {
    const std::scoped_lock lock(mutex_);
    change(checkpoint_);
  }
  /// Not after a failed sync: the next one succeeds without the pages that were lost.
  void save() {
    if (status_.failure() != TENON_OK) {
      return;
    }
    const std::scoped_lock writing(file_mutex_);  // else an older one may come last
    Checkpoint c = get();
    c.checksums = !sums_.is_stale();
    if (const auto saved = save_checkpoint(options_.root, c); !saved) {
      host_.log(LogLevel::kWarn, "checkpoint cannot be written: {}", saved.error().detail);
    }
  }

 private:
  const store::HostServices host_;
  const Options& options_;
  const StoreStatus& status_;
  const BlockSums& sums_;
  Mutex file_mutex_{};  ///< before mutex_
  mutable Mutex mutex_{};
  Checkpoint checkpoint_ TENON_GUARDED_BY(mutex_){};
};

}  // namespace tenon::store_file

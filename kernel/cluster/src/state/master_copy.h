// What a polling replica knows of its master's tables and offsets. The replica changes its own too,
// for its clients and for the records in its log. Each list of changes from the master takes those
// back, so that it has the same result as a whole table (see replica_feed.h).
#pragma once

#include "state/metadata.h"

#include <string_view>

namespace tenon::broker {

/// The sum of the progress in consecutive responses, while it waits for the log.
struct ToldProgress {
  bool whole = false;  ///< else the offsets are those of kChangedOffsets
  proto::ConsumerOffsetTable offsets{};
  ChangeLists::Sections rest{};

  /// Changes nothing if it fails. @return kCorrupt, kIncompatible
  Result<> add(std::string_view sections);
};

/// Thread: one at a time.
class MasterCopy {
 public:
  MasterCopy(const RoleDeps& deps, Metadata& metadata)
      : d_(deps),
        metadata_(metadata) {}
  ~MasterCopy() { metadata_.change_lists().forget(this); }
  MasterCopy(const MasterCopy&) = delete;
  MasterCopy& operator=(const MasterCopy&) = delete;

  /// Applies what counts at once.
  Result<> adopt(std::string_view sections);
  Result<> adopt(ToldProgress progress);

 private:
  const RoleDeps& d_;
  Metadata& metadata_;
  TableSnapshot<Topic> topics_{};
  TableSnapshot<proto::SubscriptionGroupConfig> groups_{};
  proto::ConsumerOffsetTable offsets_{};
};

}  // namespace tenon::broker

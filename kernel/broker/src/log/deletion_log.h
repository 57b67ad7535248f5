// The deletion records in the log (tenon/plugin/deletion_record.hpp).
#pragma once

#include "log/log.h"

#include "tenon/plugin/deletion_record.hpp"

#include <cstdint>
#include <span>
#include <vector>

namespace tenon::broker {

using plugin::Deletion;

/// Thread: any that may block on the disk.
class DeletionLog {
 public:
  struct Record {
    std::uint64_t phys = 0;
    std::uint64_t end = 0;
    std::int64_t offset = 0;  ///< in its queue
    std::vector<Deletion> deletions{};
  };

  explicit DeletionLog(Log& log)
      : log_(log) {}

  /// Whether the storage obeys such records.
  bool usable() const noexcept { return (log_.info().flags & TENON_INFO_READS_DELETIONS) != 0; }
  tenon_queue_bounds bounds(std::uint32_t queue_id = plugin::kDeletionsQueue) const noexcept;

  /// One record with the first of these, as many as fit. @return kUnsupported if the log takes none now
  Result<Record> append(std::uint32_t queue_id, std::span<const Deletion> all, Tenure tenure);
  /// @return kIo if it is damaged or of a later release
  Result<Record> read(std::int64_t offset, std::uint32_t queue_id = plugin::kDeletionsQueue) const;

  /// The deletions that the storage knows, and the log does not.
  /// @param folded  with those of LMQs that the storage has folded into one, which may be logged or not
  std::vector<Deletion> unlogged(bool folded) const;

 private:
  Log& log_;
};

}  // namespace tenon::broker

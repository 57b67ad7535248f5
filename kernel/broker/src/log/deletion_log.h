// This file writes and reads the deletion records in the log (tenon/plugin/deletion_record.hpp).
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
    std::int64_t offset = 0;  ///< The record has this offset in its queue.
    std::vector<Deletion> deletions{};
  };

  explicit DeletionLog(Log& log)
      : log_(log) {}

  /// Tells whether the storage applies deletion records.
  bool usable() const noexcept { return (log_.info().flags & TENON_INFO_READS_DELETIONS) != 0; }
  tenon_queue_bounds bounds(std::uint32_t queue_id = plugin::kDeletionsQueue) const noexcept;

  /// Appends one record with as many of the first deletions as fit.
  /// @return kUnsupported if the log takes no such record now
  Result<Record> append(std::uint32_t queue_id, std::span<const Deletion> all, Tenure tenure);
  /// @return kIo if the record is damaged or of a later release
  Result<Record> read(std::int64_t offset, std::uint32_t queue_id = plugin::kDeletionsQueue) const;

  /// Returns the deletions that the storage knows and the log lacks.
  /// @param folded  adds the deletions of LMQs that the storage has merged, whether logged or not
  std::vector<Deletion> unlogged(bool folded) const;

 private:
  Log& log_;
};

}  // namespace tenon::broker

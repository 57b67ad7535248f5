// The extension of a consume queue: for each message its tags code, its store time and a filter bit
// map; the queue unit holds the position here in place of a tags code (spec: store §5.4).
#pragma once

#include "queue/file_sums.h"
#include "queue/queue_files.h"

#include "tenon/base/result.h"
#include "tenon/store_format/unit.h"

#include <cstdint>
#include <forward_list>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace tenon::store_file {

using store_format::ExtUnit;
using store_format::is_ext_address;
using store_format::kExtBlankBytes;
using store_format::kExtHeadBytes;
using store_format::kExtUnitMax;
using store_format::parse_ext_unit;

/// The bytes that a reader has copied from an extension. The bit maps that it got point into them.
struct ExtCopies {
  std::forward_list<std::vector<std::uint8_t>> parts{};
  std::uint64_t position = 0;  ///< of the first part, which is the newest
};

/// Threads: put(), settle() and recover() belong to the dispatch role; reads are for any thread.
class ConsumeQueueExt {
 public:
  ConsumeQueueExt(std::string folder, std::uint64_t file_bytes, QueueShared& shared)
      : files_(std::move(folder), file_bytes, shared) {}
  QueueFiles& files() noexcept { return files_; }

  /// Finds the end: behind the last whole unit.
  Result<> recover();
  /// Adds a unit. @return its address; kFull, kIo: the caller keeps the plain tags code
  Result<std::int64_t> put(const ExtUnit& unit);
  /// The unit at an address. Nothing if it is not there, or cannot be read now.
  std::optional<ExtUnit> read(std::int64_t address, ExtCopies& copies);
  /// Cuts behind the unit at `last`, the largest address that the queue has. An address beyond the
  /// end was lost in a crash: its place is not used again.
  Result<> settle(std::int64_t last);
  /// For a queue that refers to nothing any more.
  void clear() { files_.cut(0, 0); }
  /// Removes files that lie wholly before the first address of the queue.
  void remove_expired(std::int64_t first);
  /// For the manifest, as for the queues.
  Extent extent() const;
  GrowingSums& sums() noexcept { return sums_; }

 private:
  Result<std::optional<ExtUnit>> read_at(std::uint64_t at, ExtCopies& copies);

  QueueFiles files_;
  GrowingSums sums_{};
};

}  // namespace tenon::store_file

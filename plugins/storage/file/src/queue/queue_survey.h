// What the files of a consume queue say when a store is opened (spec: store §13.2). They are read, not
// mapped: a mapping that is made for one look and ended again costs four times as much, under a lock of the
// whole process, and a store may have more queues than a process may map.
#pragma once

#include "queue/queue_files.h"

#include "tenon/base/result.h"
#include "tenon/store_format/batch_queue.h"
#include "tenon/store_format/manifest.h"

#include <cstdint>
#include <limits>
#include <optional>
#include <vector>

namespace tenon::store_file {

/// What is known of a store before its queues are looked at.
struct Opening {
  bool crashed = false;
  /// The units of records from this position on have to be compared with them. Without a manifest, those of
  /// a clean stop are taken as they are.
  std::uint64_t proven = std::numeric_limits<std::uint64_t>::max();
  std::uint64_t log_min = 0;
  /// The manifest says this of a queue whose older units need not be read, if its last listed one agrees.
  const store_format::ManifestQueue* vouched = nullptr;
};

/// Holds until the files are written. Units are counted by their number.
struct QueueSurvey {
  /// After a crash so many of the last units are kept, else one, to be compared with their records.
  static constexpr std::uint64_t kTailUnits = 16;

  std::int64_t end = 0;
  std::uint64_t first_phys = 0;  ///< of the first unit; 0 if that is filler, or was not read
  std::uint64_t max_phys = 0;    ///< end of the newest record
  /// The first unit of a record at or behind log_min, or `end`; nothing if it may lie in a file that was not read.
  std::optional<std::int64_t> first_live{};
  std::uint64_t first_live_phys = 0;  ///< 0 for `end`
  /// A unit of zeros follows; after a crash: nothing but zeros up to the end of the file.
  bool blank_behind = false;
  bool damaged_behind = false;  ///< what ends the queue is neither zeros nor a half-written unit
  bool is_vouched_for = false;  ///< it agrees with Opening::vouched, so only its end was read
  std::vector<std::uint8_t> tail{};  ///< the bytes before `end`

  /// Nothing if it is not in `tail`.
  std::optional<store_format::PlacedUnit> unit_at(store_format::QueueType type,
                                                  std::int64_t number) const noexcept;
};

/// Reads the last three files, and those before them that may hold the end. Changes nothing.
/// @param files  not empty
/// @return kIo, with its name, for a file that cannot be read or could not be written
/// Thread: any; waits for the disk.
Result<QueueSurvey> survey_queue(const QueueFiles& files,
                                 store_format::QueueType type,
                                 const Opening& opening);

}  // namespace tenon::store_file

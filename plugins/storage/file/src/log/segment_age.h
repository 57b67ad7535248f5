// Whether a segment's records are old. The time of its file comes from this node's clock alone, and
// those of its records from the masters that stored them.
#pragma once

#include "base/mapped_file.h"

#include <cstdint>

namespace tenon::store_file {

/// Remembers the last segment, about which retention asks in every round. Thread: one at a time.
class SegmentAge {
 public:
  /// The store time of the newest record; 0 if none can be read. May read the whole segment.
  /// @param next  the following segment, or null
  /// @param modified_ms  of the file; tells it from an earlier one at the same position
  /// @param horizon_ms  later times are wrong, and would keep the segment and all that follow it
  std::int64_t newest_ms(const MappedFile& segment,
                         const MappedFile* next,
                         std::int64_t modified_ms,
                         std::int64_t horizon_ms);

 private:
  std::uint64_t end_ = 0;
  std::int64_t modified_ms_ = 0;
  std::int64_t newest_ms_ = 0;
};

}  // namespace tenon::store_file

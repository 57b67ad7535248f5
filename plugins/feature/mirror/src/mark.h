// This file tells whether a record of the source is the one that was copied.
//
// A source can store a lost message again at its old offset, behind other messages than before. Only
// the store time tells the two records apart, so each copy carries that of its original.
#pragma once

#include "tenon/proto/message.h"

#include <cstdint>
#include <string>
#include <string_view>

namespace tenon::mirror {

/// A prepared offset with this bit holds a cursor, so one append stores a message and the progress.
/// Timers use negative prepared offsets, and transactions use positions in the log.
inline constexpr std::int64_t kProgressBit = std::int64_t{1} << 62;

/// A collected copy has the store time in this property, because its prepared offset is the cursor.
inline constexpr std::string_view kSourceTime = "TENON_SOURCE_TIME";

/// A mark describes a message that was copied from a queue of the source.
struct Mark {
  std::int64_t offset = -1;  ///< -1 means that there is no message to compare.
  std::int64_t sum = 0;
  std::int64_t source_ms = 0;  ///< The source stored the message at this time or later.
  bool has_exact_time = false;

  bool describes(const proto::MessageView& original) const noexcept;
};

/// An original that is itself a following copy counts with the time that it carries.
std::int64_t source_ms_of(const proto::MessageView& original) noexcept;
Mark mark_of(const proto::MessageView& original) noexcept;

/// The result describes the original of a local record. Its time is not exact if release 1.3.0 made
/// the copy, or if the record lies before the position `since`, and so may be from another source.
Mark mark_in(const proto::MessageView& copy, std::int64_t since) noexcept;

}  // namespace tenon::mirror

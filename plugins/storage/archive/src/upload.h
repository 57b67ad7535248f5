// Copies a topic's messages from the local log into objects.
#pragma once

#include "output.h"
#include "topics.h"

namespace tenon::archive {

/// An upload of more messages notes none of them: its objects are the first that a search tries.
inline constexpr std::size_t kMappedPositions = 1U << 20;

struct UploadOutcome {
  bool changed = false;
  bool more = false;                              ///< a queue has more than one round takes
  std::string problem{};                          ///< of a queue that is held up; the others go on
  std::optional<PositionMapBuilder> positions{};  ///< filled if it is there
};

/// What the entry lacks of the log below `safe_end`; the count ends once it is above `enough`.
std::uint64_t bytes_to_upload(const LocalLog& local,
                              const Topic& topic,
                              const ArchivedTopic& entry,
                              std::uint64_t safe_end,
                              std::uint64_t enough);

/// Uploads what the entry lacks of the log below `safe_end`. After an error, which is the bucket's,
/// the entry has all that was uploaded.
/// @param expected_bytes  only saves memory
Result<> upload_topic(Output& output,
                      const Topic& topic,
                      std::uint64_t safe_end,
                      std::uint64_t expected_bytes,
                      ArchivedTopic& entry,
                      UploadOutcome& outcome);

}  // namespace tenon::archive

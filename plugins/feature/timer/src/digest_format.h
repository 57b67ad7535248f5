// The format of config/timerDigest (timer_digest.h). The file is a row of blocks, all big-endian.
//
//   head   0 "TNTMDGS1" · 8 log position 8 · 16 its sum 4 · 20 the values of TimerDone 3 × 8
//          44 from 8 · 52 to 8 · 60 median time 8 · 68 count 4 · 72 CRC-32 of the entries 4
//          76 CRC-32 of the head 4
//   entry  0 offset 6 · 6 ended offset + 1, or 0: 6 · 12 store time 6 · 18 TIMER_OUT_MS 6
//          24 log position 8 · 32 length 4 · 36 topic hash 4 · 40 due time - TIMER_OUT_MS 2 · 42 kind 1
#pragma once

#include "tenon/feature/log.h"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::feature {

/// The values of a checkpoint of the timer.
struct TimerDone {
  std::int64_t oldest = 0;       ///< no entry in front of it is pending
  std::int64_t read_offset = 0;  ///< no entry from here on is ended
  std::int64_t due_ms = 0;       ///< between the two, exactly those that were due by then are done
};
inline TimerDone timer_done_of(const Checkpoint& checkpoint) {
  return {checkpoint.values.at(0), checkpoint.values.at(1), checkpoint.values.at(2)};
}

/// What a start and a stop need to know about a record of the timer queue.
struct TimerSummary {
  enum class Kind : std::uint8_t { kMessage, kRecall, kWithoutTime };

  std::int64_t offset = 0;
  std::int64_t ends = -1;  ///< the earlier entry that this one replaces, or -1
  std::int64_t store_ms = 0;
  std::int64_t out_ms = 0;  ///< as in TimerRecord, like due_ms; kWithoutTime has the store time
  std::int64_t due_ms = 0;
  std::uint64_t phys = 0;
  std::int32_t bytes = 0;
  std::int32_t topic_hash = 0;  ///< Java's hash of the real topic
  Kind kind = Kind::kMessage;

  /// The entry is done once the timer has reached this time. A recall outlasts its message.
  std::int64_t needed_ms() const noexcept;
  /// Returns when the timer looks at the entry: at its time, at a recall a little earlier, and at most
  /// `roll_ms` after it was stored, because the log does not keep it for ever.
  std::int64_t look_ms(std::int64_t roll_ms) const noexcept;
  friend bool operator==(const TimerSummary&, const TimerSummary&) = default;
};

/// In a log that has the point, each entry of [from, to) is either listed in the block or done.
struct DigestHead {
  static constexpr std::size_t kBytes = 80;
  static constexpr std::size_t kEntryBytes = 43;
  static constexpr std::size_t kEntriesMax = 16'384;

  LogPoint point{};
  TimerDone done{};  ///< at the point
  std::int64_t from = 0;
  std::int64_t to = 0;
  std::int64_t median_ms = 0;  ///< by then, half of the entries are done or have replaced another
  std::uint32_t count = 0;
  std::uint32_t entries_crc = 0;

  std::size_t block_bytes() const noexcept { return kBytes + count * kEntryBytes; }
};

/// Fills in the last three fields of the head. The entries must be in the order of the queue.
std::string encode_digest_block(DigestHead& head, std::span<const TimerSummary> entries);
// Both return nothing for bytes that are cut, damaged or of another version.
std::optional<DigestHead> parse_digest_head(std::string_view bytes);
std::optional<std::vector<TimerSummary>> parse_digest_entries(const DigestHead& head,
                                                              std::string_view bytes);

}  // namespace tenon::feature

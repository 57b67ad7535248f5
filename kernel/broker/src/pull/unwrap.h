// Inner batches in the result of a pull: whole for a reader that takes them apart, else as a record for
// each message.
#pragma once

#include "pull/pull_engine.h"

#include "tenon/proto/batch_reads.h"

#include <cstddef>
#include <cstdint>
#include <span>

namespace tenon::broker {

/// A pull opens no further compressed record once it has inflated so much.
inline constexpr std::size_t kPullInflatedBytes = 4U << 20;
/// A thread that must not block hands the pull to a worker sooner.
constexpr std::size_t inflating_budget(const PullRead& request) noexcept {
  return request.may_block ? kPullInflatedBytes : kPullInflatedBytes / 4;
}

/// Whether the record is an inner batch, and the queue offset one of its messages'.
bool has_offset(const tenon_view& view, std::int64_t offset);

/// Counts the messages of the result's records, and moves its next offset behind all of them.
/// The reader inflates them all, so the result ends with the budget.
void count_whole_batches(PullResult& result);

struct WantedMessages {
  std::span<const std::int64_t> first;    ///< the first queue offset that is wanted of each record
  std::span<const std::int64_t> further;  ///< all others, ascending
  std::size_t bytes_max = 0;              ///< the first message always fits
  std::size_t budget_bytes = 0;           ///< for inflating
};
/// Replaces the result's records by copies of the wanted messages, and ends it where they no longer fit.
/// @return false if the budget has ended it
bool unwrap_batches(const WantedMessages& wanted, proto::BatchReads& batch, PullResult& result);

}  // namespace tenon::broker

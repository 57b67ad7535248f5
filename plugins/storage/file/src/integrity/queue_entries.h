// The entries of a consume queue against their records.
#pragma once

#include "integrity/integrity.h"
#include "log/commit_log.h"
#include "queue/consume_queue.h"

#include "tenon/proto/inner_batch.h"

#include <cstddef>
#include <cstdint>
#include <span>

namespace tenon::store_file {

/// Whether the record that a unit points at names this place of the queue as its own.
bool is_record_of(CommitLog& log,
                  const ConsumeQueue& queue,
                  std::int64_t offset,
                  const Unit& unit,
                  std::int64_t* store_ms = nullptr);

/// Whether a unit leads to a damaged record, rather than to none or another one.
/// @param durable  up to here a broken record is not a torn one
bool is_damaged(CommitLog& log, Integrity& integrity, const Unit& unit, std::uint64_t durable);

/// ConsumeQueue::put() for an inner batch.
Result<> put_inner(ConsumeQueue& queue, const PlacedUnit& placed, std::span<const std::byte> body);
Result<> put_inner(ConsumeQueue& queue, const PlacedUnit& placed, const proto::MessageView& m);

}  // namespace tenon::store_file

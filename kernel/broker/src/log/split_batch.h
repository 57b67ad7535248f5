// A split batch has messages for several queues. It is one send until it reaches the storage, which
// gets each run of neighbours with the same queue as a batch of its own.
#pragma once

#include "tenon/abi/storage_types.h"

#include <cstdint>
#include <functional>
#include <span>

namespace tenon::broker {

/// This bit of tenon_record.flags never reaches a plug-in.
inline constexpr std::uint32_t kSplitBatch = 1U << 31;

/// Writes the queue of each message into the encoded batch, and flags it.
void split_batch(tenon_record& batch, std::span<const std::uint64_t> queues) noexcept;

using StoreRecords = std::function<void(std::span<tenon_record>, std::span<tenon_append_result>)>;
/// The caller holds the append lock.
/// @return the place of the first message and the bytes up to the end of the last; or the first
/// failure, although other messages may be stored
tenon_append_result store_split_batch(const tenon_record& batch, const StoreRecords& store);

}  // namespace tenon::broker

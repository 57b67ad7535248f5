// What the host is told of a consume queue entry.
#pragma once

#include "queue/consume_queue.h"

#include "tenon/abi/storage_host.h"

namespace tenon::store_file {

/// Of an inner batch that cannot be taken apart, the last offset is told: whoever waits for one of
/// the others is served then, too.
/// Trap: to assign a whole struct reads it back from the stack in wider pieces than it was written
/// in, which stalls the processor for longer than the rest of a dispatch takes.
inline void describe_arrival(const ConsumeQueue& queue,
                             tenon_queue handle,
                             const PlacedUnit& placed,
                             tenon_bytes properties,
                             tenon_arrival& out) noexcept {
  out.queue = handle;
  out.topic.ptr = queue.topic().data();
  out.topic.len = queue.topic().size();
  out.queue_id = queue.id();
  out.flags = 0;
  out.queue_offset = placed.end() - 1;
  out.tags_code = placed.unit.tags_code;
  out.store_ms = placed.store_ms;
  out.phys = placed.unit.phys;
  out.bitmap = {};
  out.properties.ptr = properties.ptr;
  out.properties.len = properties.len;
}

}  // namespace tenon::store_file

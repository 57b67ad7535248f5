// What a start would know about the log of a folder before it reads it.
#include "checksums.h"

#include "tenon/base/crc32.h"
#include "tenon/store_tool/log_walk.h"

#include <algorithm>

namespace tenon::store_tool {

namespace {

std::uint64_t manifest_position(const Folder& folder) {
  const auto manifest = folder.read_manifest();
  if (!manifest || manifest->position <= folder.log().first_base()) {
    return manifest ? manifest->position : 0;
  }
  const std::uint64_t from =
      store_format::log_crc_begin(manifest->position, folder.log().file_bytes());
  const auto bytes = folder.log().at(from, manifest->position - from);
  return !bytes.empty() && crc32(std::as_bytes(bytes)) == manifest->log_crc ? manifest->position
                                                                            : 0;
}

/// Units at the end of a queue may come from an earlier life of the log.
std::uint64_t last_record_end(const Folder& folder, const QueueFiles& queue) {
  const std::uint64_t origin = folder.origin_of(queue.topic, queue.id).phys;
  for (std::int64_t number = queue_end(queue); number > queue_begin(queue); --number) {
    const auto placed = unit_at(queue, number - 1);
    if (!placed || placed->unit.is_filler() || placed->unit.is_end()) {
      continue;
    }
    const store_format::Unit& unit = placed->unit;
    if (unit.phys < std::max(origin, folder.log().first_base())) {
      break;
    }
    const auto rest = folder.log().at(unit.phys);
    proto::MessageView m;
    if (read_record(rest, unit.phys, m)
            ? std::cmp_equal(m.total_bytes, unit.bytes) &&
                  store_format::names_place(m, queue.topic, queue.id, placed->offset)
            : !folder.abort() && unit.bytes <= rest.size() &&
                  store_format::is_broken_record(rest, unit.phys)) {
      return unit.phys + unit.bytes;
    }
  }
  return 0;
}

}  // namespace

store_format::LogEvidence evidence_of(const Folder& folder) {
  store_format::LogEvidence evidence{.crashed = folder.abort(),
                                     .sealed = Checksums(folder).end(),
                                     .manifest = manifest_position(folder)};
  for (const QueueFiles& queue : folder.queues()) {
    evidence.queued = std::max(evidence.queued, last_record_end(folder, queue));
    queue.units.unmap();
  }
  return evidence;
}

}  // namespace tenon::store_tool

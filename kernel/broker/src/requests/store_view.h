// Looks into the store for administration: times of entries, single records.
#pragma once

#include "log/log.h"
#include "tables/topics.h"

#include "tenon/abi/plugin.h"

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <optional>
#include <span>
#include <string>

namespace tenon::broker {

/// Store time of a queue entry in epoch ms; 0 if there is none. Thread: worker.
std::int64_t time_of(const Log& log, tenon_queue queue, std::int64_t offset);

/// Offset of a time; 0 for a queue that is not there. An error if the storage cannot tell: 0 would send a
/// consumer back to the beginning. Thread: worker.
Result<std::int64_t> search_offset(const Log& log,
                                   tenon_queue queue,
                                   std::int64_t time_ms,
                                   std::uint32_t boundary = TENON_BOUNDARY_NEAREST);

/// A copy of the record at a physical offset; nullopt if there is none. Thread: worker.
std::optional<std::string> record_at(const Log& log, std::int64_t phys_offset);

/// Store time of the log's first record in epoch ms; -1 if there is none. Thread: worker.
std::int64_t earliest_store_ms(const Log& log, const tenon_log_bounds& bounds);

/// The file system of a path; sizes in bytes.
struct Disk {
  double ratio = -1;  ///< used, 0 to 1; -1 = unknown
  double total = 0;
  double free = 0;
};
Disk disk_of(const std::filesystem::path& path);

/// For looking only: 0 if the queue has never had a message, and none is created.
tenon_queue existing_queue(const Log& log, const Topic& topic, std::int32_t queue_id);
/// The light queue of that name, 0 until something is sent to it. Makes none.
tenon_queue find_light_queue(const Log& log, std::string_view name, std::int32_t queue_id) noexcept;
/// A stored topic may claim more queues than are served.
std::int32_t served_queues(const Topic& topic, std::int32_t claimed) noexcept;

}  // namespace tenon::broker

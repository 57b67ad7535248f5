#include "requests/store_view.h"

#include "log/scoped_hold.h"
#include "tables/light_topics.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>

#include <sys/statvfs.h>

namespace tenon::broker {

std::int64_t time_of(const Log& log, tenon_queue queue, std::int64_t offset) {
  std::int64_t ms = 0;
  if (offset < 0 || log.time_of(queue, offset, &ms) < 0) {
    return 0;
  }
  return std::max<std::int64_t>(ms, 0);
}

Result<std::int64_t> search_offset(const Log& log,
                                   tenon_queue queue,
                                   std::int64_t time_ms,
                                   std::uint32_t boundary) {
  std::int64_t offset = 0;
  const tenon_status status =
      queue == 0 ? TENON_NOT_FOUND : log.offset_by_time(queue, time_ms, boundary, &offset);
  if (status == TENON_NOT_FOUND || status == TENON_STALE) {
    return std::int64_t{0};
  }
  if (status < 0) {
    const auto code = static_cast<Errc>(status);
    return Error{code,
                 fmt::format("the storage cannot search the queue by time: {}", to_string(code))};
  }
  if (log.lacks_records() && offset > 0 && offset <= log.bounds(queue).min_offset &&
      time_ms < earliest_store_ms(log, log.log_bounds())) {
    return Error{Errc::kNotReady,
                 "this broker lacks the messages of that time, which another member of its broker "
                 "group may have"};
  }
  return std::max<std::int64_t>(offset, 0);
}

std::optional<std::string> record_at(const Log& log, std::int64_t phys_offset) {
  if (phys_offset < 0) {
    return std::nullopt;
  }
  tenon_view view{};
  ScopedHold hold;
  std::optional<std::string> out;
  const tenon_status status =
      log.message_at(static_cast<std::uint64_t>(phys_offset), &view, &hold.raw);
  if (status >= 0 && view.ptr != nullptr) {
    out.emplace(reinterpret_cast<const char*>(view.ptr), view.len);
  }
  return out;
}

Disk disk_of(const std::filesystem::path& path) {
  struct statvfs v{};
  Disk disk;
  if (::statvfs(path.c_str(), &v) != 0) {
    return disk;
  }
  const double unit = static_cast<double>(v.f_frsize);
  const double used = static_cast<double>(v.f_blocks - v.f_bfree);
  const double usable = static_cast<double>(v.f_bavail);
  disk.total = static_cast<double>(v.f_blocks) * unit;
  disk.free = usable * unit;
  disk.ratio = used + usable > 0 ? std::ceil(used * 100 / (used + usable)) / 100 : -1;
  return disk;
}

std::int64_t earliest_store_ms(const Log& log, const tenon_log_bounds& bounds) {
  host::ReadScope never_waits(host::ReadScope::Parks::kEverybody);
  record::Records reader(log);
  const bool found =
      bounds.end > bounds.min_phys && reader.fetch_at(static_cast<std::int64_t>(bounds.min_phys));
  const auto first = found ? reader.record(0) : std::nullopt;
  return first ? first->store_ms : -1;
}

tenon_queue existing_queue(const Log& log, const Topic& topic, std::int32_t queue_id) {
  return log.find_queue(topic.name(), static_cast<std::uint32_t>(queue_id));
}

tenon_queue find_light_queue(const Log& log,
                             std::string_view name,
                             std::int32_t queue_id) noexcept {
  return queue_id == 0 && is_light_name(name) ? log.find_queue(name, 0) : 0;
}

std::int32_t served_queues(const Topic& topic, std::int32_t claimed) noexcept {
  return std::min(claimed, static_cast<std::int32_t>(topic.queue_count()));
}

}  // namespace tenon::broker

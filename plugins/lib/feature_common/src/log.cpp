#include "tenon/feature/log.h"

#include "tenon/base/log.h"
#include "tenon/plugin/views.hpp"

#include <vector>

namespace tenon::feature {

Log::Log(const tenon_host_feature& api)
    : api_(api) {
  tenon_adopt(&storage_, sizeof storage_, api.log);
  read_from(storage_, api.log_self);
}

tenon_feature_state Log::state() const noexcept {
  tenon_feature_state now{};
  now.size = sizeof now;
  api_.state(api_.ctx, &now);
  return now;
}

bool Log::writable() const noexcept {
  const tenon_feature_state now = state();
  return (now.flags & TENON_STATE_WRITABLE) != 0 && now.tenure == tenure();
}

bool Log::is_set(std::string_view key) const noexcept {
  std::int64_t value = 0;
  api_.setting(api_.ctx, plugin::str(key), &value, nullptr);
  return value != 0;
}

tenon_queue_bounds Log::group_bounds(tenon_queue queue) const noexcept {
  tenon_queue_bounds found = bounds(queue);
  if (found.min_offset > 0 && lacks_records()) {
    found.min_offset = 0;
  }
  return found;
}

void Log::append(std::span<const tenon_record> records,
                 std::span<tenon_append_result> results,
                 std::uint32_t flags,
                 std::span<const Origin> origins) {
  std::vector<tenon_origin> all;
  for (std::uint32_t i = 0; i < origins.size(); ++i) {
    for (const std::string_view topic : origins[i].topics) {
      if (!topic.empty()) {
        all.push_back({plugin::str(topic), origins[i].phys, i, 0});
      }
    }
  }
  api_.append_from(api_.ctx,
                   tenure(),
                   flags,
                   records.data(),
                   sizeof(tenon_record),
                   records.size(),
                   results.data(),
                   sizeof(tenon_append_result),
                   all.data(),
                   all.size());
}

bool Log::await_kept(std::uint64_t end) const noexcept {
  return api_.await_kept(api_.ctx, tenure(), end) >= 0;
}

bool Log::wait_safe(std::uint64_t end, std::chrono::milliseconds timeout) const noexcept {
  return api_.await_safe(api_.ctx, end, static_cast<std::uint32_t>(timeout.count())) >= 0;
}

std::optional<LogPoint> Log::point_at(std::uint64_t position) const noexcept {
  LogPoint point{position, 0};
  return api_.log_sum(api_.ctx, position, &point.sum) < 0 ? std::nullopt : std::optional(point);
}

bool log_has(const Log& log, const LogPoint& point) {
  return log.point_at(point.position) == point;
}

bool log_lost(const Log& log, const LogPoint& point) {
  return point.position > log.log_bounds().min_phys && !log_has(log, point);
}

std::optional<LogPoint> own_end(const Log& log) {
  const auto point = log.point_at(log.log_bounds().frame_end);
  // Afterwards: the log is cut and followed only behind a closed gate.
  return log.writable() ? point : std::nullopt;
}

Checkpoints::Checkpoints(const tenon_host_feature& api,
                         std::string_view name,
                         std::uint32_t count,
                         std::uint32_t flags)
    : api_(api),
      name_(name) {
  api.declare_checkpoint(api.ctx, plugin::str(name), count, flags);
}

void Checkpoints::offer(const Checkpoint& checkpoint) {
  const tenon_checkpoint offered = record::to_abi(name_, checkpoint);
  if (const tenon_status status = api_.checkpoint(api_.ctx, &offered); status < 0) {
    log_debug("broker", "a checkpoint is not taken name={} status={}", name_, status);
  }
}

Checkpoints::Start Checkpoints::restore(std::uint32_t which) const {
  tenon_checkpoint found = record::to_abi(name_, {});
  Start start;
  if (api_.restore(api_.ctx, which, &found) >= 0) {
    start.from = record::from_abi(found);
  }
  start.log_changed = (found.flags & TENON_CHECKPOINT_LOG_CHANGED) != 0;
  return start;
}

}  // namespace tenon::feature

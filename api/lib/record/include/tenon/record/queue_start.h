// The rule by which a new consumer group begins, for pulls and for POP.
#pragma once

#include "tenon/record/log_reader.h"

namespace tenon::record {

/// The member of a consumer group's settings that has the time of its creation, in epoch ms. A group
/// that RocketMQ or an earlier release has created lacks it.
inline constexpr const char* kGroupCreatedMember = "tenonCreated1";

/// Whether the commit log still has the first message that the queue ever got. A copy that a wrapper
/// keeps beyond the log does not count.
inline bool log_has_first_message(const LogReader& log, const tenon_queue_bounds& queue) noexcept {
  return queue.min_offset <= 0 && (queue.max_offset <= 0 || queue.min_phys == 0 ||
                                   queue.min_phys >= log.log_bounds().min_phys);
}

}  // namespace tenon::record

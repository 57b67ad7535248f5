#include "log/offset_check.h"

#include "tables/light_topics.h"
#include "tables/limits.h"

#include "tenon/base/escape.h"
#include "tenon/base/log.h"

#include <algorithm>
#include <cstdint>
#include <string>

namespace tenon::broker {
namespace {

constexpr std::size_t kFittedOffsetsLogged = 100;
constexpr std::chrono::seconds kFitDispatchTimeout{30};

std::int64_t end_of_queue(const Log& log, std::string_view topic, std::int32_t queue_id) {
  return log.bounds(log.find_queue(topic, static_cast<std::uint32_t>(queue_id))).max_offset;
}

}  // namespace

void OffsetCheck::run() {
  const std::scoped_lock lock(mutex_);
  fit(kFitDispatchTimeout);
}

void OffsetCheck::repeat() {
  if (const std::unique_lock lock(mutex_, std::try_to_lock);
      lock && !held_.empty() && log_.writable()) {
    fit(std::chrono::seconds(1));
  }
}

void OffsetCheck::fit(std::chrono::milliseconds timeout) {
  // Until then a queue may be shorter than its log says.
  Result<> done = log_.wait_dispatched(log_.log_bounds().frame_end, log_.tenure(), timeout);
  std::size_t fitted = 0;
  for (const auto& [key, queues] : offsets_.table().offsets) {
    const auto [topic, group] = split_offset_key(key);
    // The transaction service checks its own positions. Offsets of a topic that does not exist are
    // looked at when it is created.
    if (group.empty() || topic.starts_with("RMQ_SYS_TRANS_") ||
        (topics_.find(topic) == nullptr && !is_light_name(topic))) {
      continue;
    }
    for (const auto& [queue_id, offset] : queues) {
      const std::int64_t end = end_of_queue(log_, topic, queue_id);
      if (offset <= end) {
        continue;
      }
      held_.try_emplace(std::string(topic), log_, std::string(topic));
      if (done.has_error()) {
        break;
      }
      offsets_.move_back(group, topic, queue_id, end);
      if (++fitted <= kFittedOffsetsLogged) {
        log_warn("broker",
                 "a committed offset is beyond the end of its queue, which has lost messages or "
                 "was deleted; the group continues at the end group={} topic={} queue={} "
                 "offset={} end={}",
                 quote_text(excerpt(group)),
                 quote_if_needed(excerpt(topic)),
                 queue_id,
                 offset,
                 end);
      }
    }
  }
  if (fitted > kFittedOffsetsLogged) {
    log_warn("broker", "committed offsets moved back to the end of their queue count={}", fitted);
  }
  if (done.has_value() && !held_.empty() && !log_.commits()) {  // else they go into the log
    done = offsets_.persist();
  }
  if (done.has_value() || held_.empty()) {
    held_.clear();
    return;
  }
  log_error("broker",
            "topics take no messages until the offsets beyond their ends are moved back count={} "
            "first={} reason=\"{}\"",
            held_.size(),
            quote_if_needed(excerpt(held_.begin()->first)),
            done.error().detail);
}

void drop_earlier_offsets(const Log& log, std::string_view topic, Offsets& offsets) {
  for (const std::string& group : offsets.groups_of(topic)) {
    const auto queues = offsets.queues_of(group, topic);
    if (std::any_of(queues.begin(), queues.end(), [&](const auto& queue) {
          return queue.second > end_of_queue(log, topic, queue.first);
        })) {
      offsets.remove(group, topic);
      log_warn("broker",
               "offsets of an earlier topic of this name are dropped group={} topic={}",
               quote_text(excerpt(group)),
               quote_if_needed(excerpt(topic)));
    }
  }
}

}  // namespace tenon::broker

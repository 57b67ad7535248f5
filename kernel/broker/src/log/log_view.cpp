#include "log/log_view.h"

#include "tables/light_topics.h"
#include "tables/topics.h"

#include "tenon/host/pairs.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <span>

namespace tenon::broker {
namespace {

tenon_queue_sink queue_sink_of(LogView::QueueVisitor& visit) {
  tenon_queue_sink sink{};
  sink.size = sizeof sink;
  sink.ctx = &visit;
  sink.put = [](void* ctx, tenon_str topic, std::uint32_t id, std::int64_t value) noexcept {
    (*static_cast<LogView::QueueVisitor*>(ctx))(host::text(topic), id, value);
  };
  return sink;
}

}  // namespace

tenon_queue LogView::queue_of(const Topic& topic, std::uint32_t queue_id) const noexcept {
  if (queue_id >= topic.queue_count()) {
    return open_queue(topic.name(), queue_id);
  }
  tenon_queue queue = topic.handle(queue_id);
  if (queue == 0) {
    queue = open_queue(topic.name(), queue_id);
    // An LMQ can be deleted while its Topic lives on.
    topic.set_handle(queue_id, is_light_name(topic.name()) ? 0 : queue);
  }
  return queue;
}

tenon_disk_use LogView::disk_use() const noexcept {
  tenon_disk_use use{sizeof use, -1, -1, -1};
  call(storage_->disk_use, &use);
  return use;
}

std::string LogView::disk_ratios() const {
  const tenon_disk_use use = disk_use();
  const auto ratio = [](std::int32_t pct) { return pct < 0 ? -1.0 : pct / 100.0; };
  return fmt::format("CL: {:5.2f} CQ: {:5.2f} INDEX: {:5.2f}",
                     ratio(use.log_pct),
                     ratio(use.queues_pct),
                     ratio(use.index_pct));
}

std::vector<tenon_extent> LogView::damage() const {
  constexpr std::size_t kListedMax = 64;
  std::vector<tenon_extent> ranges(kListedMax);
  std::size_t n = 0;
  call(storage_->list_damage, ranges.data(), ranges.size(), &n);
  ranges.resize(std::min(n, ranges.size()));
  return ranges;
}

std::map<std::string, double, std::less<>> LogView::figures() const {
  std::map<std::string, double, std::less<>> table;
  auto put = [&](std::string_view key, std::string_view value) {
    std::from_chars(value.data(), value.data() + value.size(), table[std::string(key)]);
  };
  const tenon_sink sink = host::pair_sink(put);
  stats(&sink);
  return table;
}

void LogView::list_queues(std::uint64_t phys, QueueVisitor visit) const {
  const tenon_queue_sink sink = queue_sink_of(visit);
  call(storage_->list_queues, phys, &sink);
}

void LogView::list_dropped(QueueVisitor visit) const {
  const tenon_queue_sink sink = queue_sink_of(visit);
  call(storage_->list_dropped, &sink);
}

}  // namespace tenon::broker

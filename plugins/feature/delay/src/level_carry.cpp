#include "level_carry.h"

#include "tenon/feature/put.h"
#include "tenon/feature/queue_walk.h"
#include "tenon/proto/properties.h"
#include "tenon/proto/topics.h"

#include <span>
#include <string>

namespace tenon::feature {

bool has_timer(const Broker& broker) {
  std::string properties;
  proto::append_property(properties, proto::prop::kTimerDelayMs, "1000");
  const proto::MessageRecord m{.topic = proto::kUndeliverableTopic, .properties = properties};
  const tenon_record probe = to_record(m.topic, 0, m);
  tenon_verdict verdict{};
  verdict.size = sizeof verdict;
  plugin::ErrorText error;
  return broker.api().route(broker.api().ctx, &probe, &verdict, error.raw()) >= 0 &&
         plugin::text(verdict.topic) == proto::kTimerTopic;
}

std::int64_t carry_end(const Log& log, const DelayEntry& head, CarryPlan::Cut& cut) {
  constexpr std::int64_t kApartMs = 1000;
  const tenon_queue queue = find_delay_queue(log, head.level);
  const std::int64_t needed = first_entry_from(log, queue, cut.limit).first;
  QueueSlice slice;
  if (needed <= head.offset || !read_entries(log, queue, needed - 1, slice)) {
    return head.offset;
  }
  std::int64_t end = needed;
  std::int64_t due_ms = slice.entries[0].tags_code;
  std::uint64_t bytes = 0;
  for (bool close = true; close && read_entries(log, queue, end, slice) && slice.first == end;) {
    for (const tenon_index_entry& entry : std::span(slice.entries).first(slice.n)) {
      close = entry.tags_code < due_ms + kApartMs;
      if (!close) {
        break;
      }
      bytes += entry.bytes;
      if (bytes > cut.spare_bytes) {
        return needed;
      }
      due_ms = entry.tags_code;
      ++end;
    }
  }
  cut.spare_bytes -= bytes;
  return end;
}

bool put_into_timer(Broker& broker,
                    const proto::MessageView& message,
                    std::int64_t due_ms,
                    const DelayEntry& entry) {
  const std::string properties = properties_for_timer(message, due_ms);
  proto::MessageRecord m = copy_of(message);
  m.topic = proto::kTimerTopic;
  m.prepared_offset = delay_mark(entry);
  m.properties = properties;
  const tenon_status status = put_message(broker.log(), m, 0, origin_of_waiting(message)).status;
  if (status == kOriginEnded) {
    broker.dropped().note(message);
  }
  return status >= 0 || status == kOriginEnded;
}

}  // namespace tenon::feature

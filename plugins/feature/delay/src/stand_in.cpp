#include "stand_in.h"

#include "tenon/base/endian.h"
#include "tenon/feature/put.h"
#include "tenon/proto/command.h"
#include "tenon/proto/properties.h"
#include "tenon/proto/topics.h"

#include <cstdlib>
#include <string>

namespace tenon::feature {
namespace {

/// Its value is the delay_mark() of the original. The name ends with the version.
constexpr std::string_view kStandsFor = "TENON_STANDS_FOR_1";
constexpr std::int64_t kStandInWaitMs = 60'000;

/// A producer can set the property, but not the prepared offset.
std::optional<DelayEntry> entry_stood_for(const proto::MessageView& record) {
  if (!delay_entry_of(record.prepared_offset)) {
    return std::nullopt;
  }
  const std::string_view mark = proto::find_property(record.properties, kStandsFor).value_or("");
  return delay_entry_of(proto::parse_long(mark).value_or(0));
}

}  // namespace

tenon_status put_stand_in(Broker& broker,
                          const DelayLevels& levels,
                          DelayEntry original,
                          DelayEntry ended) {
  const auto misfit = [&](std::int32_t of) {
    return std::abs(levels.delay_ms(of) - kStandInWaitMs);
  };
  std::int32_t level = 1;
  for (std::int32_t other = 2; other <= levels.max_level(); ++other) {
    level = misfit(other) < misfit(level) ? other : level;
  }
  std::string properties;
  proto::append_property(properties, kStandsFor, std::to_string(delay_mark(original)));
  proto::append_property(properties, proto::prop::kDelay, std::to_string(level));
  // RocketMQ delivers the stand-in itself.
  proto::append_property(properties, proto::prop::kRealTopic, proto::kUndeliverableTopic);
  proto::append_property(properties, proto::prop::kRealQueueId, "0");
  const std::string body = "the message at offset " + std::to_string(original.offset) +
                           " of delay level " + std::to_string(original.level) + " is damaged";
  proto::MessageRecord m;
  m.topic = proto::kScheduleTopic;
  m.queue_id = level - 1;
  m.born_ms = broker.wall_ms();
  m.born_host = m.store_host = broker.store_host();
  m.prepared_offset = delay_mark(ended);
  m.body = as_bytes(body);
  m.properties = properties;
  return put_message(broker.log(), m).status;
}

std::optional<Original> original_of(const Log& log,
                                    const proto::MessageView& record,
                                    Records& reader) {
  std::optional<Original> found;
  auto behind = static_cast<std::uint64_t>(record.phys_offset);
  // A stand-in can have been damaged too.
  for (auto entry = entry_stood_for(record); entry;) {
    Original& original = found.emplace(Original{*entry});
    const tenon_queue queue = find_delay_queue(log, entry->level);
    const tenon_queue_bounds bounds = log.group_bounds(queue);
    original.has_expired = !log.is_doubtful() && (entry->offset < bounds.min_offset ||
                                                  entry->offset >= bounds.max_offset);
    QueueSlice slice;
    if (!read_entries(log, queue, entry->offset, slice) || slice.first != entry->offset) {
      break;
    }
    const tenon_extent extent{slice.entries[0].phys, slice.entries[0].bytes, 0};
    original.message =
        extent.phys < behind && reader.fetch({&extent, 1}) ? reader.record(0) : std::nullopt;
    if (!original.message) {
      break;
    }
    behind = extent.phys;
    entry = entry_stood_for(*original.message);
  }
  return found;
}

}  // namespace tenon::feature

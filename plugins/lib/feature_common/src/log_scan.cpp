#include "tenon/feature/log_scan.h"

#include "tenon/base/log.h"
#include "tenon/feature/log.h"
#include "tenon/proto/properties.h"
#include "tenon/record/log_walk.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstddef>
#include <span>
#include <string_view>

namespace tenon::feature {
namespace {

void log_skipped_stretch(std::uint64_t from, std::uint64_t to) {
  log_error("broker",
            "a stretch of the log cannot be read, what was delivered in it may come again; "
            "check the disk from={} to={}",
            from,
            to);
}

std::optional<std::int64_t> store_ms_at(const Log& log, std::uint64_t position) {
  Records reader(log);
  const auto m = reader.fetch_at(static_cast<std::int64_t>(position))
                     ? reader.record(0)
                     : std::optional<proto::MessageView>{};
  return m ? std::optional(m->store_ms) : std::nullopt;
}

}  // namespace

void scan_log(const Log& log,
              std::uint64_t from,
              const std::atomic<bool>& cancel,
              const std::function<void(const proto::MessageView&)>& visit) {
  const tenon_log_bounds bounds = log.log_bounds();
  const record::LogWalk walk{std::max(from, bounds.min_phys),
                             bounds.frame_end,
                             record::OnDamage::kSkipSegment,
                             log_skipped_stretch};
  proto::MessageView m;
  record::walk_log(log, walk, [&](std::uint64_t, std::span<const std::byte> bytes) {
    if (proto::decode_message(bytes, m).has_value()) {
      visit(m);
    }
    return !cancel.load(std::memory_order_relaxed);
  });
}

std::uint64_t position_before(const Log& log, std::uint64_t from, std::int64_t store_ms) {
  const std::uint64_t segment = log.info().segment_bytes;
  for (auto from_ms = store_ms_at(log, from); segment != 0 && from_ms;) {
    const std::uint64_t next = from - from % segment + segment;
    const auto next_ms = next < log.log_bounds().frame_end ? store_ms_at(log, next) : std::nullopt;
    if (!next_ms || *next_ms >= store_ms || *next_ms < *from_ms) {
      break;
    }
    from = next;
    from_ms = next_ms;
  }
  return from;
}

std::int64_t last_store_ms(const Log& log, std::uint64_t end, const std::atomic<bool>& cancel) {
  const std::uint64_t segment = log.info().segment_bytes;
  const std::uint64_t from = segment == 0 || end == 0 ? 0 : (end - 1) / segment * segment;
  std::int64_t last = 0;
  scan_log(log, from, cancel, [&](const proto::MessageView& m) {
    last = static_cast<std::uint64_t>(m.phys_offset) < end ? m.store_ms : last;
  });
  return last;
}

std::uint64_t identity_of(const proto::MessageView& m) noexcept {
  constexpr std::uint64_t kOdd = 0x9e37'79b9'7f4a'7c15;
  std::uint64_t hash = 0;
  for (const std::int64_t number : {m.born_ms,
                                    std::int64_t{m.body_crc},
                                    static_cast<std::int64_t>(m.body.size()),
                                    std::int64_t{m.reconsume_times}}) {
    hash = (hash ^ (hash >> 29) ^ static_cast<std::uint64_t>(number)) * kOdd;
  }
  // A sum, because Java writes properties in any order.
  const auto add = [&hash](std::string_view name, std::string_view value) {
    const std::hash<std::string_view> of_text;
    hash += (of_text(name) ^ of_text(value)) * kOdd;
  };
  bool names_topic = false;
  for (proto::PropertyIterator it(m.properties); it.next();) {
    const std::string_view name = it.name();
    if (name == proto::prop::kUniqKey || name == proto::prop::kRealTopic ||
        name == proto::prop::kRealQueueId || name == proto::prop::kTimerOutMs) {
      add(name, it.value());
      names_topic = names_topic || name == proto::prop::kRealTopic;
    }
  }
  if (!names_topic) {
    add(proto::prop::kRealTopic, m.topic);
    add(proto::prop::kRealQueueId, fmt::format_int(m.queue_id).c_str());
  }
  return hash;
}

bool has_come_due(const proto::MessageView& m) noexcept {
  // Trap: RocketMQ's timer in RocksDB removes REAL_TOPIC and REAL_QID, which the others keep.
  const auto topic = proto::find_property(m.properties, proto::prop::kRealTopic);
  return topic ? *topic == m.topic
               : proto::find_property(m.properties, proto::prop::kTimerOutMs).has_value();
}

bool is_unmarked_delivery(const proto::MessageView& m) noexcept {
  return m.prepared_offset >= 0 && has_come_due(m);
}

}  // namespace tenon::feature

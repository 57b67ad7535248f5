#include "tenon/feature/revive_scan.h"

#include "tenon/base/endian.h"
#include "tenon/feature/own_retention.h"
#include "tenon/proto/command.h"
#include "tenon/proto/properties.h"
#include "tenon/proto/topics.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <limits>
#include <map>
#include <set>
#include <utility>

namespace tenon::feature {
namespace {

constexpr std::string_view kReviveGroup = "CID_RMQ_SYS_REVIVE_GROUP";
/// RocketMQ's timer delivers in the order of the due times, but for what it reads too late.
constexpr std::int64_t kTimerDisorderMs = 600'000;

std::int64_t number_property(const proto::MessageView& message, std::string_view name) {
  const auto text = proto::find_property(message.properties, name);
  return std::max<std::int64_t>(proto::parse_long(text.value_or("")).value_or(0), 0);
}

class ReviveScanner {
 public:
  ReviveScanner(Broker& broker, const ReviveMark& from)
      : broker_(broker),
        log_(broker.log()),
        from_(from) {
    scan_.mark = from;
    scan_.mark.read_ms = broker.wall_ms();
  }

  /// A record in the revive topic may be the copy of one in the timer topic, and its acknowledgement
  /// may be in either. In this order each check point is added before the last word about it.
  Result<ReviveScan> run(std::span<const std::string> topics) {
    for (const std::string& topic : topics) {
      TENON_TRY(find_progress(topic));
    }
    for (const auto& [name, queue] : queues_) {
      TENON_TRY(each_record(queue.handle,
                            std::max(queue.open, offset_at(queue.handle, from_.read_ms)),
                            [this](const proto::MessageView& message) { take(message); }));
    }
    TENON_TRY(read_timer_topic());
    for (const auto& entry : queues_) {
      const Progress& queue = entry.second;
      const std::int64_t since = offset_at(queue.handle, std::max(queue.done_ms, from_.read_ms));
      TENON_TRY(each_record(queue.handle, since, [&](const proto::MessageView& message) {
        const auto record = parse(message);
        if (record && (!record->check_point || message.queue_offset < queue.open)) {
          scan_.found.settle(*record);
        }
      }));
    }
    scan_.unreadable = unreadable_.size();
    return std::move(scan_);
  }

 private:
  /// Of RocketMQ in one queue of a revive topic.
  struct Progress {
    tenon_queue handle = 0;
    std::int64_t open = 0;     ///< the first offset that it has not handled
    std::int64_t done_ms = 0;  ///< it has handled all that was due before
  };
  using Visit = std::function<void(const proto::MessageView&)>;

  Result<> each_record(tenon_queue queue,
                       std::int64_t from,
                       const Visit& visit,
                       std::int64_t end = std::numeric_limits<std::int64_t>::max()) {
    const tenon_queue_bounds bounds = log_.bounds(queue);
    end = std::min(end, bounds.max_offset);
    Records records(log_);
    QueueSlice slice;
    for (std::int64_t at = std::max(from, bounds.min_offset); at < end;) {
      if (!feature::read_entries(log_, queue, at, slice)) {
        return Error{Errc::kIo, fmt::format("a queue cannot be read at offset {}", at)};
      }
      at = slice.first;
      for (std::size_t i = 0; i < slice.n && at < end; ++i, ++at) {
        const auto phys = static_cast<std::int64_t>(slice.entries[i].phys);
        if (const auto message = records.fetch_at(phys) ? records.record(0) : std::nullopt) {
          visit(*message);
        } else if (slice.entries[i].phys >= log_.log_bounds().min_phys) {
          unreadable_.insert(phys);
        }
      }
    }
    return ok();
  }

  std::int64_t offset_at(tenon_queue queue, std::int64_t ms) const {
    std::int64_t offset = 0;
    return ms > 0 && queue != 0 &&
                   log_.offset_by_time(queue, ms, TENON_BOUNDARY_LOWER, &offset) >= 0
               ? offset
               : 0;
  }

  Result<> find_progress(const std::string& topic) {
    const tenon_host_feature& api = broker_.api();
    const std::int32_t count = broker_.ensure_topic(topic, TENON_TOPIC_FIND).queue_count;
    for (std::uint32_t id = 0; std::cmp_less(id, count); ++id) {
      Progress& queue = queues_[{topic, id}];
      queue.handle = log_.find_queue(topic, id);
      // Trap: the offset of this group is the last that was handled, not the next.
      queue.open = api.offset(api.ctx, plugin::str(kReviveGroup), plugin::str(topic), id) + 1;
      const auto note_due = [&queue](const proto::MessageView& last) {
        queue.done_ms = number_property(last, proto::prop::kTimerOutMs) - kTimerDisorderMs;
      };
      TENON_TRY(each_record(queue.handle, queue.open - 1, note_due, queue.open));
    }
    return ok();
  }

  Result<> read_timer_topic() {
    const tenon_queue timers = log_.find_queue(proto::kTimerTopic, 0);
    scan_.mark.timer_offset = log_.bounds(timers).max_offset;
    return each_record(timers, from_.timer_offset, [this](const proto::MessageView& message) {
      const auto topic = proto::find_property(message.properties, proto::prop::kRealTopic);
      const auto queue =
          queues_.find({topic.value_or(""), number_property(message, proto::prop::kRealQueueId)});
      if (queue != queues_.end() &&
          number_property(message, proto::prop::kTimerOutMs) >= queue->second.done_ms) {
        take(message);
      }
    });
  }

  std::optional<ReviveRecord> parse(const proto::MessageView& message) {
    const auto tag = proto::find_property(message.properties, proto::prop::kTags);
    auto record = parse_revive_record(tag.value_or(""), as_text(message.body));
    if (record.has_error()) {
      unreadable_.insert(message.phys_offset);
      return std::nullopt;
    }
    return std::move(record).value();
  }

  void take(const proto::MessageView& message) {
    const auto record = parse(message);
    if (!record || record->pop_ms <= from_.pop_ms) {
      return;
    }
    if (record->check_point) {
      scan_.found.add(*record);
      scan_.mark.pop_ms = std::max(scan_.mark.pop_ms, record->pop_ms);
    } else {
      scan_.found.settle(*record);
    }
  }

  Broker& broker_;
  const Log& log_;
  const ReviveMark from_;
  std::map<std::pair<std::string_view, std::int64_t>, Progress> queues_{};  ///< by topic and id
  std::set<std::int64_t> unreadable_{};
  ReviveScan scan_{};
};

bool store_has(const Broker& broker, std::string_view file) {
  std::error_code ignored;
  return std::filesystem::exists(broker.store_root() / file, ignored);
}

}  // namespace

bool has_pops_in_rocksdb(const Broker& broker) {
  return store_has(broker, "kvStore/CURRENT");
}

std::vector<std::string> revive_topics(const Broker& broker) {
  static constexpr std::string_view kRevivePrefix = "rmq_sys_REVIVE_LOG_";
  std::vector<std::string> topics;
  const std::string own = fmt::format("{}{}", kRevivePrefix, broker.text("broker.cluster"));
  // The cluster may have had another name. Only a store of RocketMQ 5 is worth the look at all topics.
  const bool of_java = store_has(broker, "config/consumerOrderInfo.json");
  visit_settings(broker, TENON_CONFIG_TOPIC, of_java ? "" : own, [&](std::string_view name, auto) {
    if (name.starts_with(kRevivePrefix)) {
      topics.emplace_back(name);
    }
  });
  return topics;
}

Result<ReviveScan> scan_revive_log(Broker& broker,
                                   std::span<const std::string> topics,
                                   const ReviveMark& from) {
  return ReviveScanner(broker, from).run(topics);
}

}  // namespace tenon::feature

// What topics and their queues hold, and the named statistics.
#include "reports.h"

#include "tenon/proto/bodies_admin.h"
#include "tenon/proto/message.h"

#include <fmt/format.h>

#include <algorithm>
#include <span>

namespace tenon::reports {
namespace {

constexpr std::int32_t kListedMax = 10'000;  ///< entries of one response

/// Up to the first gap.
std::vector<tenon_index_entry> list_entries(const record::LogReader& log,
                                            tenon_queue queue,
                                            std::int64_t from,
                                            std::size_t count) {
  std::vector<tenon_index_entry> out;
  record::QueueSlice slice;
  while (out.size() < count && record::read_entries(log, queue, from, slice) &&
         slice.first == from) {
    for (const auto& entry :
         std::span(slice.entries).first(std::min(slice.n, count - out.size()))) {
      out.emplace_back(entry).bitmap = {};  // a view that is released
      ++from;
    }
  }
  return out;
}

/// For each entry, how many messages its record has. Only the first and the last record may have
/// entries that are not here, so only they are read.
std::vector<std::int32_t> batch_sizes(const record::LogReader& log,
                                      const std::vector<tenon_index_entry>& entries) {
  std::vector<std::int32_t> sizes;
  for (auto begin = entries.begin(); begin != entries.end();) {
    const auto end = std::find_if(begin, entries.end(), [&](const tenon_index_entry& entry) {
      return entry.phys != begin->phys;
    });
    auto size = static_cast<std::int32_t>(end - begin);
    if (begin == entries.begin() || end == entries.end()) {
      record::Records reader(log);
      reader.fetch_at(static_cast<std::int64_t>(begin->phys));
      if (const auto m = reader.record(0)) {
        size = std::max(size, proto::inner_batch_count(m.value()));
      }
    }
    sizes.insert(sizes.end(), static_cast<std::size_t>(end - begin), size);
    begin = end;
  }
  return sizes;
}

}  // namespace

Reply unknown_topic(std::string_view topic) {
  return {proto::ResponseCode::kTopicNotExist, fmt::format("topic[{}] not exist", topic)};
}

void queue_key(proto::JsonWriter& w, const Inspector& s, std::string_view topic, std::int32_t id) {
  w.begin_object_key()
      .member("brokerName", s.name)
      .member("queueId", id)
      .member("topic", topic)
      .end_object_key();
}

Result<Reply> topic_stats(const Inspector& s, const Request& request) {
  TENON_TRY(const auto name, need_text(request, "topic"));
  const auto topic = s.topic(name);
  if (!topic) {
    return unknown_topic(name);
  }
  std::string body;
  proto::JsonWriter w(body);
  w.begin_object().key("offsetTable").begin_object();
  for (std::int32_t id = 0; id < topic->queue_count; ++id) {
    const tenon_queue queue = s.queue(topic->name, id);
    const tenon_queue_bounds bounds = s.log.bounds(queue);
    queue_key(w, s, topic->name, id);
    w.begin_object()
        .member("lastUpdateTimestamp", s.time_of(queue, bounds.max_offset - 1))
        .member("maxOffset", std::max<std::int64_t>(bounds.max_offset, 0))
        .member("minOffset", std::max<std::int64_t>(bounds.min_offset, 0))
        .end_object();
  }
  w.end_object().member("topicPutTps", s.per_second("TOPIC_PUT_NUMS", name)).end_object();
  return Reply{.body = std::move(body)};
}

/// Trap: an item that nothing was counted under is an error; tools show 0.
Result<Reply> stats_data(const Inspector& s, const Request& request) {
  TENON_TRY(const auto name, need_text(request, "statsName"));
  TENON_TRY(const auto key, need_text(request, "statsKey"));
  const auto data = s.statistic(name, key);
  if (!data) {
    return Error{Errc::kNotFound, fmt::format("The stats <{}> <{}> not exist", name, key)};
  }
  const auto window = [&data](std::size_t i) {
    return proto::StatsItem{
        static_cast<std::int64_t>(data->sum[i]), data->per_second[i], data->average[i]};
  };
  return Reply{.body = proto::encode(proto::BrokerStatsData{window(0), window(1), window(2)})};
}

Result<Reply> query_queue(const Inspector& s, const Request& request) {
  GroupQueue q{.group = request.field("consumerGroup").value_or("")};
  TENON_TRY(q.topic, need_text(request, "topic"));
  TENON_TRY(q.queue_id, need_int(request, "queueId"));
  const std::int64_t index = request.field_long("index").value_or(0);
  TENON_TRY(const auto count, need_int(request, "count"));
  const auto topic = s.topic(q.topic);
  const bool known = topic && q.queue_id >= 0 && q.queue_id < topic->queue_count;
  const bool lmq = q.queue_id == 0 && q.topic.starts_with("%LMQ%");
  const tenon_queue queue = known || lmq ? s.queue(q.topic, q.queue_id) : 0;
  if (!known && queue == 0) {
    return Error{Errc::kNotFound, fmt::format("{}@{} is not exist!", q.queue_id, q.topic)};
  }
  const tenon_queue_bounds bounds = s.log.bounds(queue);
  if (index < bounds.min_offset || index >= bounds.max_offset) {
    return Reply{.remark =
                     fmt::format("Index {} of {}@{} is not exist!", index, q.queue_id, q.topic)};
  }
  const auto entries =
      list_entries(s.log, queue, index, static_cast<std::size_t>(std::clamp(count, 0, kListedMax)));
  const Subscription subscription = s.subscription(q.group, q.topic).value_or(Subscription{});
  const std::vector<std::int32_t> sizes =
      known && topic->keeps_batches ? batch_sizes(s.log, entries) : std::vector<std::int32_t>{};
  std::string body;
  proto::JsonWriter w(body);
  w.begin_object();
  if (!q.group.empty()) {
    w.member("filterData", "null");
  }
  w.member("maxQueueIndex", bounds.max_offset).member("minQueueIndex", bounds.min_offset);
  w.key("queueData").begin_array();
  for (std::size_t i = 0; i < entries.size(); ++i) {
    w.begin_object();
    if (!sizes.empty()) {
      w.member("batchSize", sizes[i]);
    }
    w.member("eval", !subscription.by_tags && s.accepts(q, entries[i]))
        .member("physicOffset", static_cast<std::int64_t>(entries[i].phys))
        .member("physicSize", static_cast<std::int64_t>(entries[i].bytes))
        .member("tagsCode", entries[i].tags_code)
        .end_object();
  }
  w.end_array();
  if (!subscription.json.empty()) {
    w.key("subscriptionData").raw(subscription.json);
  }
  w.end_object();
  return Reply{.remark = std::string(feature::kRemarkNotSet), .body = std::move(body)};
}

}  // namespace tenon::reports

#include "tenon/ops/queue_sizes.h"

#include <algorithm>
#include <cmath>
#include <set>

namespace tenon::ops {
namespace {

constexpr std::int64_t kSampledEntries = 32'000;  ///< on one broker, for all queues of the topic
constexpr std::int64_t kSamplesPerQueue = 4;

Result<QueueSize> measure_queue(const Cluster& cluster,
                                const std::string& topic,
                                const QueueRange& q,
                                std::int64_t budget) {
  const std::int64_t messages = q.end - q.begin;
  const std::int64_t samples = messages <= budget ? 1 : kSamplesPerQueue;
  std::int64_t entries = 0;
  double bytes = 0;
  for (std::int64_t i = 0; i < samples; ++i) {
    TENON_TRY(const auto response,
              cluster.call(q.broker,
                           {proto::RequestCode::kQueryConsumeQueue,
                            {{"topic", topic},
                             {"queueId", std::to_string(q.queue)},
                             {"index", std::to_string(q.begin + messages / samples * i)},
                             {"count", std::to_string(std::min(budget / samples, messages))}}}));
    if (response.body.empty()) {
      return QueueSize{};
    }
    TENON_TRY(const auto document, proto::JsonDocument::parse(response.body));
    const proto::JsonNode list = document.root()["queueData"];
    for (std::size_t k = 0; k < list.size(); ++k, ++entries) {
      // The messages of an inner batch share a record.
      const std::int64_t sharing = list.at(k)["batchSize"].integer().value_or(1);
      bytes += static_cast<double>(list.at(k)["physicSize"].integer().value_or(0)) /
               static_cast<double>(std::max<std::int64_t>(sharing, 1));
    }
  }
  if (entries == 0) {
    return QueueSize{};
  }
  return QueueSize{
      std::llround(bytes / static_cast<double>(entries) * static_cast<double>(messages)),
      entries != messages};
}

}  // namespace

void QueueSize::add(const QueueSize& other) {
  bytes = bytes && other.bytes ? std::optional(*bytes + *other.bytes) : std::nullopt;
  estimated = estimated || other.estimated;
}

std::vector<QueueSize> queue_sizes(const Cluster& cluster,
                                   const std::string& topic,
                                   const std::vector<QueueRange>& queues) {
  std::vector<QueueSize> sizes;
  std::set<std::string>
      given_up;  // Each further request would time out too, or be denied and logged.
  for (const QueueRange& q : queues) {
    QueueSize& size = sizes.emplace_back();
    if (q.end <= q.begin) {
      size.bytes = 0;
    } else if (!given_up.contains(q.broker) && cluster.keep_going()) {
      const std::int64_t budget =
          kSampledEntries / std::ranges::count(queues, q.broker, &QueueRange::broker);
      const auto measured =
          measure_queue(cluster, topic, q, std::clamp<std::int64_t>(budget, 32, 4000));
      if (measured) {
        size = measured.value();
      } else if (measured.error().response < 0 || measured.error().code == Errc::kDenied) {
        given_up.insert(q.broker);
      }
    }
  }
  return sizes;
}

}  // namespace tenon::ops

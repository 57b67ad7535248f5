#include "admin/metrics.h"
#include "requests/store_view.h"
#include "role/role.h"

#include "tenon/base/text.h"
#include "tenon/host/process_metrics.h"
#include "tenon/proto/batch_reads.h"

#include <algorithm>
#include <charconv>
#include <map>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>

namespace tenon::broker {
namespace {

/// As RocketMQ labels them; like it, the number where there is no name.
std::string request_label(std::int32_t code) {
  using C = proto::RequestCode;
  static const std::map<std::int32_t, std::string> kNames{
      {C::kSendMessageV2, "send_message_v2"},
      {C::kPullMessage, "pull_message"},
      {C::kQueryMessage, "query_message"},
      {C::kQueryConsumerOffset, "query_consumer_offset"},
      {C::kUpdateConsumerOffset, "update_consumer_offset"},
      {C::kUpdateAndCreateTopic, "update_and_create_topic"},
      {C::kSearchOffsetByTimestamp, "search_offset_by_timestamp"},
      {C::kGetMaxOffset, "get_max_offset"},
      {C::kGetMinOffset, "get_min_offset"},
      {C::kViewMessageById, "view_message_by_id"},
      {C::kHeartBeat, "heart_beat"},
      {C::kUnregisterClient, "unregister_client"},
      {C::kConsumerSendMsgBack, "consumer_send_msg_back"},
      {C::kEndTransaction, "end_transaction"},
      {C::kGetConsumerListByGroup, "get_consumer_list_by_group"},
      {C::kLockBatchMq, "lock_batch_mq"},
      {C::kUnlockBatchMq, "unlock_batch_mq"}};
  const auto found = kNames.find(code);
  return found == kNames.end() ? std::to_string(code) : found->second;
}

std::string rejection_label(std::int32_t code) {
  using C = proto::ResponseCode;
  static const std::map<std::int32_t, std::string> kNames{
      {C::kSystemError, "system_error"},
      {C::kSystemBusy, "system_busy"},
      {C::kRequestCodeNotSupported, "request_code_not_supported"},
      {C::kFlushDiskTimeout, "flush_disk_timeout"},
      {C::kSlaveNotAvailable, "slave_not_available"},
      {C::kFlushSlaveTimeout, "flush_slave_timeout"},
      {C::kMessageIllegal, "message_illegal"},
      {C::kServiceNotAvailable, "service_not_available"},
      {C::kNoPermission, "no_permission"},
      {C::kTopicNotExist, "topic_not_exist"},
      {C::kSubscriptionParseFailed, "subscription_parse_failed"},
      {C::kSubscriptionGroupNotExist, "subscription_group_not_exist"}};
  const auto found = kNames.find(code);
  return found == kNames.end() ? std::to_string(code) : found->second;
}

void write_request_metrics(const Services& s, MetricWriter& out) {
  const Stats::Distributions seen = s.stats.distributions();
  for (const auto& [code, latency] : seen.latency) {
    if (std::ranges::any_of(latency.counts, [](std::uint64_t n) { return n > 0; }) ||
        code == proto::RequestCode::kSendMessageV2 || code == proto::RequestCode::kPullMessage) {
      out.histogram(
          {"rocketmq_rpc_latency",
           "Milliseconds to serve a request. Sends include the wait for disk and replicas; pulls "
           "exclude long polling."},
          latency,
          1000,
          {{"protocol_type", "remoting"}, {"request_code", request_label(code)}});
    }
  }
  out.histogram({"rocketmq_message_size", "Body bytes of sent messages."}, seen.message_size, 1);

  std::map<std::int32_t, std::uint64_t> rejected = s.stats.rejections().totals();
  rejected[proto::ResponseCode::kSystemBusy] += seen.sends_shed;
  // Alerts on a rate miss the first step of a series that does not start at 0.
  rejected.try_emplace(proto::ResponseCode::kServiceNotAvailable, 0);
  for (const auto& [code, count] : rejected) {
    out.counter({"tenon_rejections_total",
                 "Requests that were rejected, and sends that timed out on disk or replicas."},
                count,
                {{"response_code", rejection_label(code)}});
  }

  const MetricWriter::Name waiting{"rocketmq_processor_watermark", "Requests that are waiting."};
  out.gauge(waiting, s.log.waiting_puts(), {{"processor", "send"}});
  for (const auto& [name, lane] : {std::pair{"pull", Workers::Lane::kPull},
                                   std::pair{"query_message", Workers::Lane::kQuery},
                                   std::pair{"transaction", Workers::Lane::kTransaction},
                                   std::pair{"admin", Workers::Lane::kAdmin}}) {
    out.gauge(waiting, s.workers.queued(lane), {{"processor", name}});
  }
}

void write_traffic_metrics(const Services& s, MetricWriter& out) {
  const Stats::Totals totals = s.stats.totals();
  out.counter({"tenon_sent_messages_total", "Messages stored for producers."}, totals.put_count);
  out.counter({"tenon_sent_bytes_total", "Bytes stored for producers."}, totals.put_bytes);
  out.counter({"tenon_pulled_messages_total", "Messages given to consumers."}, totals.get_count);
  out.counter({"tenon_pulled_bytes_total", "Bytes given to consumers."}, totals.get_bytes);
  const auto [inflated, cached] = proto::batch_read_totals();
  out.counter({"tenon_batch_inflated_bytes_total", "Bytes inflated for consumers."}, inflated);
  out.gauge({"tenon_batch_cache_bytes", "Memory of batches kept open for consumers."}, cached);
  out.gauge({"tenon_parked_pulls", "Pulls that wait for a message."}, s.holds.size());
  out.gauge({"tenon_statistics_full", "1 if the rates of some consumer groups are left out."},
            s.stats.items().is_incomplete());

  std::map<std::string_view, std::set<std::uint64_t>> producers;  // connections by language
  for (const auto& [group, channels] : s.producers.all()) {
    for (const ClientChannel& channel : channels) {
      producers[proto::to_string(channel.language)].insert(channel.connection->id());
    }
  }
  for (const auto& [language, connections] : producers) {
    out.gauge({"rocketmq_producer_connections", "Connections of producers."},
              connections.size(),
              {{"language", ascii_lower(language)}, {"protocol_type", "remoting"}});
  }
}

/// From the storage's runtime table; one that checks nothing has none of these.
void write_damage_metrics(const Log& log, MetricWriter& out) {
  auto table = log.figures();
  if (!table.contains("storeDamagedRanges")) {
    return;
  }
  const MetricWriter::Name damaged{"tenon_storage_damaged",
                                   "Damage that is known and not repaired."};
  out.gauge(damaged, table["storeDamagedRanges"], {{"part", "log"}});
  out.gauge(damaged, table["storeDamagedQueue"], {{"part", "queue"}});
  if (table.contains("storeMisplacedRecords")) {
    out.gauge(damaged, table["storeMisplacedRecords"], {{"part", "offsets"}});
  }
  const MetricWriter::Name repairs{"tenon_storage_repairs_total", "Damage that was repaired."};
  out.counter(repairs, table["storeRepairedRanges"], {{"source", "peer"}});
  out.counter(repairs, table["storeRebuilds"], {{"source", "log"}});
  out.counter({"tenon_storage_scrubbed_bytes_total", "Bytes of the log searched for damage."},
              table["storeScrubbedBytes"]);
}

void write_store_metrics(const Services& s, MetricWriter& out) {
  const tenon_log_bounds log = s.log.log_bounds();
  const auto behind = [&log](std::uint64_t position) {
    return log.end - std::min(log.end, position);
  };
  const MetricWriter::Labels local{{"storage_type", "local"}, {"storage_medium", "disk"}};
  out.gauge({"rocketmq_storage_size", "Bytes in the commit log."}, behind(log.min_phys), local);
  out.gauge({"rocketmq_storage_flush_behind_bytes", "Bytes of the log that are not durable yet."},
            behind(log.durable),
            local);
  out.gauge(
      {"rocketmq_storage_dispatch_behind_bytes", "Bytes of the log that are not indexed yet."},
      behind(log.dispatched),
      local);
  const std::int64_t oldest_ms = earliest_store_ms(s.log, log);
  out.gauge({"rocketmq_storage_message_reserve_time", "Age of the oldest message in milliseconds."},
            oldest_ms <= 0 ? 0 : std::max<std::int64_t>(s.clock.wall_ms() - oldest_ms, 0),
            local);

  const Disk disk = disk_of(s.config.store_root);
  const tenon_disk_use use = s.log.disk_use();
  const std::int32_t fullest_pct = std::max({use.log_pct, use.queues_pct, use.index_pct});
  out.gauge({"tenon_disk_size_bytes", "Size of the file system of store_root."}, disk.total);
  out.gauge({"tenon_disk_free_bytes", "Free space on the file system of store_root."}, disk.free);
  out.gauge({"tenon_disk_used_ratio", "Use of the fullest file system of the store, 0 to 1."},
            fullest_pct > 0 ? fullest_pct / 100.0 : std::max(disk.ratio, 0.0));
  out.gauge({"tenon_disk_full_ratio", "The use above which sends are rejected."},
            s.config.retention.disk_full_pct.get() / 100.0);
  out.gauge({"tenon_storage_writable", "0 if the disk is full or the storage has failed."},
            (log.health & (TENON_HEALTH_DISK_FULL | TENON_HEALTH_NOT_WRITABLE)) == 0);
}

}  // namespace

void write_broker_metrics(const Services& s, MetricWriter& out) {
  out.gauge({"tenon_start_time_seconds", "When the broker started, in seconds since 1970."},
            static_cast<double>(s.stats.start_ms()) / 1000);
  out.gauge({"rocketmq_broker_permission", "4 read + 2 write."}, s.config.permission.get());
  out.gauge({"rocketmq_topic_number", "Topics."}, s.topics.published().get()->size());
  out.gauge({"rocketmq_consumer_group_number", "Consumer groups."},
            s.groups.published().get()->size());
  write_traffic_metrics(s, out);
  write_request_metrics(s, out);
  write_store_metrics(s, out);
  write_damage_metrics(s.log, out);
  s.features.write_metrics(out);
  s.role.status().write_metrics(out);
  host::read_process_metrics([&out](const tenon_metric& metric) { out.of_feature(metric); });
}

}  // namespace tenon::broker

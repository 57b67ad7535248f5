// The calls directly below /api/, which concern the serving broker alone. Their JSON is released.
#include "api.h"
#include "snapshot.h"

#include "tenon/base/text.h"
#include "tenon/ops/dead_letters.h"
#include "tenon/ops/listing.h"
#include "tenon/ops/status.h"
#include "tenon/proto/message.h"
#include "tenon/proto/properties.h"
#include "tenon/proto/remark_kind.h"
#include "tenon/proto/topics.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <utility>

namespace tenon::service_http {
namespace {

using Messages = std::vector<ops::Message>;

const ops::BodyLimit kTextShown{std::size_t{64} << 10};
constexpr std::size_t kBinaryShownBytes = std::size_t{4} << 10;

const std::string& own_name(const ApiCall& call) {
  return call.cluster.brokers().front().name;
}

void write_lag(proto::JsonWriter& out, const ops::Row& group) {
  out.member("name", group.name).member("lag", group.system ? 0 : group.total.lag);
  out.member("lag_seconds", static_cast<double>(group.total.lag_ms) / 1000);
  out.key("topics").begin_array();
  for (const std::string& topic : group.topics) {
    out.value(topic);
  }
  out.end_array();
}

ops::Result<> own_overview(const ApiCall& call) {
  constexpr std::size_t kShown = 6;
  TENON_TRY(const auto summary,
            call.cluster.call_json(own_name(call),
                                   {proto::RequestCode::kGetSummary, {{"part", "broker"}}}));
  TENON_TRY(const auto groups, ops::list_groups(call.cluster, {.sort = "lag", .descending = true}));
  TENON_TRY(const Snapshot snapshot, Snapshot::take(call.broker, TENON_METRICS_BROKER));
  const Result<> ready = call.broker.ready();
  proto::JsonWriter& out =
      call.out.member("not_ready", ready.has_error() ? ready.error().detail : "");
  out.key("totals").begin_object();
  for (const char* name : {"tenon_start_time_seconds",
                           "tenon_broker_master",
                           "tenon_connections",
                           "tenon_sent_messages_total",
                           "tenon_sent_bytes_total",
                           "tenon_pulled_messages_total",
                           "tenon_pulled_bytes_total",
                           "tenon_rejections_total",
                           "tenon_delayed_messages",
                           "tenon_disk_free_bytes",
                           "tenon_disk_used_ratio",
                           "tenon_disk_full_ratio",
                           "tenon_storage_writable",
                           "rocketmq_storage_size",
                           "rocketmq_storage_message_reserve_time",
                           "rocketmq_half_messages",
                           "rocketmq_timing_messages"}) {
    out.member(name, snapshot.sum(name));
  }
  out.member("tenon_consumer_subscription_mismatch",
             std::ranges::count(groups.rows, true, &ops::Row::mismatch));
  out.member("tenon_consumer_duplicate_client_id",
             std::ranges::count(groups.rows, true, &ops::Row::duplicate_client_id));
  ops::Figures total;
  std::size_t laggards = 0;
  out.end_object().key("laggards").begin_array();
  for (const ops::Row& group : groups.rows) {
    total.dead_letters_kept += group.total.dead_letters_kept;
    total.lag += group.system ? 0 : group.total.lag;
    if (!group.system && group.total.lag > 0 && laggards++ < kShown) {
      write_lag(out.begin_object(), group);
      out.end_object();
    }
  }
  out.end_array().member("lag", total.lag).member("dead_letters", total.dead_letters_kept);
  out.member("peers_behind", summary.root().at(0)["peers_behind"]);
  out.member("send_latency", summary.root().at(0)["send_latency"]);
  return ok();
}

/// The one call that looks beyond this broker, so the other groups judge the user too.
ops::Result<> all_nodes(const ApiCall& call) {
  UserTransport transport(call.broker, call.known, true);
  ops::Cluster cluster(transport, call.known.list());
  return show_nodes({call.broker, call.known, call.recorder, cluster, call.in, call.out});
}

ops::Result<> own_topics(const ApiCall& call) {
  TENON_TRY(const auto topics, ops::list_topics(call.cluster, {}));
  proto::JsonWriter& out = call.out.key("topics").begin_array();
  for (const ops::Row& topic : topics.rows) {
    out.begin_object().member("name", topic.name);
    out.member("system", topic.system && !topic.name.starts_with('%'));
    out.member("queues", topic.total.queues).member("perm", topic.permission);
    out.member("messages", topic.total.messages).member("lag", topic.total.lag);
    out.member("in", topic.total.in).member("out", topic.total.out).end_object();
  }
  out.end_array();
  return ok();
}

ops::Result<> own_topic(const ApiCall& call) {
  TENON_TRY(const std::string topic, call.in.name("topic"));
  TENON_TRY(const auto ranges, ops::topic_queues(call.cluster, topic));
  proto::JsonWriter& out = call.out.key("queues").begin_array();
  for (const ops::QueueRange& range : ranges) {
    out.begin_object().member("queue", range.queue).member("min", range.begin);
    out.member("max", range.end).member("last_ms", range.last_ms).end_object();
  }
  out.end_array();
  // An account may be allowed the offsets and not these.
  for (const auto& [key, code] :
       {std::pair{"config", proto::RequestCode::kGetTopicConfig},
        std::pair{"groups", proto::RequestCode::kQueryTopicConsumeByWho}}) {
    const auto response = call.cluster.call(own_name(call), {code, {{"topic", topic}}});
    copy_json(out, key, response.has_value() ? response.value().body : "");
  }
  return ok();
}

ops::Result<> own_groups(const ApiCall& call) {
  TENON_TRY(const auto groups, ops::list_groups(call.cluster, {}));
  proto::JsonWriter& out = call.out.key("groups").begin_array();
  for (const ops::Row& group : groups.rows) {
    write_lag(out.begin_object(), group);
    out.member("members", group.total.members).member("out", group.total.out);
    out.member("mismatch", group.mismatch).member("duplicate_client_id", group.duplicate_client_id);
    out.member("dead_letters", group.total.dead_letters_kept).end_object();
  }
  out.end_array();
  return ok();
}

ops::Result<> own_group(const ApiCall& call) {
  TENON_TRY(const std::string group, call.in.name("group"));
  TENON_TRY(const auto queues, ops::group_progress(call.cluster, group));
  TENON_TRY(const auto online,
            call.cluster.call(own_name(call),
                              {proto::RequestCode::kGetConsumerConnectionList,
                               {{"consumerGroup", group}, {"withSubscriptions", "true"}},
                               {proto::ResponseCode::kConsumerNotOnline}}));
  proto::JsonWriter& out = call.out.key("queues").begin_array();
  for (const ops::QueueProgress& q : queues) {
    out.begin_object().member("topic", q.topic).member("queue", q.queue).member("end", q.end);
    out.member("committed", q.committed).member("lag", q.lag).member("last_ms", q.last_ms);
    out.end_object();
  }
  copy_json(out.end_array(), "online", online.body);
  return ok();
}

void write_messages(proto::JsonWriter& out, const Messages& messages) {
  out.key("messages").begin_array();
  for (const ops::Message& m : messages) {
    out.begin_object().member("offset_id", m.offset_id).member("topic", m.topic);
    out.member("queue", m.queue).member("offset", m.offset);
    out.member("born_ms", m.born_ms).member("born_host", m.born_host);
    out.member("store_ms", m.store_ms).member("reconsume_times", m.reconsume_times);
    out.key("properties").begin_object();
    for (const auto& [name, value] : proto::decode_properties(m.properties)) {
      out.member(name, value);
    }
    const std::string shown = m.binary ? m.body.substr(0, kBinaryShownBytes) : m.body;
    out.end_object().member("bytes", m.body_bytes).member("cut", shown.size() < m.body_bytes);
    out.member(m.binary ? "hex" : "text", m.binary ? ops::hex_of(shown) : shown).end_object();
  }
  out.end_array();
}

ops::Result<Messages> query_index(const ApiCall& call,
                                  const std::string& topic,
                                  std::string_view key) {
  TENON_TRY(ops::topic_queues(call.cluster, topic));  // a misspelt one is no empty result
  TENON_TRY(const auto found,
            call.cluster.call(own_name(call),
                              {proto::RequestCode::kQueryMessage,
                               {{"topic", topic},
                                {"key", std::string(key)},
                                {"maxNum", "64"},
                                {"beginTimestamp", "0"},
                                {"endTimestamp", std::to_string(INT64_MAX)}},
                               {proto::ResponseCode::kQueryNotFound}}));
  if (proto::remark_kind(found.remark) == proto::RemarkKind::kNoKeyIndex) {
    return Error{Errc::kConflict,
                 "this broker keeps no key index (option key_index of its storage)"};
  }
  return ops::decode_messages(found.body, own_name(call), kTextShown);
}

/// Nothing if the text is no offset message id, or names another broker's message.
ops::Result<Messages> view_offset_id(const ApiCall& call, std::string_view id) {
  const auto parsed = proto::parse_offset_message_id(id);
  if (parsed.has_error()) {
    return Messages();
  }
  const auto& [host, phys] = parsed.value();
  TENON_TRY(const auto found, ops::message_at(call.cluster, own_name(call), phys, kTextShown));
  if (!found || found->offset_id == proto::offset_message_id(host, phys)) {
    return found ? Messages{*found} : Messages();
  }
  const auto config = call.broker.call(proto::RequestCode::kGetBrokerConfig);
  const std::string line = "outsideStoreHost=" + proto::to_string(host) + "\n";
  return config && config.value().body.find(line) != std::string::npos ? Messages{*found}
                                                                       : Messages();
}

ops::Result<> find_by_key(const ApiCall& call) {
  TENON_TRY(const std::string topic, call.in.name("topic"));
  TENON_TRY(const std::string key, call.in.name("key"));
  TENON_TRY(Messages messages, query_index(call, topic, trim_blanks(key)));
  std::ranges::reverse(messages);
  write_messages(call.out, messages);
  return ok();
}

ops::Result<> find_by_id(const ApiCall& call) {
  TENON_TRY(const std::string typed, call.in.name("id"));
  TENON_TRY(const std::string topic, call.in.text("topic"));
  const std::string_view id = trim_blanks(typed);
  // A producer's id and an offset id look alike. The first is the one that people usually have.
  auto found = topic.empty() ? ops::Result<Messages>(Messages()) : query_index(call, topic, id);
  if (found.has_error() || found.value().empty()) {
    auto viewed = view_offset_id(call, id);
    if (topic.empty() || (viewed.has_value() && !viewed.value().empty())) {
      found = std::move(viewed);
    }
  }
  TENON_TRY(const Messages messages, std::move(found));
  write_messages(call.out, messages);
  return ok();
}

ops::Result<> own_browse(const ApiCall& call) {
  Positions positions;
  for (std::size_t i = 0; call.in["cursor"].is_object() && i < call.in["cursor"].size(); ++i) {
    if (const auto [queue, offset] = call.in["cursor"].member(i); offset.integer()) {
      positions[fmt::format("{}/{}", own_name(call), queue)] = *offset.integer();
    }
  }
  TENON_TRY(const Browse browse, browse_of(call, "time", positions));
  TENON_TRY(const MessagePage page, read_page(call, browse));
  write_messages(call.out, page.messages);
  call.out.member("more", page.more).key("cursor").begin_object();
  for (const ops::QueueRange& range : page.unread) {
    call.out.key(std::int64_t{range.queue})
        .value(browse.options.backward ? range.end : range.begin);
  }
  call.out.end_object();
  return ok();
}

void write_receipt(proto::JsonWriter& out, const ops::Receipt& receipt, std::string_view warning) {
  out.member("offset_id", receipt.offset_id).member("queue", receipt.queue);
  out.member("offset", receipt.offset);
  if (!warning.empty()) {
    out.member("warning", warning);
  }
}

ops::Result<> own_send(const ApiCall& call) {
  TENON_TRY(const ops::Receipt receipt, send_message(call));
  write_receipt(call.out, receipt, receipt.warning);
  return ok();
}

ops::Result<> own_resend(const ApiCall& call) {
  ops::LetterChange change{.again = true, .now_ms = call.broker.now_ms()};
  TENON_TRY(change.group, call.in.name("group"));
  TENON_TRY(const std::int64_t queue, call.in.needed_number("queue"));
  TENON_TRY(const std::int64_t offset, call.in.needed_number("offset"));
  change.letters = {{own_name(call), queue, offset}};
  TENON_TRY(const ops::Plan plan, ops::plan_dead_letters(call.cluster, change));
  TENON_TRY(const ops::Outcome outcome, apply_logged(call, plan));
  write_receipt(
      call.out, outcome.receipt, outcome.warnings.empty() ? "" : outcome.warnings.front());
  return ok();
}

ops::Result<> own_reset(const ApiCall& call) {
  ops::OffsetChange change;
  TENON_TRY(change.group, call.in.name("group"));
  TENON_TRY(change.topic, call.in.name("topic"));
  TENON_TRY(change.time_ms, call.in.needed_number("time"));
  TENON_TRY(const ops::Plan plan, ops::plan_reset(call.cluster, change));
  TENON_TRY(const auto queues, ops::group_progress(call.cluster, change.group));
  if (std::ranges::count(queues, change.topic, &ops::QueueProgress::topic) == 0) {
    return Error{Errc::kNotFound,
                 fmt::format("consumer group {} does not consume {}", change.group, change.topic)};
  }
  TENON_TRY(apply_logged(call, plan));
  return ok();
}

}  // namespace

std::span<const Endpoint> unversioned_endpoints() {
  static constexpr std::array kEndpoints{Endpoint{"session", show_session},
                                         Endpoint{"overview", own_overview},
                                         Endpoint{"cluster", all_nodes},
                                         Endpoint{"topics", own_topics},
                                         Endpoint{"topic", own_topic},
                                         Endpoint{"groups", own_groups},
                                         Endpoint{"group", own_group},
                                         Endpoint{"plugins", list_plugins},
                                         Endpoint{"browse", own_browse},
                                         Endpoint{"find-id", find_by_id},
                                         Endpoint{"find-key", find_by_key},
                                         Endpoint{"send", own_send, "", Effect::kWrites},
                                         Endpoint{"resend", own_resend, "", Effect::kWrites},
                                         Endpoint{"reset", own_reset, "", Effect::kWrites}};
  return kEndpoints;
}

}  // namespace tenon::service_http

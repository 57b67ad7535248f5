// Committed offsets: 14, 15, 43 (spec: broker §11, remoting §6.4).
#include "client/filter_offsets.h"
#include "log/log.h"
#include "log/position_check.h"
#include "requests/group_starts.h"
#include "requests/handlers.h"
#include "requests/remarks.h"
#include "role/role.h"
#include "tables/groups.h"
#include "tables/light_topics.h"
#include "tables/limits.h"
#include "tables/offsets.h"
#include "tables/topics.h"

#include "tenon/proto/queue_fields.h"
#include "tenon/proto/seek.h"
#include "tenon/record/queue_start.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>

namespace tenon::broker {
namespace {

using Code = proto::ResponseCode;

Result<GroupQueue> parse(const Request& request) {
  GroupQueue q;
  TENON_TRY(q.group, need_text(request.command, "consumerGroup"));
  TENON_TRY(q.topic, need_text(request.command, "topic"));
  TENON_TRY(q.queue_id, need_int(request.command, "queueId"));
  return q;
}

/// Where a group without an offset starts, unless that is left to its client: at 0 while the log has
/// the queue's first message, and wherever an attribute says so. Under a doubtful table the group
/// may have lost its offset, so it starts at the oldest message.
/// Trap: this decides, before consumeFromWhere, where a new group starts (broker §11).
std::optional<std::int64_t> start_of_new_group(const ConsumerOffsetDeps& s, const GroupQueue& q) {
  const TopicPtr topic = s.topics.find(q.topic);
  if (q.queue_id < 0 || (topic == nullptr && !is_light_name(q.topic))) {
    return 0;
  }
  const tenon_queue_bounds bounds =
      s.log.bounds(s.log.find_queue(q.topic, static_cast<std::uint32_t>(q.queue_id)));
  if (s.log.doubts().has(Doubt::kTables) || record::log_has_first_message(s.log, bounds) ||
      (topic != nullptr && s.topics.attribute_rules().starts_from_oldest(topic->config()))) {
    return std::max<std::int64_t>(bounds.min_offset, 0);
  }
  return std::nullopt;
}

/// The client now applies its consumeFromWhere; see requests/group_starts.h.
void await_start(const ConsumerOffsetDeps& s, const Request& request, const GroupQueue& q) {
  const GroupPtr group = s.groups.find(q.group);
  const auto created = group != nullptr ? created_ms(*group) : std::nullopt;
  if (created && request.command.field(proto::kInspectsField) != "true") {
    s.starts->note_unplaced(request.connection->id(), q, *created);
  }
}

bool topic_exists(const ConsumerOffsetDeps& s, std::string_view topic) {
  return s.topics.find(topic) != nullptr || is_light_name(topic);
}

/// @return false if a reset stands against it
Result<bool> commit_offset(const ConsumerOffsetDeps& s,
                           const Request& request,
                           const GroupQueue& q,
                           std::int64_t offset) {
  if (s.offsets.query(q.group, q.topic, q.queue_id) < 0 && s.groups.find(q.group) == nullptr) {
    TENON_TRY(check_group_name(q.group));
    if (s.offsets.was_removed(q.group)) {
      return Error{
          Errc::kNotFound,
          fmt::format(
              "the group {} was deleted with its offsets; create it before it commits again",
              q.group)};
    }
  }
  if (!topic_exists(s, q.topic)) {
    TENON_TRY(check_length("the topic name", q.topic, limit::kConsumedTopicBytes));
  }
  if (offset < 0) {
    return true;
  }
  const proto::CommandView& c = request.command;
  PositionCheck position(s.log, s.offsets, q);
  if (const auto era = c.field_long(kEraField);
      era && !position.holds(offset, {*era, c.field_long(kSeenField).value_or(-1)})) {
    return Error{Errc::kStale, "the offset has changed since the replica took this commit"};
  }
  TENON_TRY(
      const bool counts,
      position.commit(offset, request.connection->id(), c.field(proto::kSeekField) == "true"));
  TENON_TRY(const bool is_owners, s.filter_offsets.takes_commit(q, request.connection->id()));
  if (counts && is_owners) {
    TENON_TRY(s.offsets.commit_checked(q.group, q.topic, q.queue_id, offset));
  }
  return counts;
}

Result<Reply> query(const ConsumerOffsetDeps& s, const Request& request) {
  TENON_TRY(const GroupQueue q, parse(request));
  Reply reply;
  PositionCheck position(s.log, s.offsets, q);
  const bool known = topic_exists(s, q.topic) && q.group.size() <= limit::kGroupBytes;
  if (request.command.field(kOfReplicaField)) {
    reply.field(kEraField, s.offsets.era(q));
    if (const auto seen = request.command.field_long(kSeenField);
        seen && known && !s.log.is_replica()) {
      position.passed(std::min(*seen, position.stamp().seen));
    }
  } else if (known) {
    position.asked(request.connection->id());
  }
  const std::int64_t offset = s.filter_offsets.start(q, request.connection->id())
                                  .value_or(s.offsets.query(q.group, q.topic, q.queue_id));
  if (offset >= 0) {
    reply.field("offset", offset);
    return reply;
  }
  // 5.x clients may ask for the plain truth.
  const bool zero_allowed = request.command.field_bool("setZeroIfNotFound").value_or(true);
  if (const auto start = zero_allowed ? start_of_new_group(s, q) : std::nullopt) {
    reply.field("offset", *start);
    return reply;
  }
  if (zero_allowed) {
    await_start(s, request, q);
  }
  reply.code = Code::kQueryNotFound;
  reply.remark = remark::kOffsetNotFound;
  return reply;
}

Result<Reply> update(const ConsumerOffsetDeps& s, const Request& request) {
  TENON_TRY(const GroupQueue q, parse(request));
  TENON_TRY(const auto offset, need_long(request.command, "commitOffset"));
  Reply reply;
  reply.empty_fields = true;
  const auto committed = commit_offset(s, request, q, offset);
  if (committed.has_error()) {
    const Error& error = committed.error();
    return Reply::error(
        error.code == Errc::kNotFound ? Code::kSubscriptionGroupNotExist : Code::kSystemError,
        error.detail);
  }
  if (!committed.value()) {
    reply.remark = "the offset has been reset; the new one stays until the group pulls from it";
  } else if (offset < 0) {
    reply.remark = "a negative offset means none; the committed offset stays";
  }
  return reply;
}

Reply all_offsets(const ConsumerOffsetDeps& s) {
  proto::ConsumerOffsetTable table = s.offsets.table();
  std::erase_if(table.offsets, [](const auto& entry) { return is_note_key(entry.first); });
  // A 5.x slave does not persist offsets that come without a version. It never compares it.
  table.extra.try_emplace("dataVersion", proto::encode(proto::DataVersion{}));
  return Reply::with_body(proto::encode(table));
}

}  // namespace

void add_consumer_offset_handlers(Handlers& table, const ConsumerOffsetDeps& s) {
  using C = proto::RequestCode;
  table[C::kQueryConsumerOffset] = {Run::kInline, handler(s, query), OnReplica::kFollowClient};
  table[C::kUpdateConsumerOffset] = {Run::kInline, handler(s, update), OnReplica::kForwardOrServe};
  table[C::kGetAllConsumerOffset] = {Run::kAdmin, handler(s, all_offsets), OnReplica::kServe};
}

}  // namespace tenon::broker

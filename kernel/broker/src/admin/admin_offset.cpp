// Administration of groups' offsets: reset 222 (220 to the clients), clone 314
// (spec: broker §11, §11.1, §15.3; remoting §7.4, §7.5).
#include "admin/handlers.h"
#include "client/consumers.h"
#include "client/filter_offsets.h"
#include "feature/features.h"
#include "log/log.h"
#include "log/position_check.h"
#include "pull/hold_table.h"
#include "requests/remarks.h"
#include "requests/store_view.h"
#include "tables/groups.h"
#include "tables/limits.h"
#include "tables/offsets.h"
#include "tables/topics.h"

#include "tenon/base/escape.h"
#include "tenon/base/log.h"
#include "tenon/broker/config.h"
#include "tenon/net/rpc_client.h"
#include "tenon/proto/bodies_admin.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace tenon::broker {
namespace {

using Code = proto::ResponseCode;

constexpr std::int32_t kVersionReset = 28;  // V3_0_7_SNAPSHOT

struct Reset {
  std::string_view topic{};
  std::string_view group{};
  std::int64_t time_ms = -1;
  bool force = false;
  std::int32_t queue_id = -1;  ///< 5.x: one queue only
  std::int64_t offset = -1;    ///< 5.x: to this offset, whatever the time
};

Result<Reset> parse_reset(const proto::CommandView& c) {
  Reset r;
  TENON_TRY(r.topic, need_text(c, "topic"));
  TENON_TRY(r.group, need_text(c, "group"));
  TENON_TRY(check_group_name(r.group));
  TENON_TRY(r.time_ms, need_long(c, "timestamp"));
  r.force = c.field_bool("isForce").value_or(false);
  r.queue_id = c.field_int("queueId").value_or(-1);
  r.offset = c.field_long("offset").value_or(-1);
  return r;
}

/// An administrator's offset: within the limits, but never stale.
Result<> set_offset(const GroupOffsetDeps& s,
                    std::string_view group,
                    std::string_view topic,
                    std::int32_t queue_id,
                    std::int64_t offset) {
  const std::int64_t previous = s.offsets.query(group, topic, queue_id);
  TENON_TRY(s.offsets.commit_checked(group, topic, queue_id, offset));
  if (offset != previous + 1) {  // to skip one message gives up nothing that is set aside
    s.filter_offsets.forget({group, topic, queue_id});
  }
  s.offsets.note_reset({group, topic, queue_id});
  return s.features.offset_set({group, topic, queue_id}, previous, offset);
}

/// New offset of each read queue.
Result<proto::QueueOffsets> compute_reset(const GroupOffsetDeps& s,
                                          const Reset& reset,
                                          const Topic& topic) {
  proto::QueueOffsets out;
  for (std::int32_t id = 0; id < served_queues(topic, topic.config().read_queue_count); ++id) {
    if (reset.queue_id >= 0 && reset.queue_id != id) {
      continue;
    }
    const tenon_queue queue = existing_queue(s.log, topic, id);
    const std::int64_t committed = s.offsets.query(reset.group, reset.topic, id);
    std::int64_t target = reset.offset;
    if (target < 0) {
      TENON_TRY(target,
                reset.time_ms < 0
                    ? Result<std::int64_t>(s.log.bounds(queue).max_offset)
                    : search_offset(s.log, queue, reset.time_ms, TENON_BOUNDARY_LOWER));
      target = reset.force || committed < 0 ? target : std::min(target, committed);
    } else if (const auto bounds = s.log.bounds(queue);
               target < bounds.min_offset || target > bounds.max_offset) {
      return Error{
          Errc::kInvalid,
          fmt::format(remark::kResetRange, target, bounds.min_offset, bounds.max_offset, id)};
    }
    out[{topic.name(), s.config.name, id}] = target;
  }
  return out;
}

/// Tells the members their new offsets. Trap: isForce is always false, whatever
/// the administrator asked (remoting §5.1).
void push_reset(const GroupOffsetDeps& s,
                const Reset& reset,
                const std::vector<ClientChannel>& members,
                const proto::QueueOffsets& offsets) {
  for (const ClientChannel& member : members) {
    proto::Command c;
    c.code = proto::RequestCode::kResetConsumerClientOffset;
    c.set("topic", reset.topic).set("group", reset.group).set("timestamp", reset.time_ms);
    c.set("isForce", "false");
    // C++ clients understand only the list, all others only the map; Java's broker goes by the
    // language of whoever asks for the reset and so misses one of them.
    c.body = proto::encode_reset_offset(offsets, member.language == proto::Language::kCpp);
    s.calls.oneway(member.connection, std::move(c));
  }
  log_info("broker",
           "offsets reset group={} topic={} timestamp={} members={}",
           quote_text(reset.group),
           quote_if_needed(reset.topic),
           reset.time_ms,
           members.size());
}

Result<Reply> reset_offset(const GroupOffsetDeps& s, const Request& request) {
  TENON_TRY(const Reset reset, parse_reset(request.command));
  const tenon_offset_reset asked{sizeof(tenon_offset_reset),
                                 reset.force ? 1U : 0U,
                                 host::abi_str(reset.group),
                                 host::abi_str(reset.topic),
                                 reset.time_ms,
                                 reset.offset,
                                 reset.queue_id,
                                 0};
  TENON_TRY(const bool served, s.features.reset_requested(asked));
  if (served) {
    return Reply::with_body(proto::encode_reset_offset({}, false));
  }
  const TopicPtr topic = s.topics.find(reset.topic);
  if (topic == nullptr) {
    return Reply::error(Code::kSystemError, fmt::format(remark::kTopicUnknown, reset.topic));
  }
  if (reset.queue_id >= topic->config().read_queue_count) {
    return Reply::error(Code::kSystemError,
                        fmt::format(remark::kNoSuchQueue, reset.queue_id, reset.topic));
  }
  const auto online = s.consumers.info(reset.group);
  if (!online && reset.offset < 0 && s.groups.find(reset.group) == nullptr &&
      s.offsets.topics_of(reset.group).empty()) {
    return Reply::error(Code::kSystemError, fmt::format(remark::kResetNoGroup, reset.group));
  }
  TENON_TRY(const auto offsets, compute_reset(s, reset, *topic));
  const std::vector<ClientChannel> members =
      online ? online->channels : std::vector<ClientChannel>{};
  for (const ClientChannel& member : members) {
    if (member.version < kVersionReset) {
      return Reply::error(Code::kSystemError,
                          fmt::format(remark::kClientTooOld, member.client_id, member.version));
    }
  }
  using Members = PositionCheck::Members;
  const Members kind = !online ? Members::kNone
                       : online->data.consume_type == proto::ConsumeType::kActively
                           ? Members::kPull
                           : Members::kPush;
  for (const auto& [queue, offset] : offsets) {
    // First, or a commit that is under way might undo it.
    PositionCheck position(s.log, s.offsets, {reset.group, reset.topic, queue.queue_id});
    position.reset(offset, kind);
    if (auto set = set_offset(s, reset.group, reset.topic, queue.queue_id, offset); !set) {
      position.end_reset();
      return std::move(set).error();
    }
  }
  push_reset(s, reset, members, offsets);
  for (const auto& [queue, offset] : offsets) {  // the next pull is the one that is corrected
    s.holds.wake_group(existing_queue(s.log, *topic, queue.queue_id), reset.group);
  }
  Reply reply = Reply::with_body(proto::encode_reset_offset(offsets, false));
  reply.remark = remark::kNotSet;
  return reply;
}

/// Trap: without a topic 4.9.8 clones nothing and answers 0; every topic is copied here (broker
/// §15.3).
Result<Reply> clone_offset(const GroupOffsetDeps& s, const Request& request) {
  TENON_TRY(const auto from, need_text(request.command, "srcGroup"));
  TENON_TRY(const auto to, need_text(request.command, "destGroup"));
  TENON_TRY(check_group_name(to));
  std::set<std::string> topics;
  if (const std::string_view one = request.command.field("topic").value_or(""); !one.empty()) {
    topics.emplace(one);
  } else {
    topics = s.offsets.topics_of(from);
  }
  const bool offline = request.command.field_bool("offline").value_or(false);
  for (const std::string& topic : topics) {
    const bool known = s.topics.find(topic) != nullptr;
    const bool wanted = offline || !s.consumers.has_left(from, topic);
    if (!known || !wanted) {
      log_info("broker",
               "offsets not cloned from={} to={} topic={} known={}",
               quote_text(excerpt(from)),
               quote_text(to),
               quote_if_needed(excerpt(topic)),
               known);
      continue;
    }
    s.offsets.positions().forget(to, topic);
    for (const auto& [id, offset] : s.offsets.queues_of(from, topic)) {
      PositionCheck(s.log, s.offsets, {to, topic, id}).end_reset();
      TENON_TRY(set_offset(s, to, topic, id, offset));
    }
  }
  return Reply();
}

}  // namespace

void add_group_offset_handlers(Handlers& table, const GroupOffsetDeps& s) {
  using C = proto::RequestCode;
  table[C::kInvokeBrokerToResetOffset] = {Run::kAdmin, handler(s, reset_offset)};
  table[C::kCloneGroupOffset] = {Run::kAdmin, handler(s, clone_offset)};
}

}  // namespace tenon::broker

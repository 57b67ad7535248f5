// Offsets and times of queues: 29, 30, 31, 32 (spec: broker §15.2, remoting §6.5).
#include "log/log.h"
#include "log/position_check.h"
#include "requests/group_starts.h"
#include "requests/handlers.h"
#include "requests/replica.h"
#include "requests/store_view.h"
#include "tables/light_topics.h"
#include "tables/topics.h"

#include "tenon/proto/cut_tail.h"

namespace tenon::broker {
namespace {

/// The queue a request names; 0 if topic or queue are unknown: all answers are 0 then.
/// Trap: looking must not create anything, however many names a client tries (broker §15.2).
Result<tenon_queue> queue_of(const QueueOffsetDeps& s, const Request& request) {
  TENON_TRY(const auto name, need_text(request.command, "topic"));
  TENON_TRY(const auto id, need_int(request.command, "queueId"));
  const TopicPtr topic = s.topics.find(name);
  if (topic == nullptr) {
    return find_light_queue(s.log, name, id);
  }
  if (id < 0 || id >= static_cast<std::int32_t>(topic->queue_count())) {
    return tenon_queue{0};
  }
  return existing_queue(s.log, *topic, id);
}

/// The client may go on from there, whatever has happened to the queue before.
/// @param any  or from elsewhere: clients ask for the first offset before they seek
Reply tell_offset(const QueueOffsetDeps& s,
                  const Request& request,
                  tenon_queue queue,
                  std::int64_t offset,
                  bool any = false) {
  if (queue != 0) {
    const GroupQueue named = named_group_queue(request.command);
    PositionCheck(s.log, s.offsets, {{}, named.topic, named.queue_id})
        .asked(request.connection->id(), any ? -1 : offset);
  }
  Reply reply;
  reply.field("offset", offset);
  return reply;
}

/// For a consumer that starts at the end, that is where the queue ended when its group was created.
std::optional<std::int64_t> earlier_end_ms(const QueueOffsetDeps& s, const Request& request) {
  return s.starts->end_ms(request.connection->id(), named_group_queue(request.command));
}

void note_seek(const QueueOffsetDeps& s, const Request& request, tenon_queue queue) {
  if (queue != 0) {
    s.starts->note_seek(request.connection->id(), named_group_queue(request.command));
  }
}

Result<Reply> max_offset(const QueueOffsetDeps& s, const Request& request) {
  TENON_TRY(const auto queue, queue_of(s, request));
  std::int64_t end = s.log.bounds(queue).max_offset;
  if (const auto end_ms = earlier_end_ms(s, request)) {
    TENON_TRY(end, search_offset(s.log, queue, *end_ms, TENON_BOUNDARY_LOWER));
  }
  Reply reply = tell_offset(s, request, queue, end);
  if (request.command.field(proto::kDeletedAtField)) {
    const std::uint64_t at = s.log.deleted_at(request.command.field("topic").value_or(""));
    reply.field(proto::kDeletedAtField, static_cast<std::int64_t>(at));
  }
  return reply;
}

Result<Reply> min_offset(const QueueOffsetDeps& s, const Request& request) {
  TENON_TRY(const auto queue, queue_of(s, request));
  note_seek(s, request, queue);
  return tell_offset(s, request, queue, s.log.bounds(queue).min_offset, true);
}

Result<Reply> search_by_time(const QueueOffsetDeps& s, const Request& request) {
  TENON_TRY(const auto queue, queue_of(s, request));
  TENON_TRY(const auto time, need_long(request.command, "timestamp"));
  std::uint32_t boundary = TENON_BOUNDARY_NEAREST;
  const std::string_view wanted = request.command.field("boundaryType").value_or("");
  if (wanted == "lower" || wanted == "LOWER") {
    boundary = TENON_BOUNDARY_LOWER;
  } else if (wanted == "upper" || wanted == "UPPER") {
    boundary = TENON_BOUNDARY_UPPER;
  }
  TENON_TRY(const auto offset, search_offset(s.log, queue, time, boundary));
  note_seek(s, request, queue);
  return tell_offset(s, request, queue, offset);
}

Result<Reply> earliest_time(const QueueOffsetDeps& s, const Request& request) {
  TENON_TRY(const auto queue, queue_of(s, request));
  std::int64_t ms = -1;
  const tenon_queue_bounds bounds = s.log.bounds(queue);
  const tenon_status status =
      queue == 0 ? TENON_NOT_FOUND : s.log.time_of(queue, bounds.min_offset, &ms);
  if (status == TENON_IO || status == TENON_NOT_READY) {
    if (host::ReadScope* const reads = host::ReadScope::current()) {
      reads->essential = true;  // the time is all that is asked for
    }
    return Error{Errc::kIo, "the queue's first message cannot be read"};
  }
  Reply reply;
  reply.field("timestamp", status < 0 ? -1 : ms);
  return reply;
}

}  // namespace

void add_queue_offset_handlers(Handlers& table, const QueueOffsetDeps& s) {
  using C = proto::RequestCode;
  table[C::kGetMaxOffset] = {
      .run = Run::kLookup,
      .handler = handler(s, max_offset),
      .on_replica = OnReplica::kServe,
      .needs = Needs::kSoundLog,
      .is_quick = [s](const Request& request) { return !earlier_end_ms(s, request); }};
  table[C::kGetMinOffset] = {
      Run::kInline, handler(s, min_offset), OnReplica::kServe, Needs::kSoundLog};
  table[C::kSearchOffsetByTimestamp] = {
      Run::kLookup, handler(s, search_by_time), OnReplica::kServe};
  table[C::kGetEarliestMsgStoretime] = {Run::kLookup, handler(s, earliest_time), OnReplica::kServe};
}

}  // namespace tenon::broker

// Where a group stands: towards one message (GET_GROUP_POSITION), and which member pulls each of its
// queues (GET_QUEUE_HOLDERS).
#include "reports.h"

#include "tenon/base/endian.h"
#include "tenon/proto/properties.h"
#include "tenon/proto/tag_expression.h"

#include <algorithm>

namespace tenon::reports {
namespace {

/// nullopt if the message cannot be read or the expression does not compile.
std::optional<bool> passes_filter(const Inspector& s,
                                  const Subscription& filter,
                                  const GroupQueue& q,
                                  std::int64_t offset) {
  const auto record = s.first_match(q, offset);
  if (!record) {
    return std::nullopt;
  }
  const auto m = proto::decode_message(as_bytes(*record));
  if (m.has_error() || m.value().queue_offset > offset) {
    return false;
  }
  if (!filter.by_tags) {
    return true;
  }
  // By their text, as clients do after the broker has compared hashes.
  const proto::TagExpression wanted(filter.expression);
  const auto tag = proto::find_property(m.value().properties, proto::prop::kTags).value_or("");
  return wanted.matches_all() || std::ranges::count(wanted.tags(), tag) > 0;
}

}  // namespace

Result<Reply> group_position(const Inspector& s, const Request& request) {
  GroupQueue q;
  TENON_TRY(q.group, need_text(request, "consumerGroup"));
  TENON_TRY(q.topic, need_text(request, "topic"));
  TENON_TRY(q.queue_id, need_int(request, "queueId"));
  TENON_TRY(const auto offset, need_long(request, "offset"));
  const std::vector<Client> members = s.consumers(q.group);
  std::string body;
  proto::JsonWriter out(body, {.clean_utf8 = true});
  out.begin_object().member("online", !members.empty());
  out.member("broadcast", !members.empty() && members.front().has(TENON_CLIENT_BROADCASTS));
  out.member("committed", s.committed(q));
  out.member("pulled", s.pulled(q));
  if (const auto filter = s.subscription(q.group, q.topic); filter && q.queue_id >= 0) {
    if (const auto passes = passes_filter(s, *filter, q, offset)) {
      out.member("filter", filter->expression).member("passes", *passes);
    }
    if (s.is_set_aside(q, offset)) {
      out.member("set_aside", true);
    }
  }
  out.end_object();
  return Reply{.body = std::move(body)};
}

Result<Reply> queue_holders(const Inspector& s, const Request& request) {
  TENON_TRY(const auto group, need_text(request, "consumerGroup"));
  const std::vector<Client> members = s.consumers(group);
  std::string body;
  proto::JsonWriter out(body, {.clean_utf8 = true});
  out.begin_array();
  for (const std::string& name : s.names(TENON_NAMES_COMMITTED_TOPICS, group)) {
    const auto topic = s.topic(name);
    const auto queues = topic ? topic->read_queue_count : 0;
    for (std::int32_t id = 0; id < queues; ++id) {
      out.begin_object().member("topic", name).member("queue", id);
      out.member("min", s.log.bounds(s.queue(topic->name, id)).min_offset);
      std::uint64_t puller = 0;
      s.pulled({group, name, id}, &puller);
      const auto holder = std::ranges::find(members, puller, &Client::connection);
      if (puller != 0 && holder != members.end()) {
        out.member("client", holder->id);
      }
      out.end_object();
    }
  }
  out.end_array();
  return Reply{.body = std::move(body)};
}

}  // namespace tenon::reports

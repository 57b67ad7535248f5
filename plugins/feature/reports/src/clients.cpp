// Who produces and who consumes what.
#include "reports.h"

#include "tenon/proto/bodies_admin.h"

#include <fmt/format.h>

namespace tenon::reports {

Result<Reply> producer_connections(const Inspector& s, const Request& request) {
  TENON_TRY(const auto group, need_text(request, "producerGroup"));
  proto::ProducerConnection body;
  for (const Client& c : s.producers(group)) {
    body.connections.push_back({c.id, proto::to_string(c.peer), c.language, c.version});
  }
  if (body.connections.empty()) {
    return Error{Errc::kNotFound, fmt::format("the producer group[{}] not exist", group)};
  }
  return Reply{.body = proto::encode(body)};
}

Result<Reply> all_producers(const Inspector& s, const Request& /*request*/) {
  proto::ProducerTable table;
  for (const Client& c : s.producers()) {
    table[c.group].push_back(
        {c.id, "/" + proto::to_string(c.peer), c.language, c.version, c.heartbeat_ms});
  }
  return Reply{.body = proto::encode_producer_table(table)};
}

Result<Reply> consumed_by(const Inspector& s, const Request& request) {
  TENON_TRY(const auto topic, need_text(request, "topic"));
  std::set<std::string> groups = s.names(TENON_NAMES_SUBSCRIBED_GROUPS, topic);
  groups.merge(s.names(TENON_NAMES_COMMITTED_GROUPS, topic));
  std::string body;
  proto::JsonWriter w(body);
  w.begin_object().key("groupList").begin_array();
  for (const std::string& group : groups) {
    w.value(group);
  }
  w.end_array().end_object();
  return Reply{.body = std::move(body)};
}

Result<Reply> topics_of_group(const Inspector& s, const Request& request) {
  TENON_TRY(const auto group, need_text(request, "group"));
  std::set<std::string> topics = s.names(TENON_NAMES_COMMITTED_TOPICS, group);
  topics.merge(s.names(TENON_NAMES_SUBSCRIBED_TOPICS, group));
  proto::TopicList list;
  list.topics.assign(topics.begin(), topics.end());
  list.broker_addr = s.address();
  return Reply{.body = proto::encode(list)};
}

Result<Reply> subscription_of_group(const Inspector& s, const Request& request) {
  TENON_TRY(const auto group, need_text(request, "group"));
  TENON_TRY(const auto topic, need_text(request, "topic"));
  std::string body;
  proto::JsonWriter w(body);
  w.begin_object().member("group", group);
  if (const auto subscription = s.subscription(group, topic);
      subscription && !subscription->json.empty()) {
    w.key("subscriptionData").raw(subscription->json);
  }
  w.member("topic", topic).end_object();
  return Reply{.body = std::move(body)};
}

}  // namespace tenon::reports

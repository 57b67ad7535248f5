// Administration of topics: 17, 18, 21, 215, 305, 351, 5002 (spec: broker §15.3, remoting §7.1).
#include "admin/handlers.h"
#include "admin/read_queues.h"
#include "log/log.h"
#include "requests/remarks.h"
#include "role/deletions.h"
#include "tables/light_topics.h"
#include "tables/limits.h"
#include "tables/offsets.h"
#include "tables/topics.h"

#include "tenon/base/log.h"
#include "tenon/proto/bodies_admin.h"
#include "tenon/proto/check_codes.h"
#include "tenon/proto/deletion_list.h"
#include "tenon/proto/json.h"
#include "tenon/proto/message.h"
#include "tenon/proto/queue_fields.h"

#include <fmt/format.h>

#include <string>
#include <utility>
#include <vector>

namespace tenon::broker {
namespace {

using Code = proto::ResponseCode;

/// @return an answer if the name may not be created or deleted
std::optional<Reply> refuse_name(const TopicDeps& s, std::string_view name) {
  // A stored topic can be changed and deleted whatever its name is.
  if (auto legal = proto::check_topic_name(name);
      legal.has_error() && s.topics.find(name) == nullptr) {
    return Reply::error(Code::kSystemError, legal.error().detail);
  }
  if (s.topics.is_system(name)) {
    return Reply::error(Code::kSystemError, fmt::format(remark::kSystemTopicConflict, name));
  }
  return std::nullopt;
}

Result<> check_topic_settings(const proto::TopicConfig& c) {
  if (c.filter_type != "SINGLE_TAG" && c.filter_type != "MULTI_TAG") {
    return Error{Errc::kInvalid,
                 fmt::format("No enum constant org.apache.rocketmq.common.TopicFilterType.{}",
                             excerpt(c.filter_type))};
  }
  constexpr std::int32_t kPermMax = 15;
  if (c.perm < 0 || c.perm > kPermMax) {
    return Error{
        Errc::kInvalid,
        fmt::format("perm of topic {} is {}; use 2 (write), 4 (read) or 6 (both)", c.name, c.perm)};
  }
  return ok();
}

Result<Topics::Update> parse_topic(const proto::CommandView& c) {
  Topics::Update update;
  proto::TopicConfig& config = update.config;
  TENON_TRY(const auto name, need_text(c, "topic"));
  TENON_TRY(config.read_queue_count, need_int(c, "readQueueNums"));
  TENON_TRY(config.write_queue_count, need_int(c, "writeQueueNums"));
  TENON_TRY(config.perm, need_int(c, "perm"));
  TENON_TRY(const auto filter, need_text(c, "topicFilterType"));
  config.name = name;
  config.filter_type = filter;
  config.sys_flag = c.field_int("topicSysFlag").value_or(0);
  config.order = c.field_bool("order").value_or(false);
  TENON_TRY(check_topic_settings(config));
  TENON_TRY(update.attributes, parse_attribute_changes(c.field("attributes").value_or("")));
  return update;
}

Result<> amend_updates(const TopicDeps& s,
                       const Request& request,
                       std::vector<Topics::Update>& updates) {
  const bool closes = request.command.field(proto::kCloseQueuesField) == "true";
  std::set<std::string> asked;
  for (auto& [config, changes] : updates) {
    ReadQueues{s.log, s.topics, s.offsets}.amend(
        config, closes ? SurplusQueues::kClose : SurplusQueues::kKeep);
    const TopicPtr old = s.topics.find(config.name);
    TENON_TRY(
        s.topics.attribute_rules().amend(old ? &old->config() : nullptr, config, changes, asked));
  }
  return ok();
}

Result<> update_topics(const TopicDeps& s,
                       const Request& request,
                       std::vector<Topics::Update> updates) {
  std::vector<std::pair<TopicPtr, std::int32_t>> grown;  // as it was, and its new count
  TENON_TRY(amend_updates(s, request, updates));
  for (const Topics::Update& update : updates) {
    const TopicPtr old = s.topics.find(update.config.name);
    if (old != nullptr && old->config().read_queue_count < update.config.read_queue_count) {
      grown.emplace_back(old, update.config.read_queue_count);
    }
  }
  TENON_TRY(s.topics.update(std::move(updates)));
  for (const auto& [old, count] : grown) {
    ReadQueues{s.log, s.topics, s.offsets}.place_groups(*old, count);
  }
  return grown.empty() ? ok() : s.offsets.sync();
}

Result<Reply> update_topic(const TopicDeps& s, const Request& request) {
  if (auto refused = refuse_name(s, request.command.field("topic").value_or(""))) {
    return std::move(*refused);
  }
  TENON_TRY(auto config, parse_topic(request.command));
  TENON_TRY(update_topics(s, request, std::vector{std::move(config)}));
  Reply reply;
  reply.remark = remark::kNotSet;
  return reply;
}

Result<Topics::Update> topic_of(const proto::JsonNode& node) {
  Topics::Update update;
  const std::string text = node.dump();
  TENON_TRY(check_length("the topic's entry", text, limit::kAttributeBytes));
  TENON_TRY(update.config, proto::decode_topic_config(text));
  update.config.extra.clear();
  TENON_TRY(check_topic_settings(update.config));
  update.attributes = attribute_changes_in(node["attributes"]);
  return update;
}

Result<Reply> update_topic_list(const TopicDeps& s, const Request& request) {
  TENON_TRY(auto document, parse_json_body(request));
  const proto::JsonNode list = document.root()["topicConfigList"];
  TENON_TRY(check_count("topics in one request", list.size(), limit::kListEntries));
  std::vector<Topics::Update> topics;
  for (std::size_t i = 0; i < list.size(); ++i) {
    TENON_TRY(auto topic, topic_of(list.at(i)));
    if (auto refused = refuse_name(s, topic.config.name)) {
      return std::move(*refused);
    }
    topics.push_back(std::move(topic));
  }
  if (request.command.code == proto::CheckCode::kTopics) {
    TENON_TRY(amend_updates(s, request, topics));
    TENON_TRY(s.topics.check(std::move(topics)));
    return Reply();
  }
  TENON_TRY(update_topics(s, request, std::move(topics)));
  return Reply();
}

/// The LMQ of a lite topic has a request of its own.
std::optional<Reply> refuse_deletion(const TopicDeps& s, std::string_view name) {
  return is_light_name(name) && !is_lite_lmq(name) && s.topics.find(name) == nullptr
             ? std::nullopt
             : refuse_name(s, name);
}

Result<> delete_with_retries(const TopicDeps& s, std::string_view name) {
  // What waits in these is delivered as of the topic, and would be of a later one with its name.
  for (const std::string& group : s.offsets.groups_of(name)) {
    TENON_TRY(s.deletions.delete_topic(fmt::format("{}{}+{}", kRetryPrefix, group, name)));
  }
  return s.deletions.delete_topic(std::string(name));
}

Result<Reply> delete_topic(const TopicDeps& s, const Request& request) {
  const std::string_view name = request.command.field("topic").value_or("");
  if (auto refused = refuse_deletion(s, name)) {
    return std::move(*refused);
  }
  if (request.command.code != proto::CheckCode::kTopicDeletion) {
    TENON_TRY(delete_with_retries(s, name));
  }
  return Reply();
}

/// All names are checked first. After a failure some topics may be gone, and it can be repeated.
Result<Reply> delete_topic_list(const TopicDeps& s, const Request& request) {
  TENON_TRY(const auto body, parse_json_body(request));
  const auto names = proto::names_to_delete(request.command.code, body.root());
  if (names.has_error()) {
    return Reply::error(Code::kInvalidParameter, names.error().detail);
  }
  TENON_TRY(check_count("topics in one request", names.value().size(), limit::kListEntries));
  for (const std::string& name : names.value()) {
    // A name that no topic can have is no error: that of a retry topic becomes one by its deletion.
    if (s.topics.is_system(name) || is_lite_lmq(name)) {
      return Reply::error(Code::kInvalidParameter,
                          fmt::format(remark::kSystemTopicConflict, excerpt(name)));
    }
  }
  for (const std::string& name : names.value()) {
    TENON_TRY(delete_with_retries(s, name));
  }
  return Reply();
}

Result<Reply> get_topic(const TopicDeps& s, const Request& request) {
  TENON_TRY(const auto name, need_text(request.command, "topic"));
  const TopicPtr topic = s.topics.find(name);
  if (topic == nullptr) {
    return Reply::error(Code::kTopicNotExist, fmt::format(remark::kTopicUnknown, name));
  }
  Reply reply = Reply::with_body(proto::encode(topic->config()));
  if (request.command.field("withLife")) {  // a mirror drops what waits for an earlier topic
    reply.field("lifeFrom", static_cast<std::int64_t>(s.log.deleted_at(name)));
  }
  return reply;
}

Reply all_topics(const TopicDeps& s) {
  const auto table = s.topics.table();
  Reply reply = Reply::with_body(proto::encode(table));
  reply.field("totalTopicNum", std::ssize(table.topics));
  return reply;
}

Reply system_topics(const TopicDeps& s) {
  proto::TopicList list;
  for (const std::string& name : s.topics.system_topics()) {
    list.topics.push_back(name);
  }
  return Reply::with_body(proto::encode(list));
}

}  // namespace

void add_topic_handlers(Handlers& table, const TopicDeps& s) {
  using C = proto::RequestCode;
  table[C::kUpdateAndCreateTopic] = {Run::kAdmin, handler(s, update_topic)};
  table[C::kUpdateAndCreateTopicList] = {Run::kAdmin, handler(s, update_topic_list)};
  table[proto::CheckCode::kTopics] = {Run::kAdmin, handler(s, update_topic_list)};
  table[proto::CheckCode::kTopicDeletion] = {Run::kAdmin, handler(s, delete_topic)};
  table[C::kGetAllTopicConfig] = {Run::kAdmin, handler(s, all_topics), OnReplica::kServe};
  // Trap: 5.x tools ask every member of the group, in any order, and stop at the first error.
  table[C::kDeleteTopicInBroker] = {
      Run::kAdmin, handler(s, delete_topic), OnReplica::kForwardOrServe};
  table[C::kDeleteTopicInBrokerList] = {
      Run::kAdmin, handler(s, delete_topic_list), OnReplica::kForwardOrServe};
  table[C::kGetSystemTopicListFromBroker] = {
      Run::kAdmin, handler(s, system_topics), OnReplica::kServe};
  table[C::kGetTopicConfig] = {Run::kAdmin, handler(s, get_topic), OnReplica::kServe};
}

}  // namespace tenon::broker

// Administration of consumer groups: 200, 201, 207, 225, 343, 345, 352 (spec: broker §15.3,
// remoting §7.2, §7.5).
#include "admin/handlers.h"
#include "client/consumers.h"
#include "requests/handlers.h"
#include "requests/remarks.h"
#include "role/deletions.h"
#include "tables/groups.h"
#include "tables/limits.h"
#include "tables/offsets.h"
#include "util/local_address.h"

#include "tenon/base/endian.h"
#include "tenon/proto/json.h"

#include <fmt/format.h>

#include <set>
#include <string>
#include <utility>
#include <vector>

namespace tenon::broker {
namespace {

using Code = proto::ResponseCode;

Reply update_group(const GroupDeps& s, const Request& request) {
  auto group = proto::decode_subscription_group(as_text(request.command.body));
  if (group.has_error()) {
    return system_error(group.error());
  }
  if (auto written = s.groups.update(group.value()); written.has_error()) {
    return system_error(written.error());
  }
  if (group.value().retry_queue_count > 0) {  // mqadmin finds its brokers by that route
    ensure_retry_topic(s.topics, group.value(), false);
  }
  return {};
}

Reply delete_group(const GroupDeps& s, const Request& request) {
  const auto name = need_text(request.command, "groupName");
  if (name.has_error()) {
    return system_error(name.error());
  }
  // 4.9 and 5.x call it differently.
  const bool with_offsets = request.command.field_bool("removeOffset").value_or(false) ||
                            request.command.field_bool("cleanOffset").value_or(false);
  if (auto removed = s.deletions.delete_group(name.value(), with_offsets); removed.has_error()) {
    return system_error(removed.error());
  }
  return {};
}

Reply get_group(const GroupDeps& s, const Request& request) {
  const auto name = need_text(request.command, "group");
  if (name.has_error()) {
    return system_error(name.error());
  }
  const GroupPtr group = s.groups.find_or_create(name.value());
  if (group == nullptr) {
    return Reply::error(Code::kSubscriptionGroupNotExist,
                        fmt::format(remark::kGroupNotExist, name.value()));
  }
  return Reply::with_body(proto::encode(*group));
}

Reply update_group_list(const GroupDeps& s, const Request& request) {
  auto document = parse_json_body(request);
  if (document.has_error()) {
    return system_error(document.error());
  }
  const proto::JsonNode list = document.value().root()["groupConfigList"];
  if (auto fits = check_count("groups in one request", list.size(), limit::kListEntries);
      fits.has_error()) {
    return system_error(fits.error());
  }
  std::vector<proto::SubscriptionGroupConfig> groups;
  for (std::size_t i = 0; i < list.size(); ++i) {
    auto group = proto::decode_subscription_group(list.at(i).dump());
    if (group.has_error()) {
      return system_error(group.error());
    }
    groups.push_back(std::move(group).value());
  }
  if (auto written = s.groups.update(std::move(groups)); written.has_error()) {
    return system_error(written.error());
  }
  return {};
}

/// Topics of a group: those it subscribes and those it has offsets for.
Reply topics_of_group(const GroupDeps& s, const Request& request) {
  const auto group = need_text(request.command, "group");
  if (group.has_error()) {
    return system_error(group.error());
  }
  std::set<std::string> topics = s.offsets.topics_of(group.value());
  if (const auto info = s.consumers.info(group.value())) {
    for (const proto::SubscriptionData& data : info->data.subscriptions) {
      topics.insert(data.topic);
    }
  }
  proto::TopicList list;
  list.topics.assign(topics.begin(), topics.end());
  list.broker_addr = s.advertised.address_for(*request.connection);
  return Reply::with_body(proto::encode(list));
}

Reply subscription_of_group(const GroupDeps& s, const Request& request) {
  const auto group = need_text(request.command, "group");
  const auto topic = need_text(request.command, "topic");
  if (group.has_error() || topic.has_error()) {
    return system_error(group.has_error() ? group.error() : topic.error());
  }
  std::string body;
  proto::JsonWriter w(body);
  w.begin_object().member("group", group.value());
  if (const auto subscription = s.consumers.pull_view(group.value(), topic.value()).subscription) {
    w.key("subscriptionData").raw(proto::encode(subscription->data));
  }
  w.member("topic", topic.value()).end_object();
  return Reply::with_body(std::move(body));
}

}  // namespace

void add_group_handlers(Handlers& table, const GroupDeps& s) {
  using C = proto::RequestCode;
  table[C::kUpdateAndCreateSubscriptiongroup] = {Run::kAdmin, handler(s, update_group)};
  table[C::kGetAllSubscriptiongroupConfig] = {
      Run::kAdmin,
      [s](const Request&) { return Reply::with_body(proto::encode(s.groups.table())); },
      OnReplica::kServe};
  table[C::kDeleteSubscriptiongroup] = {Run::kAdmin, handler(s, delete_group)};
  table[C::kUpdateAndCreateSubscriptiongroupList] = {Run::kAdmin, handler(s, update_group_list)};
  table[C::kQueryTopicsByConsumer] = {Run::kAdmin, handler(s, topics_of_group), OnReplica::kServe};
  table[C::kQuerySubscriptionByConsumer] = {
      Run::kAdmin, handler(s, subscription_of_group), OnReplica::kServe};
  table[C::kGetSubscriptiongroupConfig] = {Run::kAdmin, handler(s, get_group), OnReplica::kServe};
}

}  // namespace tenon::broker

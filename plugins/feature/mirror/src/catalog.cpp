#include "catalog.h"

#include "tenon/ops/changes.h"
#include "tenon/ops/listing.h"
#include "tenon/proto/bodies_admin.h"
#include "tenon/proto/json.h"
#include "tenon/proto/mirror.h"
#include "tenon/proto/offset_key.h"
#include "tenon/proto/topics.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace tenon::mirror {
namespace {

using C = proto::RequestCode;

std::string refusal_of(const proto::TopicConfig& config) {
  if (ops::attributes_in(config.extra).contains(std::string(proto::kMirrorAttribute))) {
    return "the source mirrors it itself; run tenon mirror end there first";
  }
  return ops::message_type_of(config) == "lite" ? "lite topics are not copied" : "";
}

void add_topic(Catalog& catalog, const proto::TopicConfig& config, const std::string& group) {
  catalog.topics[config.name] = {
      config, group, refusal_of(config), ops::message_type_of(config) == "lite"};
}

/// The names under which either broker keeps a consumer group's failed messages.
std::set<std::string> failure_topics(const std::string& group, const Offsets& offsets) {
  std::set<std::string> names{fmt::format("{}{}", proto::kRetryPrefix, group),
                              fmt::format("{}{}", proto::kDlqPrefix, group)};
  for (const auto& entry : offsets) {
    if (!proto::holds_failed_messages(entry.first)) {
      names.insert(fmt::format("{}{}_{}", proto::kRetryPrefix, group, entry.first));
      names.insert(fmt::format("{}{}+{}", proto::kRetryPrefix, group, entry.first));
    }
  }
  return names;
}

/// RocketMQ keeps beside its groups which of them pop, and Tenon in their attributes.
void add_request_modes(Catalog& catalog, std::string_view json) {
  const auto document = proto::JsonDocument::parse(json);
  const auto topics =
      document ? document.value().root()["messageRequestModeMap"] : proto::JsonNode();
  for (auto& [name, group] : catalog.groups) {
    if (!group.config) {
      continue;
    }
    ops::Attributes attributes = ops::attributes_in(group.config->extra);
    for (std::size_t i = 0; topics.is_object() && i < topics.size(); ++i) {
      const auto [topic, groups] = topics.member(i);
      if (const std::string_view mode = groups[name]["mode"].string(); !mode.empty()) {
        attributes[fmt::format("request.mode.{}", topic)] = mode;
      }
      if (const std::int64_t share = groups[name]["popShareQueueNum"].integer().value_or(0);
          share > 0) {
        attributes[fmt::format("pop.share.{}", topic)] = std::to_string(share);
      }
    }
    group.config->extra["attributes"] = json_of(attributes);
  }
}

Result<std::string> body_of(Source& source, std::int32_t code) {
  TENON_TRY(auto response, source.ask({.code = code}));
  return response.code == 0 ? Result<std::string>(std::move(response.body)) : refusal_in(response);
}

bool is_copyable_topic(const std::string& name, std::string_view broker, std::string_view cluster) {
  return !ops::is_system_topic(name) && !name.starts_with('%') && !name.starts_with(kStateTopic) &&
         name != fmt::format("{}_REPLY_TOPIC", cluster) && name != broker && name != cluster;
}

Result<> read_groups(Source& source,
                     const Patterns& wanted,
                     Catalog& catalog,
                     proto::SubscriptionGroupTable& table) {
  const auto selects = [&wanted](const std::string& name) {
    return wanted.match(name) && is_copyable_group(name);
  };
  TENON_TRY(const auto offsets_text, body_of(source, C::kGetAllConsumerOffset));
  TENON_TRY(const auto offsets, proto::decode_consumer_offset_table(offsets_text));
  TENON_TRY(const auto groups_text, body_of(source, C::kGetAllSubscriptiongroupConfig));
  TENON_TRY(table, proto::decode_subscription_group_table(groups_text));
  for (const auto& [name, config] : table.groups) {
    if (selects(name)) {
      catalog.groups[name].config = config;
    }
  }
  for (const auto& [key, queues] : offsets.offsets) {
    if (const auto [topic, group] = proto::split_offset_key(key);
        !group.empty() && selects(std::string(group))) {
      catalog.groups[std::string(group)].offsets[std::string(topic)] = queues;
    }
  }
  TENON_TRY(const auto modes, source.ask({.code = C::kGetAllMessageRequestMode}));
  if (modes.code != 0 && refusal_in(modes).code == Errc::kBusy) {
    return refusal_in(modes);
  }
  add_request_modes(catalog, modes.body);  // 4.9 has none
  return ok();
}

Result<Catalog> read_tables(Source& source, const Patterns& topics, const Patterns& groups) {
  Catalog catalog{.from_tables = true};
  proto::SubscriptionGroupTable group_table;
  if (!groups.all.empty()) {
    TENON_TRY(read_groups(source, groups, catalog, group_table));
  }
  TENON_TRY(const auto text, body_of(source, C::kGetAllTopicConfig));
  TENON_TRY(const auto table, proto::decode_topic_table(text));
  const auto mappings = table.extra.find("topicQueueMappingDetailMap");
  for (const auto& [name, config] : table.topics) {
    if (name == proto::kScheduleTopic || name == proto::kTimerTopic) {
      catalog.waiting[name] = config.read_queue_count;
    } else if (topics.match(name) && is_copyable_topic(name, source.broker(), source.cluster())) {
      add_topic(catalog, config, "");
      if (mappings != table.extra.end() &&
          mappings->second.find(fmt::format("\"{}\":{{", name)) != std::string::npos) {
        catalog.topics[name] = {config, "", "static topics are not copied", true};
      }
    }
  }
  for (const auto& [group, has] : catalog.groups) {
    for (const std::string& name : failure_topics(group, has.offsets)) {
      // %RETRY%a_b is first of all that of a group a_b.
      const std::string_view rest = std::string_view(name).substr(name.rfind('%') + 1);
      if (const auto found = table.topics.find(name);
          found != table.topics.end() && (rest == group || !group_table.groups.contains(rest))) {
        add_topic(catalog, found->second, group);
      }
    }
  }
  return catalog;
}

/// With the rights of a consumer: from the broker if it tells, else only the queues from the route.
Result<std::optional<proto::TopicConfig>> read_topic(Source& source,
                                                     const std::string& name,
                                                     Catalog& catalog) {
  std::optional<proto::TopicConfig> found;
  proto::Command request{.code = C::kGetTopicConfig};
  TENON_TRY(const auto response, source.ask(request.set("topic", name)));
  if (response.code == 0) {
    TENON_TRY(found, proto::decode_topic_config(response.body));
    return found;
  }
  if (const Error refusal = refusal_in(response); refusal.code != Errc::kDenied) {
    return refusal.code == Errc::kNotFound ? Result<decltype(found)>(found) : refusal;
  }
  auto route = source.route(name);
  if (!route) {
    catalog.denied[name] = route.error().detail;
    return route.error().code == Errc::kDenied ? Result<decltype(found)>(found) : route.error();
  }
  for (const proto::QueueData& queues : route.value().value_or(proto::TopicRoute{}).queues) {
    if (queues.broker_name == source.broker()) {
      found = {name, queues.read_queue_count, queues.write_queue_count, queues.perm};
      found->extra[kFromRoute] = "true";
    }
  }
  return found;
}

Result<> read_offsets(Source& source,
                      const std::string& group,
                      const proto::TopicConfig& topic,
                      Catalog::SourceGroup& into) {
  constexpr std::int32_t kQueuesMax = 65'536;
  std::vector<proto::Command> requests;
  for (std::int32_t id = 0; id < std::min(topic.read_queue_count, kQueuesMax); ++id) {
    requests.push_back(offset_request(group, topic.name, id));
  }
  TENON_TRY(const auto responses, source.ask_all(std::move(requests)));
  for (std::int32_t id = 0; const proto::Command& response : responses) {
    if (const auto offset = response.field_long("offset"); response.code == 0 && offset) {
      into.offsets[topic.name][id] = *offset;
    } else if (response.code != proto::ResponseCode::kQueryNotFound) {
      const Error why = refusal_in(response);
      if (why.code == Errc::kBusy) {
        return why;
      }
      // A consumer group seldom reads its dead letters, and their topic shows the refusal itself.
      if (why.code == Errc::kDenied && !topic.name.starts_with(proto::kDlqPrefix)) {
        into.denied = fmt::format("its offsets in {} are not told: {}", topic.name, why.detail);
      }
    }
    ++id;
  }
  return ok();
}

Result<> read_named_group(Source& source, const std::string& group, Catalog& catalog) {
  Catalog::SourceGroup& into = catalog.groups[group];
  for (const auto& [name, topic] : catalog.topics) {
    if (topic.group.empty()) {
      TENON_TRY(read_offsets(source, group, topic.config, into));
    }
  }
  for (const std::string& name : failure_topics(group, into.offsets)) {
    TENON_TRY(const auto config, read_topic(source, name, catalog));
    if (config) {
      add_topic(catalog, *config, group);
      TENON_TRY(read_offsets(source, group, *config, into));
    }
  }
  proto::Command request{.code = C::kQueryTopicsByConsumer};
  TENON_TRY(const auto response, source.ask(request.set("group", group)));
  if (response.code != 0 && refusal_in(response).code == Errc::kBusy) {
    return refusal_in(response);
  }
  if (const auto list = proto::decode_topic_list(response.body)) {  // RocketMQ's proxy has none
    for (const std::string& name : list.value().topics) {
      into.offsets.try_emplace(name);
    }
  }
  return ok();
}

Result<Catalog> read_names(Source& source, const Patterns& topics, const Patterns& groups) {
  Catalog catalog;
  for (const std::string& name : topics.all) {
    TENON_TRY(const auto config, read_topic(source, name, catalog));
    if (config && is_copyable_topic(name, source.broker(), source.cluster())) {
      add_topic(catalog, *config, "");
    }
  }
  for (const std::string& group : groups.all) {
    TENON_TRY(read_named_group(source, group, catalog));
  }
  for (const std::string_view name : {proto::kScheduleTopic, proto::kTimerTopic}) {
    TENON_TRY(const auto config, read_topic(source, std::string(name), catalog));
    if (config) {
      catalog.waiting.emplace(name, config->read_queue_count);
    }
  }
  return catalog;
}

}  // namespace

Result<Catalog> read_catalog(Source& source,
                             const Patterns& topics,
                             const Patterns& groups,
                             bool try_tables) {
  const bool plain = topics.are_plain() && groups.are_plain();
  if (try_tables || !plain) {
    auto catalog = read_tables(source, topics, groups);
    if (catalog || catalog.error().code != Errc::kDenied) {
      return catalog;
    }
    if (!plain) {
      return Error{Errc::kDenied,
                   "a pattern needs the source's lists of topics, consumer groups and offsets; " +
                       catalog.error().detail};
    }
  }
  return read_names(source, topics, groups);
}

Result<std::string> uncopied_topics(Source& source,
                                    const Patterns& topics,
                                    const std::set<std::string>& copied) {
  std::set<std::string> names = topics.all;
  if (!topics.are_plain()) {
    TENON_TRY(const auto all, source.topic_names());
    names = {all.begin(), all.end()};
    std::erase_if(names, [&topics](const std::string& name) { return !topics.match(name); });
  }
  TENON_TRY(const auto routes, source.routes(names));
  std::map<std::string, std::set<std::string>> by_broker;
  for (const auto& [name, route] : routes) {
    for (const proto::BrokerData& group : route.brokers) {
      if (!copied.contains(group.broker_name) &&
          is_copyable_topic(name, group.broker_name, group.cluster)) {
        by_broker[group.broker_name].insert(name);
      }
    }
  }
  std::string text;
  for (const auto& [broker, held] : by_broker) {
    text += fmt::format("{}topic {} from the source's broker group {}",
                        text.empty() ? "" : ", nor ",
                        ops::some_names(held),
                        broker);
  }
  return text;
}

bool is_copyable_group(std::string_view name) {
  return name != kSourceGroup && !ops::is_system_group(name) && name != "CID_SYS_RMQ_TRANS";
}

std::string json_of(const ops::Attributes& attributes) {
  std::string text;
  proto::JsonWriter out(text);
  out.begin_object();
  for (const auto& [key, value] : attributes) {
    out.member(key, value);
  }
  out.end_object();
  return text;
}

bool is_selected(const State& state, std::string_view topic) {
  if (!topic.starts_with(proto::kRetryPrefix)) {
    return !proto::is_system_topic(topic) && state.topic_patterns.match(topic);
  }
  return state.group_patterns.match(topic.substr(proto::kRetryPrefix.size())) ||
         state.topics.contains(topic);
}

}  // namespace tenon::mirror

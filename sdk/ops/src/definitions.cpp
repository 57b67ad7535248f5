// Reading and comparing definitions.
#include "tenon/ops/definitions.h"

#include "tenon/base/text.h"
#include "tenon/ops/listing.h"
#include "tenon/ops/retention.h"
#include "tenon/ops/status.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

namespace tenon::ops {
namespace {

AttributeEdits edits_that_set(const Attributes& attributes) {
  return {attributes.begin(), attributes.end()};
}

GroupChange group_definition(const proto::SubscriptionGroupConfig& c) {
  return {.retry_max = c.retry_max_times,
          .retry_queues = c.retry_queue_count,
          .consume = c.consume_enable,
          .broadcast = c.consume_broadcast_enable,
          .notify_members = c.notify_consumer_ids_changed_enable,
          .fifo = is_fifo(c),
          .retry_policy = retry_policy_of(c),
          .attributes = edits_that_set(attributes_in(c.extra))};
}

/// Each setting, attribute and resource as text.
template <class Definition>
std::map<std::string, std::string> setting_texts(const Definition& definition) {
  std::map<std::string, std::string> facts;
  for_each_setting(definition, [&](const char* key, auto member) {
    if (const auto& value = definition.*member) {
      facts[key] = fmt::format("{}", *value);
    }
  });
  if constexpr (std::is_same_v<Definition, UserDefinition>) {
    for (const Right& right : definition.rights) {
      std::string& text = facts["rights on " + right.resource];
      text += (text.empty() ? "" : " and ") + decision_text(right);
    }
  } else {
    for (const auto& [key, value] : definition.attributes) {
      facts[key] = value.value_or("");
    }
  }
  return facts;
}

/// @param facts  by broker
void compare_settings(const std::string& object,
                      const std::map<std::string, std::map<std::string, std::string>>& facts,
                      std::vector<std::string>& out) {
  std::map<std::string, std::string> all;
  for (const auto& [broker, own] : facts) {
    all.insert(own.begin(), own.end());
  }
  for (const auto& [key, first] : all) {
    bool same = true;
    std::vector<std::string> values;
    values.reserve(facts.size());
    for (const auto& [broker, own] : facts) {
      same = same && own.contains(key) && own.at(key) == first;
      values.push_back(fmt::format("{} on {}", own.contains(key) ? own.at(key) : "none", broker));
    }
    if (!same) {
      out.push_back(fmt::format("{} differs in {}: {}", object, key, fmt::join(values, ", ")));
    }
  }
}

template <class Table>
void compare_definitions(const BrokerDefinitions& brokers,
                         std::string_view noun,
                         Table Definitions::* table,
                         std::vector<std::string>& out) {
  std::map<std::string, std::map<std::string, std::map<std::string, std::string>>> objects;
  for (const auto& [broker, definitions] : brokers) {
    for (const auto& [name, definition] : definitions.*table) {
      objects[fmt::format("{} {}", noun, name)][broker] = setting_texts(definition);
    }
  }
  for (const auto& [object, facts] : objects) {
    std::vector<std::string> lacking;
    for (const auto& entry : brokers) {
      if (!facts.contains(entry.first)) {
        lacking.push_back(entry.first);
      }
    }
    if (!lacking.empty()) {
      out.push_back(fmt::format("{} is missing on {}", object, fmt::join(lacking, ", ")));
    }
    compare_settings(object, facts, out);
  }
}

}  // namespace

Result<std::optional<std::map<std::string, UserDefinition>>> read_users(const Cluster& cluster,
                                                                        const std::string& broker) {
  std::optional<std::map<std::string, UserDefinition>> found;
  TENON_TRY(const auto listed,
            cluster.call(broker,
                         {proto::RequestCode::kAuthListUser,
                          {},
                          {proto::ResponseCode::kRequestCodeNotSupported}}));
  if (listed.code != 0) {
    return found;
  }
  auto& users = found.emplace();
  TENON_TRY(const auto accounts,
            proto::JsonDocument::parse(listed.body.empty() ? "[]" : listed.body));
  for (std::size_t i = 0; i < accounts.root().size(); ++i) {
    const proto::JsonNode user = accounts.root().at(i);
    users[std::string(user["username"].string())] = {
        .type = user["limited"].present() ? "limited" : ascii_lower(user["userType"].string()),
        .enabled = user["userStatus"].string() != "disable"};
  }
  TENON_TRY(const auto told, cluster.call(broker, {proto::RequestCode::kAuthListAcl}));
  TENON_TRY(const auto acls, proto::JsonDocument::parse(told.body.empty() ? "[]" : told.body));
  for (std::size_t i = 0; i < acls.root().size(); ++i) {
    const std::string_view subject = acls.root().at(i)["subject"].string();
    const auto user = users.find(std::string(subject.substr(subject.find(':') + 1)));
    if (user != users.end()) {
      user->second.rights = rights_in(acls.root().at(i));
    }
  }
  return found;
}

Result<BrokerDefinitions> read_definitions(Cluster& cluster) {
  TENON_TRY(const auto topics, user_topic_tables(cluster));
  TENON_TRY(const auto groups, group_tables(cluster));
  return cluster.ask_all<Definitions>([&](const std::string& broker) -> Result<Definitions> {
    Definitions has;
    for (const auto& [name, c] : topics.at(broker).topics) {
      has.topics[name] = {.queues = c.write_queue_count,
                          .permission = c.perm,
                          .attributes = edits_that_set(attributes_in(c.extra))};
      for (const auto& inherited : inherited_attributes(c)) {
        has.topics[name].attributes.erase(inherited.first);  // a copy would be in force
      }
    }
    for (const auto& [name, c] : groups.at(broker).groups) {
      if (!is_system_group(name)) {
        has.groups[name] = group_definition(c);
      }
    }
    TENON_TRY(const auto users, read_users(cluster, broker));
    has.users = users.value_or(has.users);
    for (auto& [name, user] : has.users) {
      if (user.type == "super") {  // no denial applies to it, and none can be set
        std::erase_if(user.rights, [](const Right& right) { return !right.allow; });
      }
    }
    return has;
  });
}

std::vector<std::string> differences_between(const BrokerDefinitions& brokers) {
  std::vector<std::string> out;
  compare_definitions(brokers, "user", &Definitions::users, out);
  compare_definitions(brokers, "topic", &Definitions::topics, out);
  compare_definitions(brokers, "consumer group", &Definitions::groups, out);
  return out;
}

}  // namespace tenon::ops

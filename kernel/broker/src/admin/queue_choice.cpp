#include "admin/queue_choice.h"

#include "tenon/base/escape.h"
#include "tenon/base/log.h"
#include "tenon/proto/bodies_admin.h"
#include "tenon/proto/json.h"

#include <algorithm>
#include <optional>
#include <set>
#include <string>
#include <string_view>

namespace tenon::broker {
namespace {

std::string stored_value(const TopicPtr& topic, const char* member, std::string_view key) {
  if (topic == nullptr || !topic->config().extra.contains(member)) {
    return {};
  }
  const auto document = proto::JsonDocument::parse(topic->config().extra.at(member));
  return document ? std::string(document.value().root()[key].string()) : std::string();
}

const AttributeChange* change_named(const Topics::Update& update, std::string_view key) {
  const auto it = std::ranges::find(update.attributes, key, &AttributeChange::key);
  return it == update.attributes.end() ? nullptr : &*it;
}

/// A choice that RocketMQ has kept comes into force with the compaction.
bool wants_choice_by_key(const TopicPtr& old, const Topics::Update& update) {
  const AttributeChange* const policy = change_named(update, "+cleanup.policy");
  if (policy == nullptr || policy->value != "COMPACTION" ||
      change_named(update, "+queue.choice") != nullptr ||
      change_named(update, "-queue.choice") != nullptr) {
    return false;
  }
  if (old != nullptr) {
    return stored_value(old, "attributes", "queue.choice") == "KEY" &&
           stored_value(old, "attributesInForce", "cleanup.policy").empty();
  }
  const proto::TopicConfig& config = update.config;
  const AttributeChange* const type = change_named(update, "+message.type");
  // RocketMQ Streams looks for a state in the queue with the number of its source.
  return !config.name.ends_with("-stateTopic") && (type == nullptr || type->value != "PRIORITY") &&
         config.write_queue_count > 0 && config.read_queue_count >= config.write_queue_count;
}

/// Queues that are added get no keys. A tool that removes all attributes it was not given removes
/// neither of these.
void keep_keys_in_place(const TopicPtr& old, Topics::Update& update) {
  std::erase_if(update.attributes, [](const AttributeChange& one) {
    return one.key == "-queue.choice" || one.key == "-key.queues";
  });
  if (const std::int32_t queues = old->config().write_queue_count;
      update.config.write_queue_count != queues && change_named(update, "+key.queues") == nullptr &&
      stored_value(old, "attributes", "key.queues").empty()) {
    update.attributes.push_back({"+key.queues", std::to_string(queues), false});
  }
}

}  // namespace

Result<> imply_queue_choice(Topics& topics, std::span<Topics::Update> updates) {
  std::set<std::string> asked;
  std::optional<Result<>> supported;
  for (Topics::Update& update : updates) {
    const TopicPtr old = topics.find(update.config.name);
    if (stored_value(old, "attributesInForce", "queue.choice") == "KEY") {
      keep_keys_in_place(old, update);
      continue;
    }
    if (!wants_choice_by_key(old, update)) {
      continue;
    }
    const AttributeChange by_key{
        "+queue.choice", "KEY", change_named(update, "+cleanup.policy")->copied};
    if (!supported) {
      // First, so that a node which merely cannot be asked fails the request and decides nothing.
      TENON_TRY(topics.attribute_rules().ask_guards(nullptr, update.attributes, asked));
      supported.emplace(topics.attribute_rules().ask_guards(nullptr, {by_key}, asked));
    }
    if (supported->has_error()) {
      log_warn("broker",
               "producers choose the queue in a compacted topic topic={} reason={}",
               update.config.name,
               quote_text(supported->error().detail));
    } else {
      update.attributes.push_back(by_key);
    }
  }
  return ok();
}

}  // namespace tenon::broker

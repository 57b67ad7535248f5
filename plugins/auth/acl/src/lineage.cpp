#include "lineage.h"

#include "plain_rights.h"

#include "tenon/proto/feature_topics.h"
#include "tenon/proto/properties.h"
#include "tenon/proto/topics.h"

#include <algorithm>
#include <cstddef>

namespace tenon::acl {
namespace {

/// Of the shared topics, those in which a message keeps the properties that the broker gave it.
bool holds_abandoned_messages(std::string_view topic) noexcept {
  return topic == "TRANS_CHECK_MAX_TIME_TOPIC" || topic == "TENON_UNDELIVERABLE";
}

/// The records of a bundled feature stay closed after the feature has been switched off.
bool belongs_to_feature(std::string_view topic, const Server& server) noexcept {
  return std::ranges::count(server.feature_topics, topic) > 0 ||
         proto::is_bundled_feature_topic(topic);
}

}  // namespace

Lineage lineage_of(std::string_view topic, const Server& server) noexcept {
  using enum Lineage::Form;
  constexpr std::string_view kLitePrefix = "%LMQ%$";
  if (topic.starts_with(kRetryPrefix)) {
    const std::string_view rest = topic.substr(kRetryPrefix.size());
    const std::size_t plus = rest.find('+');
    return {kRetries,
            rest.substr(0, plus),
            plus != std::string_view::npos ? rest.substr(plus + 1) : ""};
  }
  if (topic.starts_with(proto::kDlqPrefix)) {
    return {kDeadLetters, topic.substr(proto::kDlqPrefix.size())};
  }
  if (topic.starts_with("%LMQ%")) {
    const std::size_t end = topic.find('$', kLitePrefix.size());
    const bool lite = topic.starts_with(kLitePrefix) && end != std::string_view::npos;
    return {kLmq, {}, lite ? topic.substr(0, end).substr(kLitePrefix.size()) : ""};
  }
  if (topic == proto::kScheduleTopic || topic == proto::kHalfTopic || topic == proto::kTimerTopic) {
    return {kWaiting};
  }
  if (holds_abandoned_messages(topic) || topic.starts_with("rmq_sys_") || topic == kTraceTopic ||
      topic == "RMQ_SYS_TRANS_OP_HALF_TOPIC" || topic == "OFFSET_MOVED_EVENT" ||
      belongs_to_feature(topic, server)) {
    return {kShared};
  }
  const bool replies =
      topic.starts_with(server.cluster) && topic.substr(server.cluster.size()) == "_REPLY_TOPIC";
  return {replies ? kReplies : kOrdinary};
}

std::string_view popped_topic(std::string_view name, std::string_view group) noexcept {
  const std::size_t end = kRetryPrefix.size() + group.size();
  const bool popped = name.size() > end && name.starts_with(kRetryPrefix) &&
                      name.substr(kRetryPrefix.size()).starts_with(group) &&
                      (name[end] == '_' || name[end] == '+');
  return popped ? name.substr(end + 1) : "";
}

std::string_view target_of(std::string_view topic, std::string_view properties) noexcept {
  // Only there is REAL_TOPIC the broker's word and not the producer's.
  return lineage_of(topic).form == Lineage::Form::kWaiting
             ? proto::find_property(properties, proto::prop::kRealTopic).value_or(topic)
             : topic;
}

TopicNames origins_of(std::string_view topic, std::string_view properties, const Server& server) {
  TopicNames names{topic};
  const auto add = [&](std::string_view property) {
    if (const auto name = proto::find_property(properties, property)) {
      names.push_back(*name);
    }
  };
  const auto add_destination = [&] {
    if (holds_abandoned_messages(names.back()) || belongs_to_feature(names.back(), server) ||
        lineage_of(names.back()).form == Lineage::Form::kWaiting) {
      add(proto::prop::kRealTopic);
    }
  };
  add_destination();
  if (holds_abandoned_messages(topic) || !lineage_of(names.back()).group.empty()) {
    add(proto::prop::kRetryTopic);
    add_destination();  // a dead letter of somebody who pops one of the broker's topics
    if (lineage_of(names.back()).form == Lineage::Form::kLmq) {
      add(proto::prop::kRealTopic);
    }
  }
  if (const Lineage first = lineage_of(names.back());
      first.form == Lineage::Form::kRetries && first.topic.empty()) {
    // A Java broker's retry for POP, in %RETRY%group_topic. Either name may have underscores.
    for (std::string_view rest = first.group; rest.find('_') != std::string_view::npos;) {
      rest.remove_prefix(rest.find('_') + 1);
      names.push_back(rest);
    }
  }
  return names;
}

std::string_view take_lmq(std::string_view& list) noexcept {
  const std::string_view name = list.substr(0, list.find(','));
  list.remove_prefix(std::min(name.size() + 1, list.size()));
  return name;
}

}  // namespace tenon::acl

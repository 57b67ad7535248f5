// What each request code needs. A code without a rule needs an administrator.
#pragma once

#include "policies.h"

#include <cstdint>
#include <string_view>

namespace tenon::acl {

enum class Need : std::uint8_t {
  // Administration: an administrator passes, and whoever has the rule's actions on...
  kAdmin,        ///< nothing: its actions only tell whether the request is audited
  kCluster,      ///< the cluster
  kOwnAccount,   ///< the cluster; or any account, if the request is about itself
  kTopic,        ///< the topic in the rule's field, or without a field on all topics
  kGroup,        ///< the same for groups
  kTopicList,    ///< each topic in the body
  kGroupConfig,  ///< the group in the body
  kGroupList,    ///< each group in the body

  // Messages and offsets.
  kAccount,     ///< any account, with the actions on what the rule's fields name
  kRoute,       ///< nothing while route look-ups are open, and else any account
  kSend,        ///< Pub on the topic and on each LMQ that a message names
  kHeartbeat,   ///< Sub on each consumer group and subscribed topic in the body
  kLocks,       ///< Sub on the group and each topic in the body
  kAck,         ///< Sub on the group and the topic, which may be named by the group's retry topic
  kAckList,     ///< the same for each entry of the body
  kAssignment,  ///< Sub on the group and the topic in the body
  kLiteList,    ///< Sub on the group and the topic of each entry of the body
};

constexpr bool is_administration(Need need) noexcept {
  return need < Need::kAccount;
}

struct Rule {
  std::int32_t code = 0;
  Need need = Need::kAdmin;
  Actions actions = kNoAction;  ///< one is enough
  std::string_view topic{};     ///< the field that names a topic
  std::string_view group{};     ///< the field that names a consumer group
};

/// Null if there is none. Thread: any.
const Rule* broker_rule(std::int32_t code) noexcept;
const Rule* namesrv_rule(std::int32_t code) noexcept;

}  // namespace tenon::acl

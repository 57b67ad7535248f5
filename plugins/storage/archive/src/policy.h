// The attributes reserve.time and cleanup.policy: what they mean, and when they can be set.
#pragma once

#include "context.h"

#include "tenon/archive/catalog.h"

#include <string_view>

namespace tenon::archive {

void declare_attributes(const tenon_host_feature& broker);

struct TopicSettings {
  Policy policy{};                ///< of the attributes that are in force
  std::uint32_t queue_count = 0;  ///< 0 without a policy
  bool lost = false;              ///< see has_lost_policy
};
TopicSettings settings_of(std::string_view json);
/// Whether a topic lacks the policy that it was archived with, although nobody has removed it: its
/// table was lost, is an old copy, or was written by RocketMQ.
bool has_lost_policy(std::string_view json, const Policy& archived);

/// Whether the topic's messages are to outlive the local log.
bool is_archived(const Context& context, const Policy& policy);
/// @return why this broker can archive no topic
Result<> check_can_archive(const Context& context);
Result<> check_change(const Context& context, const tenon_attribute_change& change);
std::string_view compaction_key(std::string_view properties);
bool is_tombstone(const proto::MessageView& message);

}  // namespace tenon::archive

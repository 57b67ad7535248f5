// The consumer groups of `tenon consume` without --group. Their members read different topics, and a
// broker lists only their client ids. So each names its topic there, and shares queues only with the
// readers of that topic.
#pragma once

#include "tenon/sdk/push_consumer.h"

#include <string>
#include <string_view>
#include <vector>

namespace tenon::app {

/// The same at every start, because it names the local offset file.
inline constexpr const char* kBroadcastInstance = "tenon_cli";

/// Each filter has its own, because a consumer group passes over what its filter does not match.
std::string default_group(std::string_view filter_type, std::string_view expression);
bool is_default_group(std::string_view group);

/// A unique instance name for a member that reads this topic.
std::string reader_instance(std::string_view topic);

/// As the allocator AVG, among the members that read the topic.
std::vector<sdk::Queue> share_among_readers(const sdk::QueuesToShare& share);

}  // namespace tenon::app

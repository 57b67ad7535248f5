// The consumer group of `tenon consume` without --group. Its members read different topics, and a
// broker lists only their client ids. So each names its topic there, and shares queues only with the
// readers of that topic.
#pragma once

#include "tenon/sdk/push_consumer.h"

#include <string>
#include <string_view>
#include <vector>

namespace tenon::app {

inline constexpr const char* kDefaultGroup = "tenon_cli_consumer";
/// The same at every start, because it names the local offset file.
inline constexpr const char* kBroadcastInstance = "tenon_cli";

/// A unique instance name for a member that reads this topic.
std::string reader_instance(std::string_view topic);

/// As the allocator AVG, among the members that read the topic.
std::vector<sdk::Queue> share_among_readers(const sdk::QueuesToShare& share);

}  // namespace tenon::app

// Additions to requests about queues, which other brokers ignore.
#pragma once

namespace tenon::proto {

/// "true" in a change of a topic: the queues beyond its counts close for good, whatever they hold.
inline constexpr const char* kCloseQueuesField = "closeQueues";
/// "true" in a query for a group's offset: the asker does not start to consume, so it wants the true end
/// of the queue afterwards.
inline constexpr const char* kInspectsField = "inspects";

}  // namespace tenon::proto

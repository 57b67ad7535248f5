// The attributes by which keys choose their queue in a compacted topic, for requests that do not name
// them: RocketMQ's tools and those of release 1.2.0 do not know them.
#pragma once

#include "tables/topics.h"

#include <span>

namespace tenon::broker {

/// Lets the key choose in each new compacted topic where it can, and keeps the keys of the others in
/// their queues. May block. @return why a topic cannot be compacted
Result<> imply_queue_choice(Topics& topics, std::span<Topics::Update> updates);

}  // namespace tenon::broker

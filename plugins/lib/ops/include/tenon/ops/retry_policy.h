// RocketMQ's groupRetryPolicy. Brokers store any JSON there, and pass over what they do not know.
#pragma once

#include "tenon/ops/cluster.h"

#include <string_view>

namespace tenon::ops {

/// @return kInvalid, with the member at fault, if any part of it would be without effect
Result<> check_retry_policy(std::string_view json);

}  // namespace tenon::ops

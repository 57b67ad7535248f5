// The source of a move calls the target itself when no tool finishes the move.
#pragma once

#include "tenon/feature/broker.h"

#include <string_view>

namespace tenon::feature {

/// The call gives records of the outbox to the master of a broker group, and may block for seconds.
/// The error is kConflict if that master has rejected some of them, and may have stored the others.
Result<> send_to_target(const Broker& broker, std::string_view target, std::string_view records);

}  // namespace tenon::feature

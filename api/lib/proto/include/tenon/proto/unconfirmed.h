// The responses to a send that the master has stored, but that its disk or its replica has not
// confirmed. Such a message may be delivered, and may be lost.
#pragma once

#include "tenon/proto/codes.h"

#include <cstdint>
#include <optional>
#include <string_view>

namespace tenon::proto {

/// @return the cause with RocketMQ's name for it; nullopt for any other response to a send
constexpr std::optional<std::string_view> unconfirmed_cause(std::int32_t response) noexcept {
  switch (response) {
    case ResponseCode::kFlushDiskTimeout:
      return "the disk has not confirmed the message in time (FLUSH_DISK_TIMEOUT)";
    case ResponseCode::kFlushSlaveTimeout:
      return "no replica has confirmed the message in time (FLUSH_SLAVE_TIMEOUT)";
    case ResponseCode::kSlaveNotAvailable:
      return "no replica is available to confirm the message (SLAVE_NOT_AVAILABLE)";
    default:
      return std::nullopt;
  }
}

}  // namespace tenon::proto

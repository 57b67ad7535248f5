// A consumer's request for its queues, and what the broker's response means.
#pragma once

#include "tenon/sdk/message.h"

#include <cstdint>
#include <set>
#include <string>
#include <string_view>

namespace tenon::sdk::detail {

struct BrokerShare {
  enum class Kind : std::uint8_t {
    kUnknown,  ///< the broker cannot tell now, or does not know this member
    kDeclined,  ///< it assigns no queues to pull: it lacks the request, or wants the group to use POP
    kAssigned
  };
  Kind kind = Kind::kUnknown;
  std::set<Queue> queues{};
};

std::string assignment_query(std::string_view group,
                             std::string_view topic,
                             std::string_view client_id);
/// A malformed body is kUnknown.
BrokerShare broker_share_of(std::string_view body, std::string_view topic);

}  // namespace tenon::sdk::detail

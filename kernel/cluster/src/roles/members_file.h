// config/members.json lists the members that may have log which this node lacks. So a node that starts
// while they are away still knows that it is doubtful.
#pragma once

#include "roles/fitness.h"

#include "tenon/base/result.h"

#include <map>
#include <string>
#include <string_view>

namespace tenon::broker {

/// The keys are addresses.
struct StoredMembers {
  std::map<std::string, MissingHead> heads{};
  std::map<std::string, std::int64_t>
      tails{};  ///< These are the ids of replicas that may have a lost tail.
  friend bool operator==(const StoredMembers&, const StoredMembers&) = default;
};

std::string encode_members(const StoredMembers& members);
Result<StoredMembers> decode_members(std::string_view json);

}  // namespace tenon::broker

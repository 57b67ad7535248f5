// Clients divide a group's queues by their ids, so two with one id take the same share.
#pragma once

#include "client/channel.h"
#include "client/consumers.h"

#include <vector>

namespace tenon::broker {

/// Whether two connections are two members under one id. One client may also come through another
/// node, or through the group's address. Those of a service plug-in, whose port is 0, divide no
/// queues.
inline bool share_client_id(const ClientChannel& a, const ClientChannel& b) noexcept {
  return a.connection != b.connection && a.client_id == b.client_id &&
         a.connection->peer().port != 0 && b.connection->peer().port != 0 &&
         a.connection->entrance() == b.connection->entrance() && !is_relayed(*a.connection) &&
         !is_relayed(*b.connection);
}

inline bool is_same_member(const ClientChannel& a, const ClientChannel& b) noexcept {
  return a.client_id == b.client_id && !share_client_id(a, b);
}

/// One connection of each member, so that an id is there twice only if two members have it.
/// @param channels  sorted by client id
inline std::vector<ClientChannel> distinct_members(const std::vector<ClientChannel>& channels) {
  std::vector<ClientChannel> members;
  for (const ClientChannel& channel : channels) {
    if (members.empty() || !is_same_member(members.back(), channel)) {
      members.push_back(channel);
    }
  }
  return members;
}

}  // namespace tenon::broker

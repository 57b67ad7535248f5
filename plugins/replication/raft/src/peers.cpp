#include "peers.h"

#include <algorithm>

namespace tenon::raft {

const Peer& Peers::of(NodeId id) const {
  static const Peer kUnknown;
  const auto found = peers_.find(id);
  return found == peers_.end() ? kUnknown : found->second;
}

std::string Peers::address_of(NodeId id) const {
  if (const auto configured = node_.settings.peers.find(node_.settings.name_of(id));
      configured != node_.settings.peers.end()) {
    return configured->second;
  }
  if (const Member* member = node_.members().find(id)) {
    return member->address;
  }
  if (id == newcomer_ && !newcomer_address_.empty()) {
    return newcomer_address_;
  }
  return of(id).report.address;
}

bool Peers::is_present(NodeId id) const {
  const Tick heard = of(id).heard;
  return heard != 0 && !of(id).lost &&
         node_.now - heard <= std::max(node_.seconds(2), Tick{2} * node_.settings.election_ticks);
}

std::string Peers::problem_of(NodeId id) const {
  return node_.now - of(id).problem_seen <= node_.seconds(3) ? of(id).problem : std::string();
}

/// Nothing if the follower needs a base or has not responded in this term.
std::optional<std::uint64_t> Peers::acked_offset(NodeId id) const {
  const std::uint64_t matched = node_.library->matched(id);
  if (matched + 1 < node_.index.first()) {
    return std::nullopt;
  }
  return node_.index.at(std::min(matched, node_.index.last())).end();
}

bool Peers::is_in_sync(NodeId id) const {
  const auto acked = acked_offset(id);
  return is_present(id) && acked &&
         *acked + node_.settings.in_sync_bytes >= applier_.applied().offset && !of(id).stalled &&
         of(id).lag.ticks(node_.now) <= node_.seconds(kInSyncSeconds);
}

/// Of the voters other than `without`. This node agrees.
bool Peers::is_majority(const std::function<bool(NodeId)>& agrees, NodeId without) const {
  int balance = 0;
  for (const Member& member : node_.members().list) {
    if (member.voter && member.id != without) {
      balance += member.id == node_.settings.node || agrees(member.id) ? 1 : -1;
    }
  }
  return balance > 0;
}

bool Peers::has_majority_without(NodeId id) const {
  return is_majority([this](NodeId other) { return is_present(other); }, id);
}

bool Peers::has_running_member(NodeId name) const {
  return std::any_of(
      node_.members().list.begin(), node_.members().list.end(), [&](const Member& member) {
        return node_.settings.name_of(member.id) == name &&
               (member.id == node_.settings.node || is_present(member.id));
      });
}

/// The library remembers a leader until an election, and a learner never begins one.
NodeId Peers::live_leader() const {
  const auto id = static_cast<NodeId>(node_.library->status().leader);
  if (id == 0 || id == node_.settings.node) {
    return id;
  }
  const Peer& leader = of(id);
  const Tick silence = node_.now - leader.heard_leading;
  const bool gone = silence > std::max(node_.seconds(2), Tick{2} * node_.settings.election_ticks) ||
                    (leader.lost && silence > node_.seconds(1));
  return gone ? 0 : id;
}

/// A node that was removed while it was away learns of that only by being rejected.
bool Peers::is_outsider() const {
  if (node_.members().find(node_.settings.node) == nullptr) {
    return true;
  }
  bool rejected = false;
  for (const Member& member : node_.members().list) {
    const bool rejects = of(member.id).rejects_us && !problem_of(member.id).empty();
    if (!rejects && is_present(member.id) && of(member.id).group == node_.state.group) {
      return false;
    }
    rejected = rejected || rejects;
  }
  return rejected && live_leader() == 0;
}

/// No majority has room. The leader then rejects producers, and full nodes go beyond their limit to
/// commit what works the backlog off.
bool Peers::group_lacks_room() const {
  int balance = 0;
  bool any_full = false;
  for (const Member& member : node_.members().list) {
    if (member.voter) {
      const bool self = member.id == node_.settings.node;
      const bool present = self || is_present(member.id);
      const bool full = self ? !node_.takes_writes() : present && of(member.id).report.full;
      any_full = any_full || full;
      balance += present && !full ? 1 : -1;
    }
  }
  return any_full && balance <= 0;
}

/// A node that is far behind is spared what would fill its disk for good.
bool Peers::would_drop_entries(NodeId id) const {
  const Report& report = of(id).report;
  return report.full &&
         (report.log_end + node_.settings.in_sync_bytes < applier_.applied().offset ||
          !group_lacks_room());
}

}  // namespace tenon::raft

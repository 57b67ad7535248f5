// Members without an operator: auto_init and auto_rejoin.
//
// A node that lost its disk has forgotten its votes and what it acknowledged, so it never takes up
// its old id. The leader invites it under a new one, and replaces the old member by the same three
// changes that an operator would make: add a learner, remove, promote. Each needs a majority of the
// voters that still have their disks, so with a majority lost nothing happens.
#include "driver.h"

#include "tenon/abi/host.h"
#include "tenon/base/check.h"

#include <fmt/format.h>

#include <algorithm>

namespace tenon::raft {

namespace {

/// A node that was invited and not added answers to its configured id again, as `init` expects.
constexpr std::uint32_t kInvitationSeconds = 30;

/// Its report is not an old one, and it is the node at its address: it has heard this very disk.
bool is_empty_and_free(const Peer& peer) {
  return peer.knows_us && peer.group == 0 && peer.report.log_end == 0;
}

}  // namespace

/// Only the node with the lowest id founds the group, so that there is one.
bool Driver::auto_init() {
  if (node_.state.group != 0 || indexing_ || leaving_ || node_.now < node_.full_until) {
    return false;
  }
  if (node_.settings.node != node_.name() &&
      node_.now - invited_at_ > node_.seconds(kInvitationSeconds)) {
    change_node_id(node_.name());
    return true;
  }
  if (!node_.settings.auto_init || node_.settings.node != node_.settings.peers.begin()->first ||
      node_.env.log.bounds().end != 0) {
    return false;
  }
  Members first;
  for (const auto& [id, address] : node_.settings.peers) {
    if (id == node_.settings.node || (peers_.is_present(id) && is_empty_and_free(peers_.of(id)))) {
      first.list.push_back(
          {id, id == node_.settings.node ? node_.state.disk : peers_.of(id).disk, address, true});
    }
  }
  // A majority is not enough: the one that is missing may be all that is left of a group.
  const std::size_t all = node_.settings.peers.size();
  const std::size_t needed = node_.keeps(Rule::kInitWithAllPeers) ? all : all / 2 + 1;
  const bool group_exists = std::any_of(peers_.begin(), peers_.end(), [this](const auto& known) {
    return peers_.is_present(known.first) && known.second.group != 0;
  });
  if (first.list.size() < needed || group_exists) {
    return false;
  }
  node_.index.restart(1, 1, 0);
  bootstrap_group(std::move(first), {1, 0});
  return true;
}

/// With a new disk, so that nothing that was meant for the former id is heard.
void Driver::change_node_id(NodeId id) {
  TENON_CHECK(node_.state.group == 0, "a member of a Raft group changes its id");
  node_.settings.node = node_.state.node = id;
  node_.state.disk = node_.env.broker.random() | 1;
  invited_at_ = node_.now;
  for (auto& known : peers_) {
    known.second.knows_us = false;
  }
  node_.save_state();
  restart_library();
  send_reports();
}

/// @return true if the message is an invitation, or comes from a node that needs one. Such a node
/// must not count as a sign of life of the member whose id it bears.
bool Driver::receive_joining(const Message& m) {
  const NodeId sender = node_.settings.name_of(m.from);
  if (m.type == Type::kInvitation) {
    const auto id = static_cast<NodeId>(m.index);
    if (node_.settings.auto_rejoin && node_.state.group == 0 && m.to_disk == node_.state.disk &&
        !indexing_ && node_.env.log.bounds().end == 0 &&
        node_.settings.name_of(id) == node_.name()) {
      node_.env.broker.log(
          TENON_LOG_WARN,
          fmt::format(
              "the group knew node {} with another disk; it rejoins as node {}", node_.name(), id));
      change_node_id(id);
    }
    return true;
  }
  const Member* member = node_.members().find(m.from);
  const bool taken =
      member != nullptr ? member->disk != m.from_disk : node_.members().is_retired(m.from);
  if (!node_.settings.auto_rejoin || !taken || m.group != 0 || m.report.log_end != 0 ||
      !node_.settings.peers.contains(sender) || peers_.has_running_member(sender)) {
    return false;
  }
  std::uint64_t id = sender;
  while (id <= UINT16_MAX && (node_.members().find(static_cast<NodeId>(id)) != nullptr ||
                              node_.members().is_retired(static_cast<NodeId>(id)))) {
    id += Settings::kNames;
  }
  if (told_to_lead() && id <= UINT16_MAX) {
    Message invitation;
    invitation.type = Type::kInvitation;
    invitation.from = node_.settings.node;
    invitation.to = m.from;
    invitation.group = node_.state.group;
    invitation.from_disk = node_.state.disk;
    invitation.to_disk = m.from_disk;
    invitation.term = node_.led_term;
    invitation.index = id;
    node_.env.network.send(peers_.address_of(sender), invitation);
  }
  return id <= UINT16_MAX;
}

/// Once a tick, while leading. @return true if it has proposed a change
bool Driver::replace_members() {
  if (!node_.settings.auto_rejoin) {
    return false;
  }
  for (const Member& member : node_.members().list) {
    if (member.id != node_.settings.node && !peers_.is_present(member.id) &&
        peers_.has_running_member(node_.settings.name_of(member.id)) &&
        peers_.has_majority_without(member.id)) {
      return leadership_->propose_members(Kind::kRemove, member);
    }
  }
  if (node_.members().is_full()) {
    return false;
  }
  for (const auto& [id, other] : peers_) {
    const NodeId name = node_.settings.name_of(id);
    if (peers_.is_present(id) && is_empty_and_free(other) && node_.settings.peers.contains(name) &&
        !peers_.has_running_member(name) && !node_.members().is_retired(id) &&
        guard_.missing_capabilities_of(id).empty()) {
      return leadership_->propose_members(Kind::kAddLearner,
                                          {id, other.disk, peers_.address_of(id), false, true});
    }
  }
  return false;
}

}  // namespace tenon::raft

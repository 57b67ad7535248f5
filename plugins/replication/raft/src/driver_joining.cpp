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
  if (state_.group != 0 || indexing_ || leaving_ || now_ < full_until_) {
    return false;
  }
  if (settings_.node != name() && now_ - invited_at_ > seconds(kInvitationSeconds)) {
    change_node_id(name());
    return true;
  }
  if (!settings_.auto_init || settings_.node != settings_.peers.begin()->first ||
      env_.log.bounds().end != 0) {
    return false;
  }
  Members first;
  for (const auto& [id, address] : settings_.peers) {
    if (id == settings_.node || (is_present(id) && is_empty_and_free(peer(id)))) {
      first.list.push_back({id, id == settings_.node ? state_.disk : peer(id).disk, address, true});
    }
  }
  // A majority is not enough: the one that is missing may be all that is left of a group.
  const std::size_t all = settings_.peers.size();
  const std::size_t needed = keeps(Rule::kInitWithAllPeers) ? all : all / 2 + 1;
  const bool group_exists = std::any_of(peers_.begin(), peers_.end(), [this](const auto& known) {
    return is_present(known.first) && known.second.group != 0;
  });
  if (first.list.size() < needed || group_exists) {
    return false;
  }
  index_.restart(1, 1, 0);
  bootstrap_group(std::move(first), {1, 0});
  return true;
}

/// With a new disk, so that nothing that was meant for the former id is heard.
void Driver::change_node_id(NodeId id) {
  TENON_CHECK(state_.group == 0, "a member of a Raft group changes its id");
  settings_.node = state_.node = id;
  state_.disk = env_.broker.random() | 1;
  invited_at_ = now_;
  for (auto& known : peers_) {
    known.second.knows_us = false;
  }
  save_state();
  restart_library();
  send_reports();
}

bool Driver::has_running_member(NodeId name) const {
  return std::any_of(members().list.begin(), members().list.end(), [&](const Member& member) {
    return settings_.name_of(member.id) == name &&
           (member.id == settings_.node || is_present(member.id));
  });
}

/// @return true if the message is an invitation, or comes from a node that needs one. Such a node
/// must not count as a sign of life of the member whose id it bears.
bool Driver::receive_joining(const Message& m) {
  const NodeId sender = settings_.name_of(m.from);
  if (m.type == Type::kInvitation) {
    const auto id = static_cast<NodeId>(m.index);
    if (settings_.auto_rejoin && state_.group == 0 && m.to_disk == state_.disk && !indexing_ &&
        env_.log.bounds().end == 0 && settings_.name_of(id) == name()) {
      env_.broker.log(
          TENON_LOG_WARN,
          fmt::format(
              "the group knew node {} with another disk; it rejoins as node {}", name(), id));
      change_node_id(id);
    }
    return true;
  }
  const Member* member = members().find(m.from);
  const bool taken = member != nullptr ? member->disk != m.from_disk : members().is_retired(m.from);
  if (!settings_.auto_rejoin || !taken || m.group != 0 || m.report.log_end != 0 || m.speaks < 2 ||
      !settings_.peers.contains(sender) || has_running_member(sender)) {
    return false;
  }
  std::uint64_t id = sender;
  while (id <= UINT16_MAX && (members().find(static_cast<NodeId>(id)) != nullptr ||
                              members().is_retired(static_cast<NodeId>(id)))) {
    id += Settings::kNames;
  }
  if (told_to_lead_ && id <= UINT16_MAX) {
    Message invitation;
    invitation.type = Type::kInvitation;
    invitation.speaks = invitation.wire = 2;
    invitation.from = settings_.node;
    invitation.to = m.from;
    invitation.group = state_.group;
    invitation.from_disk = state_.disk;
    invitation.to_disk = m.from_disk;
    invitation.term = led_term_;
    invitation.index = id;
    env_.network.send(address_of(sender), invitation);
  }
  return id <= UINT16_MAX;
}

/// Once a tick, while leading. @return true if it has proposed a change
bool Driver::replace_members() {
  if (!settings_.auto_rejoin) {
    return false;
  }
  for (const Member& member : members().list) {
    if (member.id != settings_.node && !is_present(member.id) &&
        has_running_member(settings_.name_of(member.id)) && has_majority_without(member.id)) {
      return propose_members(Kind::kRemove, member);
    }
  }
  if (members().is_full()) {
    return false;
  }
  for (const auto& [id, other] : peers_) {
    const NodeId name = settings_.name_of(id);
    if (is_present(id) && is_empty_and_free(other) && settings_.peers.contains(name) &&
        !has_running_member(name) && !members().is_retired(id) &&
        missing_capabilities_of(id).empty()) {
      return propose_members(Kind::kAddLearner, {id, other.disk, address_of(id), false, true});
    }
  }
  return false;
}

}  // namespace tenon::raft

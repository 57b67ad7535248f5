#include "driver.h"

#include "tenon/abi/host.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace tenon::raft {

std::string Driver::rejection_reason(const Message& m) const {
  if (node_.state.group != 0 && m.group != 0 && m.group != node_.state.group) {
    return fmt::format("node {} belongs to another Raft group ({:016x}) than node {} ({:016x})",
                       m.from,
                       m.group,
                       node_.settings.node,
                       node_.state.group);
  }
  const Member* member = node_.members().find(m.from);
  const bool other_disk = member != nullptr && member->disk != m.from_disk;
  if (node_.settings.auto_rejoin && m.group == 0 &&
      (other_disk || node_.members().is_retired(m.from))) {
    return fmt::format(
        "node {} has lost its data, and rejoins only with an empty store, as one of `peers`, and "
        "while no other node runs under its id",
        m.from);
  }
  if (node_.members().is_retired(m.from)) {
    return fmt::format("node {} was removed from the group, and a node id is never used again",
                       m.from);
  }
  if (other_disk) {
    return fmt::format(
        "node {0} has lost its data and must not vote under its old id: remove node {0}, then add "
        "it under a new id",
        m.from);
  }
  return {};
}

std::string Driver::receive(const Message& m) {
  if (receive_joining(m)) {
    return {};
  }
  Peer& sender = peers_[m.from];
  if (std::string why = rejection_reason(m); !why.empty()) {
    sender.problem = why;
    sender.rejects_us = false;
    sender.problem_seen = node_.now;
    return why;
  }
  const bool is_new = !peers_.is_present(m.from) || sender.disk != m.from_disk;
  sender.heard = node_.now;
  sender.lost = false;
  sender.group = m.group;
  sender.disk = m.from_disk;
  sender.knows_us = m.to_disk == node_.state.disk;
  if (m.tells_capabilities()) {
    sender.capabilities = m.capabilities;
    sender.capabilities_hold = true;
  }
  if (m.type == Type::kReport) {
    Report earlier = std::exchange(sender.report, m.report);
    if (m.report.is_greeting()) {  // it tells no rank
      sender.report.doubt = std::move(earlier.doubt);
    }
    if (node_.led_term != 0 && !m.report.fit &&
        m.report.last_index < node_.library->matched(m.from)) {
      node_.library->forget(m.from);  // it has lost entries and says so
      sender.sent = {};
    }
  } else if (m.to_disk == node_.state.disk) {
    if (m.type == Type::kHeartbeat || m.type == Type::kAppend || m.type == Type::kBase) {
      sender.heard_leading = node_.now;
    }
    m.type == Type::kCommand || m.type == Type::kCommandResult ? receive_relayed(m) : step(m);
  }
  if (is_new) {
    send_report(m.from);
  }
  return {};
}

void Driver::step(const Message& m) {
  if (node_.state.group == 0) {
    // Only a group that has made this very disk a member addresses it.
    if (node_.env.log.bounds().end != 0) {
      return;
    }
    node_.env.broker.log(TENON_LOG_INFO, fmt::format("joining group {:016x}", m.group));
    node_.state.group = m.group;
    node_.save_state();
    node_.env.log.set_visible_limit(0);
    node_.env.log.set_floor(0);
  }
  if (m.type == Type::kProgress) {
    if (m.term >= node_.library->status().term && (!progress_ || m.term >= progress_->term)) {
      progress_ = m;
    }
    return;
  }
  if ((m.has_data() && !takes_entries()) || (m.type == Type::kTimeoutNow && leaving_) ||
      (node_.now < node_.full_until && (!m.entries.empty() || m.type == Type::kBase))) {
    return;
  }
  if (m.type == Type::kBase && m.term >= node_.state.term &&
      peers_.of(m.from).report.doubt.rank != 0 && !keep_log_below(m.start)) {
    return;  // the leader repeats it
  }
  if (must_abstain(m) || (m.asks_for_vote() && !guard_.missing_capabilities_of(m.from).empty())) {
    return;
  }
  if (m.type == Type::kTimeoutNow && m.force) {
    succession_.force_term(m.term + 1);
  }
  note_heartbeat(m);
  if (m.type == Type::kAppendResponse || m.type == Type::kHeartbeatResponse) {
    step_response(m);
    return;
  }
  if (m.type == Type::kHeartbeat && node_.has_lost_entries() && m.commit > node_.index.last()) {
    Message without_commit = m;  // the leader does not know of the loss yet
    without_commit.commit = 0;
    node_.library->step(without_commit);
    return;
  }
  std::string_view rest = m.payload.view;
  for (const Entry& entry : m.entries) {
    writer_.keep_body(entry, {m.payload.owner, rest.substr(0, entry.payload_bytes())});
    rest.remove_prefix(entry.payload_bytes());
  }
  node_.library->step(m);
  if (m.type == Type::kBase) {
    base_ = m;
    run();  // the library keeps only the position, so no other base may come in between
  }
}

void Driver::step_response(const Message& m) {
  if (m.type == Type::kHeartbeatResponse && sender_.is_busy(m.from) &&
      node_.keeps(Rule::kBoundBacklog)) {
    // The library takes each of these for a lost append and sends one more, past its window. An
    // acknowledgement of nothing tells it only that the follower lives.
    Message alive = m;
    alive.type = Type::kAppendResponse;
    alive.index = 0;
    alive.reject = false;
    node_.library->step(alive);
    return;
  }
  if (m.type == Type::kAppendResponse && m.reject && m.term == node_.led_term) {
    peers_[m.from].sent.rejected(m.index);
  }
  node_.library->step(m);
}

void Driver::unreachable(NodeId id) {
  peers_[id].sent = {};
  peers_[id].lost = true;
  peers_[id].capabilities_hold = false;
  node_.library->unreachable(id);
}

void Driver::rejected_by(NodeId id, const std::string& reason) {
  Peer& other = peers_[id];
  other.problem = reason;
  other.rejects_us = true;
  other.problem_seen = node_.now;
}

void Driver::send_reports() {
  for (const Member& member : node_.members().list) {
    peers_.add(member.id);
  }
  for (const auto& configured : node_.settings.peers) {
    peers_.add(configured.first);
  }
  for (const auto& known : peers_) {
    const NodeId id = known.first;
    const bool expected = node_.members().list.empty() ? node_.settings.peers.contains(id)
                                                       : node_.members().find(id) != nullptr;
    const bool invited = operation_ && operation_->command.verb == Command::Verb::kAdd &&
                         operation_->command.node == id;
    if (id != node_.settings.node && (expected || invited || peers_.is_present(id))) {
      send_report(id);
    }
  }
}

void Driver::send_report(NodeId to) {
  Message m;
  m.to = to;
  m.report = {peers_.address_of(node_.settings.node),
              broker_address_,
              node_.env.log.bounds().end,
              node_.index.last(),
              node_.index.last_term(),
              is_fit(),
              node_.env.broker.is_registered(),
              !node_.takes_writes(),
              node_.env.network.arriving(to),
              succession_.doubt(),
              succession_.has_failed_lately() || sender_.unsent().at(node_.env.log).has_value(),
              std::max(node_.index.start(), node_.env.log.bounds().min)};
  sender_.transmit(m);
}

void Driver::note_heartbeat(const Message& m) {
  if (m.type == Type::kHeartbeat && m.term >= node_.library->status().term) {
    heard_heartbeat_ = std::max(heard_heartbeat_, {m.term, m.reject_hint});
  } else if (m.type == Type::kHeartbeatResponse) {
    EntryId& echoed = peers_[m.from].echoed;
    echoed = std::max(echoed, {m.term, m.reject_hint});
  }
}

void Driver::number_heartbeat(Message& m) const {
  if (m.type == Type::kHeartbeat) {
    m.reject_hint = leadership_ ? leadership_->heartbeat() : 0;
  } else if (m.type == Type::kHeartbeatResponse && m.term == heard_heartbeat_.term) {
    m.reject_hint = heard_heartbeat_.index;
  }
}

}  // namespace tenon::raft

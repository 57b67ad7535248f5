// What the node knows of its peers and of itself, and how an operator sees that.
#include "driver.h"

#include "tenon/abi/replication.h"

#include <fmt/format.h>

#include <algorithm>

namespace tenon::raft {

namespace {

std::string id_list(const Members& members, bool voters) {
  std::string out;
  for (const Member& member : members.list) {
    if (member.voter == voters) {
      out += (out.empty() ? "" : ",") + std::to_string(member.id);
    }
  }
  return out;
}

}  // namespace

bool Driver::takes_entries() const {
  return node_.takes_writes() || (node_.env.log.bounds().over_limit && peers_.group_lacks_room());
}

bool Driver::is_fit() const {
  return node_.takes_writes() && !writer_.disk_hangs() && !leaving_ && !node_.has_lost_entries();
}

std::string Driver::waiting_for() const {
  if (indexing_) {
    return "the existing commit log to be indexed";
  }
  if (node_.has_lost_entries()) {
    return "a leader to send the entries that this node has lost";
  }
  if (const std::string lacking = guard_.found_batches() ? guard_.missing_capabilities() : "";
      !lacking.empty()) {
    return "a majority that can read its log; " + lacking;
  }
  if (peers_.live_leader() != 0) {
    return !node_.takes_writes()          ? "space on its disk"
           : node_.members().list.empty() ? "a copy of the leader's log"
                                          : "";
  }
  std::string absent;
  bool group_exists = false;
  for (const auto& [id, other] : peers_) {
    if (std::string problem = peers_.problem_of(id); !problem.empty() && other.rejects_us) {
      return "an operator: " + problem;
    }
    group_exists |= peers_.is_present(id) && other.group != 0;
    if (id != node_.settings.node && !peers_.is_present(id) &&
        (node_.state.group == 0 ? node_.settings.peers.contains(id)
                                : node_.members().is_voter(id))) {
      absent += fmt::format("{}node {} at {}",
                            absent.empty() ? "; no contact with " : ", ",
                            id,
                            peers_.address_of(id));
    }
  }
  if (node_.state.group != 0) {
    const std::string lacking = guard_.missing_capabilities();
    return "a majority to elect a leader" + absent + (lacking.empty() ? "" : "; " + lacking);
  }
  if (group_exists && node_.settings.auto_rejoin) {
    return "a leader of its group to add it; if a majority of the disks is lost, see `tenon raft "
           "force-alone`";
  }
  if (group_exists) {
    return fmt::format("`tenon raft add` of node {} at {}: its peers have a group",
                       node_.settings.node,
                       peers_.address_of(node_.settings.node));
  }
  if (node_.settings.auto_init && node_.env.log.bounds().end == 0) {
    return "all of its peers to run with empty stores, or `tenon raft init` on the one with "
           "messages" +
           absent;
  }
  return "`tenon raft init`" + absent;
}

View Driver::view() const {
  const shim::Status status = node_.library->status();
  const bool leads = status.role == shim::Role::kLeader;
  const Member* self = node_.members().find(node_.settings.node);
  View view;
  view.has_group = node_.state.group != 0;
  view.lacks_room = peers_.group_lacks_room();
  const char* const state = node_.state.group == 0                  ? "waiting"
                            : node_.members().list.empty()          ? "joining"
                            : self == nullptr                       ? "removed"
                            : !self->voter                          ? "learner"
                            : leads                                 ? "leader"
                            : status.role == shim::Role::kCandidate ? "candidate"
                                                                    : "follower";
  view.term = status.term;
  view.leader = peers_.live_leader();
  view.waiting_for = waiting_for();
  view.details = {
      {"node", std::to_string(node_.settings.node)},
      {"state", state},
      {"group", node_.state.group == 0 ? "" : fmt::format("{:016x}", node_.state.group)},
      {"term", std::to_string(status.term)},
      {"leader", view.leader == 0 ? "" : std::to_string(view.leader)},
      {"commit", std::to_string(applier_.applied().index)},
      {"last_index", std::to_string(node_.index.last())},
      {"voters", id_list(node_.members(), true)},
      {"learners", id_list(node_.members(), false)},
      {"registered", node_.env.broker.is_registered() ? "yes" : "no"},
      {"waiting_for", view.waiting_for}};
  if (const std::string lacking = guard_.missing_capabilities(); !lacking.empty()) {
    view.details.emplace_back("must_not_be_master", lacking);
  }
  if (const std::string doubtful = succession_.doubtful_members(); !doubtful.empty()) {
    view.details.emplace_back("doubtful", doubtful);
  }
  if (const auto damaged_at = sender_.unsent().at(node_.env.log)) {
    view.details.emplace_back("damaged_at", std::to_string(*damaged_at));
  }
  for (const Member& member : node_.members().list) {
    if (member.id == node_.settings.node || (!leads && member.id != view.leader)) {
      continue;
    }
    const Peer& other = peers_.of(member.id);
    View::Peer& out = view.peers.emplace_back();
    out.id = member.id;
    out.address = peers_.address_of(member.id);
    out.acked = leads ? peers_.acked_offset(member.id).value_or(0) : node_.index.end();
    if (leads && node_.library->matched(member.id) == 0) {  // it has not responded to this leader
      out.acked = std::min(other.report.log_end, node_.index.end());
    }
    const std::uint64_t end = leads ? node_.index.end() : other.report.log_end;
    out.lag_bytes = end - std::min(end, std::max(out.acked, node_.index.start()));
    const bool in_sync =
        leads ? peers_.is_in_sync(member.id)
              : out.lag_bytes <= node_.settings.in_sync_bytes &&
                    other.lag.ticks(node_.now) <= node_.seconds(Peers::kInSyncSeconds);
    if (peers_.is_present(member.id)) {
      out.state = in_sync ? TENON_PEER_IN_SYNC : TENON_PEER_CATCHING_UP;
    } else {
      out.state = peers_.problem_of(member.id).empty() ? TENON_PEER_CONNECTING : TENON_PEER_REFUSED;
    }
    out.silent_ms =
        other.heard == 0
            ? -1
            : static_cast<std::int64_t>((node_.now - other.heard) * 1000 / node_.seconds(1));
    out.leader = !leads;
    out.learner = !member.voter;
  }
  return view;
}

}  // namespace tenon::raft

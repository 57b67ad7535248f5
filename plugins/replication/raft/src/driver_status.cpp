// What the node knows of its peers and of itself, and how an operator sees that.
#include "driver.h"

#include "tenon/abi/replication.h"

#include <fmt/format.h>

#include <algorithm>

namespace tenon::raft {

namespace {

constexpr std::uint32_t kInSyncSeconds = 5;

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

const Peer& Driver::peer(NodeId id) const {
  static const Peer kUnknown;
  const auto found = peers_.find(id);
  return found == peers_.end() ? kUnknown : found->second;
}

std::uint8_t Driver::wire_of(NodeId id) const {
  return id == settings_.node ? settings_.wire : std::min(settings_.wire, peer(id).speaks);
}

bool Driver::all_support_wire(std::uint8_t wire) const {
  return std::all_of(members().list.begin(), members().list.end(), [&](const Member& member) {
    return wire_of(member.id) >= wire;
  });
}

std::string Driver::address_of(NodeId id) const {
  if (const auto configured = settings_.peers.find(settings_.name_of(id));
      configured != settings_.peers.end()) {
    return configured->second;
  }
  if (const Member* member = members().find(id)) {
    return member->address;
  }
  if (operation_ && operation_->command.node == id && !operation_->command.address.empty()) {
    return operation_->command.address;
  }
  return peer(id).report.address;
}

bool Driver::is_present(NodeId id) const {
  const Tick heard = peer(id).heard;
  return heard != 0 && !peer(id).lost &&
         now_ - heard <= std::max(seconds(2), Tick{2} * settings_.election_ticks);
}

std::string Driver::problem_of(NodeId id) const {
  return now_ - peer(id).problem_seen <= seconds(3) ? peer(id).problem : std::string();
}

/// Nothing if the follower needs a base or has not responded in this term.
std::optional<std::uint64_t> Driver::acked_offset(NodeId id) const {
  const std::uint64_t matched = library_->matched(id);
  if (matched + 1 < index_.first()) {
    return std::nullopt;
  }
  return index_.at(std::min(matched, index_.last())).end();
}

bool Driver::is_in_sync(NodeId id) const {
  const auto acked = acked_offset(id);
  return is_present(id) && acked && *acked + settings_.in_sync_bytes >= applied_.offset &&
         !peer(id).stalled && peer(id).lag.ticks(now_) <= seconds(kInSyncSeconds);
}

bool Driver::takes_writes() const {
  return now_ >= full_until_ && env_.log.bounds().writable;
}

/// No majority has room. The leader then appends only what makes room, and full nodes that are needed
/// to commit that go beyond their limit.
bool Driver::group_lacks_room() const {
  int balance = 0;
  bool any_full = false;
  for (const Member& member : members().list) {
    if (member.voter) {
      const bool self = member.id == settings_.node;
      const bool present = self || is_present(member.id);
      const bool full = self ? !takes_writes() : present && peer(member.id).report.full;
      any_full = any_full || full;
      balance += present && !full ? 1 : -1;
    }
  }
  return any_full && balance <= 0;
}

bool Driver::takes_entries() const {
  return takes_writes() || (env_.log.bounds().over_limit && group_lacks_room());
}

/// A node that is far behind is spared what would fill its disk for good.
bool Driver::would_drop_entries(NodeId id) const {
  const Report& report = peer(id).report;
  return report.full &&
         (report.log_end + settings_.in_sync_bytes < applied_.offset || !group_lacks_room());
}

bool Driver::is_fit() const {
  const bool disk_hangs = syncing_ && now_ - sync_began_ > seconds(10);
  return takes_writes() && !disk_hangs && !leaving_ && !has_lost_entries();
}

std::string Driver::waiting_for() const {
  if (indexing_) {
    return "the existing commit log to be indexed";
  }
  if (has_lost_entries()) {
    return "a leader to send the entries that this node has lost";
  }
  if (const std::string lacking = found_batches_ ? missing_capabilities() : ""; !lacking.empty()) {
    return "a majority that can read its log; " + lacking;
  }
  if (live_leader() != 0) {
    return !takes_writes()          ? "space on its disk"
           : members().list.empty() ? "a copy of the leader's log"
                                    : "";
  }
  std::string absent;
  bool group_exists = false;
  for (const auto& [id, other] : peers_) {
    if (std::string problem = problem_of(id); !problem.empty() && other.rejects_us) {
      return "an operator: " + problem;
    }
    group_exists |= is_present(id) && other.group != 0;
    if (id != settings_.node && !is_present(id) &&
        (state_.group == 0 ? settings_.peers.contains(id) : members().is_voter(id))) {
      absent += fmt::format(
          "{}node {} at {}", absent.empty() ? "; no contact with " : ", ", id, address_of(id));
    }
  }
  if (state_.group != 0) {
    const std::string lacking = missing_capabilities();
    return "a majority to elect a leader" + absent + (lacking.empty() ? "" : "; " + lacking);
  }
  if (group_exists && settings_.auto_rejoin) {
    return "a leader of its group to add it; if a majority of the disks is lost, see `tenon raft "
           "force-alone`";
  }
  if (group_exists) {
    return fmt::format("`tenon raft add` of node {} at {}: its peers have a group",
                       settings_.node,
                       address_of(settings_.node));
  }
  if (settings_.auto_init && env_.log.bounds().end == 0) {
    return "all of its peers to run with empty stores, or `tenon raft init` on the one with "
           "messages" +
           absent;
  }
  return "`tenon raft init`" + absent;
}

View Driver::view() const {
  const shim::Status status = library_->status();
  const bool leads = status.role == shim::Role::kLeader;
  const Member* self = members().find(settings_.node);
  View view;
  view.has_group = state_.group != 0;
  view.lacks_room = group_lacks_room();
  const char* const state = state_.group == 0                       ? "waiting"
                            : members().list.empty()                ? "joining"
                            : self == nullptr                       ? "removed"
                            : !self->voter                          ? "learner"
                            : leads                                 ? "leader"
                            : status.role == shim::Role::kCandidate ? "candidate"
                                                                    : "follower";
  view.term = status.term;
  view.leader = live_leader();
  view.waiting_for = waiting_for();
  view.details = {{"node", std::to_string(settings_.node)},
                  {"state", state},
                  {"group", state_.group == 0 ? "" : fmt::format("{:016x}", state_.group)},
                  {"term", std::to_string(status.term)},
                  {"leader", view.leader == 0 ? "" : std::to_string(view.leader)},
                  {"commit", std::to_string(applied_.index)},
                  {"last_index", std::to_string(index_.last())},
                  {"voters", id_list(members(), true)},
                  {"learners", id_list(members(), false)},
                  {"registered", env_.broker.is_registered() ? "yes" : "no"},
                  {"waiting_for", view.waiting_for}};
  if (const std::string lacking = missing_capabilities(); !lacking.empty()) {
    view.details.emplace_back("must_not_be_master", lacking);
  }
  if (const auto damaged_at = unsent_.at(env_.log)) {
    view.details.emplace_back("damaged_at", std::to_string(*damaged_at));
  }
  for (const Member& member : members().list) {
    if (member.id == settings_.node || (!leads && member.id != view.leader)) {
      continue;
    }
    const Peer& other = peer(member.id);
    View::Peer& out = view.peers.emplace_back();
    out.id = member.id;
    out.address = address_of(member.id);
    out.acked = leads ? acked_offset(member.id).value_or(0) : index_.end();
    if (leads && library_->matched(member.id) == 0) {  // it has not responded to this leader
      out.acked = std::min(other.report.log_end, index_.end());
    }
    const std::uint64_t end = leads ? index_.end() : other.report.log_end;
    out.lag_bytes = end - std::min(end, std::max(out.acked, index_.start()));
    const bool in_sync = leads ? is_in_sync(member.id)
                               : out.lag_bytes <= settings_.in_sync_bytes &&
                                     other.lag.ticks(now_) <= seconds(kInSyncSeconds);
    if (is_present(member.id)) {
      out.state = in_sync ? TENON_PEER_IN_SYNC : TENON_PEER_CATCHING_UP;
    } else {
      out.state = problem_of(member.id).empty() ? TENON_PEER_CONNECTING : TENON_PEER_REFUSED;
    }
    out.silent_ms =
        other.heard == 0 ? -1 : static_cast<std::int64_t>((now_ - other.heard) * 1000 / seconds(1));
    out.leader = !leads;
    out.learner = !member.voter;
  }
  return view;
}

}  // namespace tenon::raft

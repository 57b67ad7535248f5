// Heartbeats show only that a leader runs. One that clients cannot find, or whose entries do not
// arrive, gives way if another node could do better, and only then.
#include "driver.h"

#include "tenon/abi/host.h"

#include <fmt/format.h>

#include <algorithm>

namespace tenon::raft {

namespace {

/// Longer than two nodes differ in noticing that all name servers have gone, or are back.
constexpr std::uint32_t kUnregisteredSeconds = 5;
constexpr std::uint32_t kStalledSeconds = 3;
/// The others have elected one of themselves by then, also after a split vote.
constexpr std::uint32_t kAbstainedTimeouts = 6;

/// Also if the other connection to it fails again and again.
bool is_heard(const Peer& peer, Tick now, Tick within) {
  return peer.heard != 0 && now - peer.heard <= within;
}

}  // namespace

/// The library remembers a leader until an election, and a learner never begins one.
NodeId Driver::live_leader() const {
  const auto id = static_cast<NodeId>(library_->status().leader);
  if (id == 0 || id == settings_.node) {
    return id;
  }
  const Peer& leader = peer(id);
  const Tick silence = now_ - leader.heard_leading;
  const bool gone = silence > std::max(seconds(2), Tick{2} * settings_.election_ticks) ||
                    (leader.lost && silence > seconds(1));
  return gone ? 0 : id;
}

/// A node that was removed while it was away learns of that only by being rejected.
bool Driver::is_outsider() const {
  if (members().find(settings_.node) == nullptr) {
    return true;
  }
  bool rejected = false;
  for (const Member& member : members().list) {
    const bool rejects = peer(member.id).rejects_us && !problem_of(member.id).empty();
    if (!rejects && is_present(member.id) && peer(member.id).group == state_.group) {
      return false;
    }
    rejected = rejected || rejects;
  }
  return rejected && live_leader() == 0;
}

/// Once a tick.
void Driver::watch_peers() {
  const shim::Status status = library_->status();
  if (status.leader != 0) {
    abstain_until_ = 0;
  }
  const bool new_term = std::exchange(watched_term_, status.term) != status.term;
  unregistered_ticks_ = new_term ? 0 : unregistered_ticks_;
  for (const Member& member : members().list) {
    Peer& other = peers_[member.id];
    if (new_term) {
      other.lag = Lag(now_);
      other.stall_detector = StallDetector(now_);
      other.stalled = false;
    }
    if (led_term_ == 0) {
      other.lag.observe(now_, index_.last(), other.report.last_index);
    } else if (member.id != settings_.node) {
      watch_follower(member.id, other);
    }
  }
  if (led_term_ != 0 && keeps(Rule::kYieldWhenStalled)) {
    step_down_if_stalled();
  }
}

void Driver::watch_follower(NodeId id, Peer& follower) {
  const std::uint64_t matched = library_->matched(id);
  const Report& report = follower.report;
  follower.lag.observe(now_, matched, index_.last());
  // Another leader would wait for the same disk.
  const bool syncing = report.last_term == led_term_ && report.last_index > matched;
  const bool own_trouble = (syncing || !report.fit) && keeps(Rule::kTellDiskFromLink);
  const bool lacks = matched < index_.last() && is_heard(follower, now_, seconds(2));
  follower.stall_detector.observe(now_,
                                  lacks && !own_trouble,
                                  report.last_index + matched,
                                  keeps(Rule::kCountArrivingBytes) ? report.arriving : 0);
  const bool stalled = follower.stall_detector.stalled_ticks(now_) >
                       std::max(seconds(kStalledSeconds), Tick{2} * settings_.election_ticks);
  if (!std::exchange(follower.stalled, stalled) && stalled) {
    env_.broker.log(TENON_LOG_WARN,
                    fmt::format("heartbeats reach node {} at {} and entries do not; does the "
                                "network drop large packets (MTU)?",
                                id,
                                address_of(id)));
  }
}

/// No follower can get the whole log, so there is no hand-over. With the longest log this node would
/// win the election again, so it stays out of it.
void Driver::step_down_if_stalled() {
  std::size_t voters = 0;
  std::size_t others = 0;
  std::size_t reached = 0;
  for (const Member& member : members().list) {
    voters += member.voter ? 1U : 0U;
    if (member.voter && is_heard(peer(member.id), now_, seconds(2))) {
      ++others;
      reached += peer(member.id).stalled ? 0U : 1U;
    }
  }
  const std::size_t majority = voters / 2 + 1;
  if (reached + 1 < majority && others >= majority) {
    env_.broker.log(TENON_LOG_WARN, "the entries of this leader reach no majority; stepping down");
    library_->step_down();
    if (keeps(Rule::kAbstainAfterYielding)) {
      abstain_until_ = now_ + Tick{kAbstainedTimeouts} * settings_.election_ticks;
    }
    run();
  }
}

/// Once a tick, while leading. @return true if it has begun to hand over
bool Driver::transfer_if_unregistered() {
  const bool others_are_found =
      std::any_of(members().list.begin(), members().list.end(), [&](const Member& m) {
        return m.voter && is_present(m.id) && peer(m.id).report.registered;
      });
  if (env_.broker.is_registered() || (!others_are_found && keeps(Rule::kStayIfNobodyIsFound)) ||
      !keeps(Rule::kYieldWhenUnregistered)) {
    unregistered_ticks_ = 0;
    return false;
  }
  const NodeId to =
      ++unregistered_ticks_ > seconds(kUnregisteredSeconds) ? best_successor() : NodeId{0};
  if (to == 0 || (!peer(to).report.registered && keeps(Rule::kStayIfNobodyIsFound))) {
    return false;
  }
  env_.broker.log(
      TENON_LOG_WARN,
      fmt::format("this leader reaches no name server, so clients cannot find it; node {} does",
                  to));
  unregistered_ticks_ = 0;
  begin_handover(to);
  return true;
}

}  // namespace tenon::raft

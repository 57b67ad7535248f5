// A node that has lost entries which it may have acknowledged is still part of the majority that
// made them safe. So it votes as if it had them and does not stand for election, until a leader has
// made its log that good again (Alagappan et al., "Protocol-Aware Recovery for Consensus-Based
// Storage"). It erases nothing before a leader sends something in its place.
#include "codec.h"
#include "driver.h"

#include "tenon/abi/host.h"
#include "tenon/base/check.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace tenon::raft {

bool Driver::can_refetch() const {
  return members().list.empty() ||
         std::any_of(members().list.begin(), members().list.end(), [this](const Member& member) {
           return member.voter && member.id != settings_.node;
         });
}

void Driver::note_loss(EntryId lost, const std::string& reason) {
  env_.broker.log(TENON_LOG_ERROR,
                  fmt::format("{}; this node does not lead, and votes only for a node that has all "
                              "that it acknowledged, until it has {} from a leader",
                              reason,
                              state_.needs_base ? "a new copy of the log" : "these entries again"));
  state_.lost = std::max(state_.lost, lost);
  save_state();
}

/// Goes on as a member without entries. The commit log stays readable until a base replaces it.
void Driver::request_new_log(const std::string& reason) {
  if (!can_refetch()) {
    throw Failure(TENON_CORRUPT,
                  reason +
                      ", and the group has no other voter; to found a new group on this store, "
                      "delete its directory plugins/tenon.replication.raft");
  }
  if (led_term_ != 0) {
    end_leadership(state_.term);
  }
  drain_workers();
  state_.needs_base = true;
  note_loss(std::max(last_entry_id(), acknowledged_.tip), reason);
  damage_.clear();
  if (library_) {
    restart_library();
  } else {
    forget_log();
  }
}

void Driver::forget_log() {
  TENON_CHECK(state_.needs_base && led_term_ == 0, "a node forgets a log that it still uses");
  index_.forget();
  checkpoint_.reset();
  applied_ = {};
  commit_ = 0;
}

bool Driver::try_recover_from(const std::exception& failure) {
  if (!index_.damaged() || !can_refetch() || stopped_) {
    return false;
  }
  request_new_log(failure.what());
  return true;
}

void Driver::check_lost_entries() {
  if (!damage_.empty()) {
    request_new_log(std::exchange(damage_, {}));
  }
  if (!has_lost_entries()) {
    return;
  }
  // Whatever this node acknowledged in that term, the term's leader has.
  const Report& leader = peer(static_cast<NodeId>(library_->status().leader)).report;
  if (state_.lost.index == EntryId::kUnknown && leader.last_term == state_.lost.term) {
    state_.lost.index = leader.last_index;
  }
  if (acknowledged_.tip >= state_.lost && !state_.needs_base) {
    env_.broker.log(TENON_LOG_WARN, "this node has all its entries again and votes as usual");
    env_.files.sync(Acknowledged::kFile);
    state_.lost = {};
    cut_log();  // a crash may have left a tail, which was kept meanwhile
    save_state();
  }
}

bool Driver::must_abstain(const Message& m) const {
  return has_lost_entries() && keeps(Rule::kAbstainAfterLoss) &&
         (m.type == Type::kTimeoutNow ||
          (m.asks_for_vote() && EntryId{m.log_term, m.index} < state_.lost));
}

}  // namespace tenon::raft

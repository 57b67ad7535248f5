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

void Driver::note_loss(EntryId lost, const std::string& reason) {
  node_.env.broker.log(
      TENON_LOG_ERROR,
      fmt::format("{}; this node does not lead, and votes only for a node that has all "
                  "that it acknowledged, until it has {} from a leader",
                  reason,
                  node_.state.needs_base ? "a new copy of the log" : "these entries again"));
  node_.state.lost = std::max(node_.state.lost, lost);
  node_.save_state();
}

/// Goes on as a member without entries. The commit log stays readable until a base replaces it.
void Driver::request_new_log(const std::string& reason) {
  if (!node_.can_refetch()) {
    throw Failure(TENON_CORRUPT,
                  reason +
                      ", and the group has no other voter; to found a new group on this store, "
                      "delete its directory plugins/tenon.replication.raft");
  }
  if (node_.led_term != 0) {
    end_leadership(node_.state.term);
  }
  applier_.drain_workers();
  node_.state.needs_base = true;
  note_loss(std::max(node_.last_entry_id(), writer_.acknowledged().tip), reason);
  node_.damage.clear();
  if (node_.library) {
    restart_library();
  } else {
    forget_log();
  }
}

void Driver::forget_log() {
  TENON_CHECK(node_.state.needs_base && node_.led_term == 0,
              "a node forgets a log that it still uses");
  node_.index.forget();
  applier_.forget();
}

bool Driver::try_recover_from(const std::exception& failure) {
  if (!node_.index.damaged() || !node_.can_refetch() || stopped_) {
    return false;
  }
  request_new_log(failure.what());
  return true;
}

void Driver::check_lost_entries() {
  if (!node_.damage.empty()) {
    request_new_log(std::exchange(node_.damage, {}));
  }
  if (!node_.has_lost_entries()) {
    return;
  }
  // Whatever this node acknowledged in that term, the term's leader has.
  const Report& leader = peers_.of(static_cast<NodeId>(node_.library->status().leader)).report;
  if (node_.state.lost.index == EntryId::kUnknown && leader.last_term == node_.state.lost.term) {
    node_.state.lost.index = leader.last_index;
  }
  if (writer_.acknowledged().tip >= node_.state.lost && !node_.state.needs_base) {
    node_.env.broker.log(TENON_LOG_WARN, "this node has all its entries again and votes as usual");
    node_.env.files.sync(Acknowledged::kFile);
    node_.state.lost = {};
    if (node_.keeps(Rule::kCutTailAfterRefetch)) {
      writer_.cut_log();  // a crash may have left a tail, which was kept meanwhile
    }
    node_.save_state();
  }
}

bool Driver::must_abstain(const Message& m) const {
  return node_.has_lost_entries() && node_.keeps(Rule::kAbstainAfterLoss) &&
         (m.type == Type::kTimeoutNow ||
          (m.asks_for_vote() && EntryId{m.log_term, m.index} < node_.state.lost));
}

}  // namespace tenon::raft

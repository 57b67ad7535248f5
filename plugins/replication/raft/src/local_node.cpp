#include "local_node.h"

#include <algorithm>
#include <utility>

namespace tenon::raft {

LocalNode::LocalNode(Settings given, Environment environment)
    : settings(std::move(given)),
      env(environment),
      index(env.files, index_options()),
      state_file_(env.files,
                  "state",
                  settings.state_slot_bytes,
                  keeps(Rule::kCopyState) ? kStateCopyFile : "") {}

EntryIndex::Options LocalNode::index_options() const {
  return {env.log.segment_bytes(),
          settings.cached_entries,
          settings.index_growth_bytes,
          keeps(Rule::kGuardIndexCuts),
          keeps(Rule::kRollOverWithoutSync)};
}

void LocalNode::save_state() {
  state_file_.save(state.encode());
  unsynced_copies = true;
}

void LocalNode::save_vote(const shim::Status& status) {
  if (status.term != state.term || status.vote != state.vote) {
    state.term = status.term;
    state.vote = static_cast<NodeId>(status.vote);
    state_file_.write(state.encode());
    unsynced_copies = true;
    if (keeps(Rule::kSyncVote)) {
      state_file_.sync();
    }
  }
}

bool LocalNode::can_refetch() const {
  return members().list.empty() ||
         std::any_of(members().list.begin(), members().list.end(), [this](const Member& member) {
           return member.voter && member.id != settings.node;
         });
}

bool LocalNode::takes_writes() const {
  return now >= full_until && env.log.bounds().writable;
}

}  // namespace tenon::raft

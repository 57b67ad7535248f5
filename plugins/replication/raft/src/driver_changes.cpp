// Changes of the broker's state. They are opaque here and take effect in the order of the log.
//
// An empty change is Raft's read index: the leader numbers its heartbeats, followers return the last
// number that they have seen, and nothing is stored. Followers of wire 1 return none; where the
// majority needs one of them, an empty entry does the same.
#include "codec.h"
#include "driver.h"

#include "tenon/abi/host.h"
#include "tenon/base/check.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <utility>

namespace tenon::raft {

bool Driver::propose_change() {
  Change& change = changes_.front();
  if (!change.body.view.empty()) {
    Entry entry{.kind = Kind::kChange};
    if (!propose_body(entry, change.body)) {
      return false;
    }
    tokens_[entry.index] = change.token;
  } else if (is_majority([this](NodeId id) { return is_present(id) && wire_of(id) >= 2; })) {
    confirmations_.push_back({change, index_.last(), ++heartbeat_});
    library_->ping();
  } else {
    Entry entry;
    if (!library_->propose(entry)) {
      return false;
    }
    confirmations_.push_back({change, entry.index, 0});
  }
  changes_.pop_front();
  return true;
}

void Driver::apply_change(const StoredEntry& entry) {
  const auto token = tokens_.find(entry.index);
  auto status = std::make_shared<std::int32_t>(TENON_OK);
  const auto work = [this, entry, status, value = token == tokens_.end() ? 0 : token->second] {
    auto body = entry.read_body(env_.files);
    if (!body) {
      *status = TENON_CORRUPT;
      return;
    }
    try {
      env_.broker.apply({entry.start, value, Bytes::of(std::move(*body))});
    } catch (const Failure& failure) {
      if (*status = failure.status(); *status != TENON_FULL) {
        throw;
      }
    }
  };
  TENON_CHECK(!applying_ && entry.index <= commit_,
              "a change is applied before its commit, or beside another");
  applying_ = true;
  env_.workers.offload(Workers::kApply, work, [this, entry, status, resets = resets_] {
    applying_ = false;
    if (resets != resets_) {
      return;
    }
    if (*status == TENON_OK) {
      TENON_CHECK(entry.index == applied_.index + 1, "entries are applied out of order");
      applied_ = {entry.index, entry.end()};
      changed_bytes_ += entry.length;
      tokens_.erase(entry.index);
      apply_again_ = 0;
    } else if (*status == TENON_CORRUPT) {
      request_new_log("a committed change in the Raft log is damaged");
    } else {
      if (apply_again_ == 0) {
        env_.broker.log(TENON_LOG_ERROR, "a committed change waits for space on this node's disk");
      }
      apply_again_ = now_ + seconds(1);
      full_until_ = apply_again_ + 1;
    }
  });
}

bool Driver::confirm() {
  if (confirmations_.empty()) {
    return false;
  }
  TENON_CHECK(led_term_ != 0, "a node that does not lead confirms its leadership");
  const Confirmation& oldest = confirmations_.front();
  const auto follows = [&](NodeId id) {
    return oldest.heartbeat == 0 || peer(id).echoed >= EntryId{led_term_, oldest.heartbeat} ||
           !keeps(Rule::kConfirmLeadership);
  };
  // A later entry that is committed proves it too.
  if (applied_.index < oldest.after || (applied_.index == oldest.after && !is_majority(follows))) {
    return false;
  }
  env_.workers.offload(
      Workers::kApply, [this, change = oldest.change] { env_.broker.apply(change); }, [] {});
  confirmations_.pop_front();
  return true;
}

void Driver::note_heartbeat(const Message& m) {
  if (m.type == Type::kHeartbeat && m.term >= library_->status().term) {
    heard_heartbeat_ = std::max(heard_heartbeat_, {m.term, m.reject_hint});
  } else if (m.type == Type::kHeartbeatResponse) {
    EntryId& echoed = peers_[m.from].echoed;
    echoed = std::max(echoed, {m.term, m.reject_hint});
  }
}

void Driver::number_heartbeat(Message& m) const {
  if (m.type == Type::kHeartbeat) {
    m.reject_hint = heartbeat_;
  } else if (m.type == Type::kHeartbeatResponse && m.term == heard_heartbeat_.term) {
    m.reject_hint = heard_heartbeat_.index;
  }
}

/// Of the voters other than `without`. This node agrees.
bool Driver::is_majority(const std::function<bool(NodeId)>& agrees, NodeId without) const {
  int balance = 0;
  for (const Member& member : members().list) {
    if (member.voter && member.id != without) {
      balance += member.id == settings_.node || agrees(member.id) ? 1 : -1;
    }
  }
  return balance > 0;
}

}  // namespace tenon::raft

#include "applier.h"

#include "codec.h"
#include "log_entries.h"

#include "tenon/abi/host.h"
#include "tenon/base/check.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <utility>

namespace tenon::raft {

/// Gives the broker the stored state and the changes that were applied after it.
/// @return why the index is of no use, or nothing
std::string Applier::recover_index() {
  const Position from = checkpoints_.position();
  const Log::Bounds bounds = node_.env.log.bounds();
  if (checkpoints_.exists()) {
    checkpoints_.restore();
  } else if (checkpoints_.saved().position.index != 0) {
    return "this node has no sound copy of the group's topics and offsets";
  }
  applied_ = from;
  try {
    node_.index.recover(from.index, [&](const StoredEntry& entry) {
      if (entry.end() > bounds.end) {
        return false;
      }
      if (entry.index > checkpoints_.saved().position.index) {
        // The storage's own check covers only the bodies of messages.
        return !node_.keeps(Rule::kVerifyAtRecovery) ||
               is_intact(node_.env.log, node_.env.files, entry);
      }
      if (entry.kind == Kind::kChange) {
        const auto body = entry.read_body(node_.env.files);
        if (!body) {
          return false;
        }
        if (node_.keeps(Rule::kReplayChanges)) {
          node_.env.broker.replay(*body);
        }
        checkpoints_.count_change(entry);
      }
      applied_ = {entry.index, entry.end()};
      return true;
    });
  } catch (const Failure& failure) {
    if (!node_.index.damaged()) {
      throw;
    }
    return failure.what();
  }
  if (node_.index.start() > writer_.acknowledged().first_segment) {
    return "the oldest Raft index file is missing";
  }
  if (applied_.offset > bounds.end) {
    return fmt::format("offset {} is committed, but the commit log ends at {}",
                       checkpoints_.saved().position.offset,
                       bounds.end);
  }
  return {};
}

void Applier::infer_commit() {
  commit_ = std::max(commit_, applied_.index);
  // The stored members are committed. Vote requests pass that on: a voter that takes itself for a
  // learner may have the longest log, and nobody is elected until it campaigns.
  if (node_.keeps(Rule::kCommitStoredMemberChange)) {
    commit_ = std::max(commit_, std::min(node_.members().index, node_.index.last()));
  }
  // A leader proposes a member change only when the one before is committed. Without this a node
  // could campaign with a list that is two changes old, whose majority need not meet the current.
  std::uint64_t previous_change = 0;
  for (std::uint64_t i = commit_ + 1;
       i <= node_.index.last() && node_.keeps(Rule::kCommitEarlierMemberChange);
       ++i) {
    if (node_.index.at(i).changes_members()) {
      commit_ = std::max(commit_, std::exchange(previous_change, i));
    }
  }
}

/// The index ends at this position, and the broker has its state.
void Applier::begin_at(Position position) {
  applied_ = position;
  commit_ = position.index;
  checkpoints_.save(position);
  writer_.save_acknowledged(node_.last_entry_id());
  checkpoints_.mark_running(position);
}

/// Before the log is replaced: what workers still report of it is ignored.
void Applier::drain_workers() {
  for (const auto lane : {Workers::kSync, Workers::kRead, Workers::kApply, Workers::kSave}) {
    node_.env.workers.drain(lane);
  }
  ++node_.resets;
  published_ = 0;
  apply_again_ = 0;
}

void Applier::forget() {
  checkpoints_.forget();
  applied_ = {};
  commit_ = 0;
}

bool Applier::apply() {
  const std::uint64_t published = published_;
  while (!applying_ && applied_.index < commit_) {
    const StoredEntry entry = node_.index.at(applied_.index + 1);
    if (entry.term > 1) {  // the first term is the log that the group was founded on
      node_.env.log.note_written_by_group(entry.start);
    }
    if (entry.kind == Kind::kChange) {
      publish();  // the broker dispatches up to the place of the change first
      if (node_.now >= apply_again_) {
        apply_change(entry);
      }
      break;
    }
    // Those up to members().index came with a base, or were applied before a restart.
    if (entry.changes_members() && entry.index > node_.members().index) {
      apply_members(entry);
    }
    if (!node_.damage.empty()) {
      break;
    }
    applied_ = {entry.index, entry.end()};
  }
  publish();
  return published_ != published;
}

void Applier::apply_change(const StoredEntry& entry) {
  const auto token = tokens_.find(entry.index);
  auto status = std::make_shared<std::int32_t>(TENON_OK);
  const auto work = [this, entry, status, value = token == tokens_.end() ? 0 : token->second] {
    auto body = entry.read_body(node_.env.files);
    if (!body) {
      *status = TENON_CORRUPT;
      return;
    }
    try {
      node_.env.broker.apply({entry.start, value, Bytes::of(std::move(*body))});
    } catch (const Failure& failure) {
      if (*status = failure.status(); *status != TENON_FULL) {
        throw;
      }
    }
  };
  TENON_CHECK(!applying_ && entry.index <= commit_,
              "a change is applied before its commit, or beside another");
  applying_ = true;
  node_.env.workers.offload(Workers::kApply, work, [this, entry, status, resets = node_.resets] {
    applying_ = false;
    if (resets != node_.resets) {
      return;
    }
    if (*status == TENON_OK) {
      TENON_CHECK(entry.index == applied_.index + 1, "entries are applied out of order");
      applied_ = {entry.index, entry.end()};
      checkpoints_.count_change(entry);
      tokens_.erase(entry.index);
      apply_again_ = 0;
    } else if (*status == TENON_CORRUPT) {
      on_damage_("a committed change in the Raft log is damaged");
    } else {
      if (apply_again_ == 0) {
        node_.env.broker.log(TENON_LOG_ERROR,
                             "a committed change waits for space on this node's disk");
      }
      apply_again_ = node_.now + node_.seconds(1);
      node_.full_until = apply_again_ + 1;
    }
  });
}

void Applier::apply_members(const StoredEntry& entry) {
  const auto body = entry.read_body(node_.env.files);
  if (!body) {
    node_.damage = "a committed member change in the Raft log is damaged";
    return;
  }
  node_.state.members = Reader(*body).members();
  node_.state.members.index = entry.index;
  node_.save_state();
  node_.library->change_members(entry);
  const char* what = entry.kind == Kind::kAddLearner ? "joins as a learner"
                     : entry.kind == Kind::kPromote  ? "is a voter"
                                                     : "is removed";
  node_.env.broker.log(TENON_LOG_INFO, fmt::format("node {} {}", entry.node, what));
  // A node can be elected with its own removal in its log. The library would go on, then panic.
  if (node_.led_term != 0 && !node_.members().is_voter(node_.settings.node) &&
      node_.keeps(Rule::kStepDownWhenRemoved)) {
    node_.library->step_down();
  }
}

void Applier::publish() {
  if (published_ < applied_.index) {
    published_ = applied_.index;
    node_.library->applied(published_);
    node_.env.broker.committed(applied_.offset);
  }
}

}  // namespace tenon::raft

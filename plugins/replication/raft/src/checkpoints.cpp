#include "checkpoints.h"

#include "codec.h"

#include "tenon/abi/host.h"
#include "tenon/base/check.h"

#include <algorithm>
#include <memory>
#include <utility>

namespace tenon::raft {

namespace {

constexpr std::uint32_t kAppliedSlotBytes = 512;

/// A position at the end of a segment still needs that segment's index file: the next one may not be
/// synced yet.
std::uint64_t last_byte_of(const Position& position) {
  return position.offset - std::min<std::uint64_t>(position.offset, 1);
}

}  // namespace

Checkpoints::Checkpoints(LocalNode& node, LogWriter& writer)
    : node_(node),
      writer_(writer),
      applied_file_(node.env.files, "applied", kAppliedSlotBytes) {}

std::optional<std::string> Checkpoints::read_applied_file() {
  std::optional<std::string> applied;
  try {
    applied = applied_file_.load();
  } catch (const Failure& failure) {
    if (failure.status() != TENON_CORRUPT) {
      throw;
    }
    node_.env.broker.log(TENON_LOG_WARN, "the Raft file 'applied' is damaged and is rewritten");
  }
  return applied;
}

void Checkpoints::load(const std::optional<std::string>& applied) {
  saved_ = applied ? AppliedState::decode(*applied) : AppliedState{};
  if (node_.state.format == NodeState::kFormat && !node_.state.needs_base) {
    checkpoint_ = Checkpoint::load(node_.env.files);
  }
  if (checkpoint_ && checkpoint_->position.index > saved_.position.index) {
    saved_.position = checkpoint_->position;
  }
}

/// Of a directory of format 1, where the broker's own files have the state.
void Checkpoints::make_first() {
  BrokerState own = node_.env.broker.export_state();
  if (!own.bytes.empty() && (own.sound || !node_.can_refetch())) {
    checkpoint_ = {saved_.position, std::move(own.bytes)};
    checkpoint_->save(node_.env.files);
  }
}

void Checkpoints::restore() {
  checkpoint_bytes_ = checkpoint_->state.size();
  const std::string state = std::exchange(checkpoint_->state, {});
  if (node_.keeps(Rule::kRestoreCheckpoint)) {
    node_.env.broker.import_state(state);
  }
}

void Checkpoints::mark_running(Position applied) {
  saved_ = {applied, false};
  // The other slot may be ahead, or say that the node has stopped.
  for (int slot = 0; slot < 2; ++slot) {
    write_applied_file(saved_);
  }
}

void Checkpoints::save(Position applied) {
  std::string state = node_.env.broker.export_state().bytes;
  checkpoint_bytes_ = state.size();
  changed_bytes_ = 0;
  Checkpoint{applied, std::move(state)}.save(node_.env.files);
  checkpoint_ = {applied, {}, true};
}

/// A start replays the changes since the checkpoint, so retention keeps their segments.
bool Checkpoints::is_due(Position applied) const {
  if (!checkpoint_) {
    return false;
  }
  const Position& at = checkpoint_->position;
  const std::uint64_t segment_bytes = node_.env.log.segment_bytes();
  return !checkpoint_->has_copy ||
         last_byte_of(at) / segment_bytes < last_byte_of(applied) / segment_bytes ||
         applied.index > at.index + node_.settings.checkpoint_entries ||
         changed_bytes_ > std::max(node_.settings.checkpoint_bytes, checkpoint_bytes_);
}

void Checkpoints::save_in_background(Position applied) {
  const bool moved = applied.index > saved_.position.index;
  const bool due = is_due(applied);
  if (saving_ || !(moved || due || node_.unsynced_copies)) {
    return;
  }
  auto stored_bytes = std::make_shared<std::optional<std::uint64_t>>();
  const auto work = [this, position = applied, moved, due, stored_bytes] {
    node_.env.files.sync(Acknowledged::kFile);
    if (node_.keeps(Rule::kCopyState)) {
      node_.env.files.sync(kStateCopyFile);
    }
    if (moved) {
      applied_file_.save(AppliedState{position, false}.encode());
    }
    try {
      if (due) {
        const Checkpoint checkpoint{position, node_.env.broker.export_state().bytes};
        checkpoint.save(node_.env.files);
        *stored_bytes = checkpoint.state.size();
      }
    } catch (const Failure& failure) {
      if (failure.status() != TENON_FULL) {  // else the old one serves until there is space
        throw;
      }
    }
  };
  const auto done =
      [this, position = applied, changed = changed_bytes_, resets = node_.resets, stored_bytes] {
        saving_ = false;
        if (resets != node_.resets) {
          return;
        }
        saved_.position = position;
        if (*stored_bytes) {
          checkpoint_ = {position, {}, true};
          checkpoint_bytes_ = **stored_bytes;
          TENON_CHECK(changed <= changed_bytes_,
                      "a checkpoint covers changes that were not applied");
          changed_bytes_ -= changed;
        }
      };
  saving_ = true;
  node_.unsynced_copies = false;
  node_.env.workers.offload(Workers::kSave, work, done);
}

std::uint64_t Checkpoints::compact_index(std::uint64_t log_start) {
  const Position at = checkpoint_ ? checkpoint_->position : Position{};
  const std::uint64_t replayed_from =
      node_.keeps(Rule::kKeepIndexAtSegmentEnd) ? last_byte_of(at) : at.offset;
  auto expired = node_.index.compact(std::min(log_start, replayed_from));
  if (!expired.empty()) {
    writer_.write_acknowledged(writer_.acknowledged().tip);
    const auto remove = [this, names = std::move(expired)] {
      if (node_.keeps(Rule::kSyncBeforeRemovingIndex)) {
        node_.env.files.sync(Acknowledged::kFile);  // it names the first file that must exist
      }
      for (const std::string& name : names) {
        node_.env.files.remove(name);
      }
    };
    node_.env.workers.offload(Workers::kSave, remove, [] {});
  }
  return std::min(replayed_from, node_.index.last_segment());
}

}  // namespace tenon::raft

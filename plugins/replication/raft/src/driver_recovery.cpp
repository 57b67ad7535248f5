#include "codec.h"
#include "driver.h"
#include "log_entries.h"

#include "tenon/abi/host.h"
#include "tenon/abi/storage_types.h"
#include "tenon/base/check.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>

namespace tenon::raft {

namespace {
constexpr std::uint32_t kAppliedSlotBytes = 512;
constexpr const char* kStartOver =
    "to found a new group on this store, delete its directory plugins/tenon.replication.raft; to "
    "rejoin, remove the node from the group and add it with an empty store and a new node id";
}  // namespace

Driver::Driver(Settings settings, Environment environment)
    : settings_(std::move(settings)),
      env_(environment),
      state_file_(env_.files,
                  "state",
                  settings_.state_slot_bytes,
                  keeps(Rule::kCopyState) ? kStateCopyFile : ""),
      applied_file_(env_.files, "applied", kAppliedSlotBytes),
      index_(env_.files, index_options()),
      timeout_ticks_(settings_.election_ticks) {
  const auto state = state_file_.load();
  std::optional<std::string> applied;
  try {
    applied = applied_file_.load();
  } catch (const Failure& failure) {
    if (failure.status() != TENON_CORRUPT) {
      throw;
    }
    env_.broker.log(TENON_LOG_WARN, "the Raft file 'applied' is damaged and is written anew");
  }
  if (state) {
    state_ = NodeState::decode(*state);
  }
  if (state_.group == 0 && state_.node != settings_.node) {
    require(state || !applied, "the Raft file 'state' is missing; replace this node");
    state_.node = settings_.node;
    state_.disk = env_.broker.random() | 1;
    save_state();
  }
  if (settings_.name_of(state_.node) == settings_.node) {
    settings_.node = state_.node;
  } else {
    throw Failure(
        TENON_CONFLICT,
        fmt::format("this store belongs to Raft node {}, but the configuration says node = {}",
                    state_.node,
                    settings_.node));
  }
  if (state_.group != 0) {
    saved_ = applied ? AppliedState::decode(*applied) : AppliedState{};
    if (state_.format == NodeState::kFormat && !state_.needs_base) {
      checkpoint_ = Checkpoint::load(env_.files);
    }
    if (checkpoint_ && checkpoint_->position.index > saved_.position.index) {
      saved_.position = checkpoint_->position;
    }
    env_.log.set_visible_limit(saved_.position.offset);
    env_.log.set_floor(0);
    env_.log.await_written_by_group();  // the storage recovers before the index does
  }
}

EntryIndex::Options Driver::index_options() const {
  return {env_.log.segment_bytes(),
          settings_.cached_entries,
          settings_.index_growth_bytes,
          keeps(Rule::kGuardIndexCuts),
          keeps(Rule::kRollOverWithoutSync)};
}

void Driver::recover(bool storage_was_clean) {
  // A release that writes format 1 does not keep the file up to date.
  const auto acknowledged = state_.format == 1 ? std::nullopt : Acknowledged::load(env_.files);
  acknowledged_ = acknowledged.value_or(Acknowledged{{state_.term, EntryId::kUnknown}, UINT64_MAX});
  if (!acknowledged) {
    env_.files.create(Acknowledged::kFile, std::string(acknowledged_.encode().size(), '\0'));
  }
  if (state_.group == 0) {
    index_.clear();  // of an `init` that did not finish
    applied_file_.save(saved_.encode());
    save_acknowledged({});
    state_.format = NodeState::kFormat;
    env_.broker.committed(env_.log.bounds().end);
    start_library();
    return;
  }
  if (state_.needs_base) {
    env_.broker.log(TENON_LOG_WARN, "this node waits for a new copy of the log from a leader");
  } else {
    recover_log(acknowledged.has_value(), storage_was_clean);
  }
  env_.log.note_written_by_group(index_.start_after_term(1).value_or(UINT64_MAX));
  if (state_.needs_base) {
    env_.broker.import_state({});
  }
  retain();
  const Log::Bounds bounds = env_.log.bounds();
  env_.broker.committed(std::clamp(saved_.position.offset, bounds.min, bounds.end));
  start_library();
}

/// Of a directory of format 1, where the broker's own files have the state.
void Driver::make_first_checkpoint() {
  BrokerState own = env_.broker.export_state();
  if (!own.bytes.empty() && (own.sound || !can_refetch())) {
    checkpoint_ = {saved_.position, std::move(own.bytes)};
    checkpoint_->save(env_.files);
  }
}

/// Gives the broker the stored state and the changes that were applied after it.
/// @return why the index is of no use, or nothing
std::string Driver::recover_index() {
  const Position from = checkpoint_ ? checkpoint_->position : Position{};
  const Log::Bounds bounds = env_.log.bounds();
  if (checkpoint_) {
    checkpoint_bytes_ = checkpoint_->state.size();
    const std::string state = std::exchange(checkpoint_->state, {});
    if (keeps(Rule::kRestoreCheckpoint)) {
      env_.broker.import_state(state);
    }
  } else if (saved_.position.index != 0) {
    return "this node has no sound copy of the group's topics and offsets";
  }
  applied_ = from;
  try {
    index_.recover(from.index, [&](const StoredEntry& entry) {
      if (entry.end() > bounds.end) {
        return false;
      }
      if (entry.index > saved_.position.index) {
        // The storage's own check covers only the bodies of messages.
        return !keeps(Rule::kVerifyAtRecovery) || is_intact(env_.log, env_.files, entry);
      }
      if (entry.kind == Kind::kChange) {
        const auto body = entry.read_body(env_.files);
        if (!body) {
          return false;
        }
        if (keeps(Rule::kReplayChanges)) {
          env_.broker.replay(*body);
        }
        changed_bytes_ += entry.length;
      }
      applied_ = {entry.index, entry.end()};
      return true;
    });
  } catch (const Failure& failure) {
    if (!index_.damaged()) {
      throw;
    }
    return failure.what();
  }
  if (index_.start() > acknowledged_.first_segment) {
    return "the oldest Raft index file is missing";
  }
  if (applied_.offset > bounds.end) {
    return fmt::format("offset {} is committed, but the commit log ends at {}",
                       saved_.position.offset,
                       bounds.end);
  }
  return {};
}

void Driver::recover_log(bool knows_acknowledged, bool storage_was_clean) {
  if (state_.format == 1 && saved_.position.index != 0) {
    make_first_checkpoint();
  }
  if (const Log::Bounds bounds = env_.log.bounds();
      checkpoint_ && saved_.position.offset < bounds.min) {
    throw Failure(TENON_CORRUPT,
                  fmt::format("offset {} is committed, but the commit log spans {} to {}; {}",
                              saved_.position.offset,
                              bounds.min,
                              bounds.end,
                              kStartOver));
  }
  state_.format = NodeState::kFormat;
  if (const std::string damage = recover_index(); !damage.empty()) {
    request_new_log(damage);
    return;
  }
  const bool lost_committed = applied_.index < saved_.position.index;
  if (lost_committed || (knows_acknowledged && last_entry_id() < acknowledged_.tip)) {
    const std::string damage = fmt::format(
        "the log is damaged: entries that were synced are lost from offset {} on", index_.end());
    if (can_refetch()) {
      note_loss(acknowledged_.tip, damage);
    } else if (lost_committed) {
      request_new_log(damage);
    } else {
      env_.broker.log(TENON_LOG_ERROR, damage + ", and the group has no other voter");
    }
  }
  // Only a crash leaves records that are in no entry. Others were acknowledged by somebody else.
  if (env_.log.bounds().end > index_.end() && (saved_.stopped || storage_was_clean) &&
      !has_lost_entries()) {
    throw Failure(
        TENON_CONFLICT,
        fmt::format("the commit log was written to outside the Raft group, from offset {} on; {}",
                    index_.end(),
                    kStartOver));
  }
  env_.log.set_visible_limit(applied_.offset);
  cut_log();
  sync_everything();
  save_state();
  saved_ = {applied_, false};
  for (int slot = 0; slot < 2; ++slot) {  // neither may go on saying that the node has stopped
    applied_file_.save(saved_.encode());
  }
}

void Driver::start_library() {
  TENON_CHECK(led_term_ == 0 && ready_batches_.empty(),
              "raft-rs starts with the role or the readies of its last instance");
  commit_ = std::max(commit_, applied_.index);
  // The stored members are committed. Vote requests pass that on: a voter that takes itself for a
  // learner may have the longest log, and nobody is elected until it campaigns.
  if (keeps(Rule::kCommitStoredMemberChange)) {
    commit_ = std::max(commit_, std::min(members().index, index_.last()));
  }
  // A leader proposes a member change only when the one before is committed. Without this a node
  // could campaign with a list that is two changes old, whose majority need not meet the current.
  std::uint64_t previous_change = 0;
  for (std::uint64_t i = commit_ + 1; i <= index_.last() && keeps(Rule::kCommitEarlierMemberChange);
       ++i) {
    if (index_.at(i).changes_members()) {
      commit_ = std::max(commit_, std::exchange(previous_change, i));
    }
  }
  shim::Options options{};
  options.id = settings_.node;
  options.term = state_.term;
  options.vote = state_.vote;
  options.commit = commit_;
  options.applied = applied_.index;
  options.message_bytes = settings_.entry_bytes;
  options.election_ticks = settings_.election_ticks;
  options.inflight = settings_.inflight;
  library_.emplace(options, members(), index_, env_.broker);
  if (members().is_voter(settings_.node) && full_until_ <= now_ &&
      std::count_if(members().list.begin(), members().list.end(), [](const Member& m) {
        return m.voter;
      }) == 1) {
    library_->campaign();  // nobody to wait for
  }
}

void Driver::restart_library() {
  if (led_term_ != 0) {
    end_leadership(state_.term);
  }
  if (state_.needs_base) {
    forget_log();
  }
  cut_log();
  sync_everything();
  ready_batches_.clear();
  start_library();
}

/// Removes the bytes that no entry describes. Nobody was told of them.
void Driver::cut_log() {
  if (state_.group != 0 && !has_lost_entries() && env_.log.bounds().end > index_.end()) {
    env_.log.truncate(index_.end());
  }
}

/// Before the log is replaced: what workers still report of it is ignored.
void Driver::drain_workers() {
  for (const auto lane : {Workers::kSync, Workers::kRead, Workers::kApply, Workers::kSave}) {
    env_.workers.drain(lane);
  }
  ++resets_;
  published_ = 0;
  apply_again_ = 0;
}

void Driver::stop() {
  stopped_ = true;
  if (operation_) {
    std::exchange(operation_, {})->command.respond(TENON_CLOSED, "the broker is stopping");
  }
  if (led_term_ != 0) {
    end_leadership(state_.term);
  }
  drain_workers();
  if (state_.group != 0 && !state_.needs_base) {
    sync_everything();
    env_.files.sync(Acknowledged::kFile);
    applied_file_.save(AppliedState{applied_, true}.encode());
  }
}

void Driver::abandon() {
  stopped_ = true;
  if (operation_) {
    std::exchange(operation_, {})
        ->command.respond(TENON_CLOSED, "the node has failed; see its log");
  }
  env_.broker.close_gate(state_.term);
  if (library_) {
    cut_log();  // or the next start would take these bytes for somebody else's
  }
}

void Driver::install_base() {
  require(base_.has_value() && base_->start % env_.log.segment_bytes() == 0,
          "a base does not begin with a segment");
  env_.broker.log(
      env_.log.bounds().end == 0 ? TENON_LOG_INFO : TENON_LOG_WARN,
      fmt::format(
          "copying the log of node {} from offset {}; it does not continue ours, which ends at {}",
          base_->from,
          base_->start,
          index_.end()));
  sync_everything();
  drain_workers();
  const Position base{base_->index, base_->start};
  state_.members = base_->members;
  state_.lost = std::max(state_.lost, {base_->log_term, base.index});
  state_.needs_base = true;
  if (keeps(Rule::kMarkReset)) {
    save_state();
  }
  index_.clear();
  env_.log.reset(base.offset);
  env_.broker.import_snapshot(base_->payload.view);
  index_.restart(base.index, base_->log_term, base.offset);
  begin_at(base);
  commit_ = base.index;
  state_.lost = state_.lost > last_entry_id() ? state_.lost : EntryId{};
  state_.needs_base = false;
  state_.format = NodeState::kFormat;
  save_state();
  env_.log.set_visible_limit(base.offset);
}

/// The index ends at this position, and the broker has its state.
void Driver::begin_at(Position position) {
  applied_ = position;
  save_checkpoint(env_.broker.export_state().bytes);
  save_acknowledged(last_entry_id());
  saved_ = {position, false};
  for (int slot = 0; slot < 2; ++slot) {  // the other one may be ahead
    applied_file_.save(saved_.encode());
  }
}

/// Makes the log of a plain store the entries of term 1. On a worker, which owns the index files
/// until it is done: a node that holds data joins no group meanwhile.
void Driver::index_existing_log() {
  TENON_CHECK(!indexing_ && state_.group == 0, "the index files would have two writers");
  indexing_ = true;
  env_.log.set_floor(0);
  auto indexed = std::make_shared<Position>();
  auto error = std::make_shared<std::string>();
  const auto work = [this, indexed, error] {
    try {
      const Log::Bounds bounds = env_.log.bounds();
      EntryIndex index(env_.files, index_options());
      index.restart(1, 1, bounds.min);
      while (index.end() < bounds.end && !stopped_) {
        Entry entry = next_log_entry(
            env_.log, index.end(), bounds.end, settings_.entry_bytes, [](std::uint64_t) {
              return true;
            });
        entry.index = index.last() + 1;
        entry.term = 1;
        index.append(entry, {});
      }
      for (const std::string& name : index.take_dirty()) {
        env_.files.sync(name);
      }
      env_.log.flush(bounds.end);
      *indexed = {index.last(), index.end()};
    } catch (const Failure& failure) {
      *error = failure.what();
    }
  };
  env_.workers.offload(Workers::kRead, work, [this, indexed, error] {
    indexing_ = false;
    if (!error->empty()) {
      env_.log.set_floor(TENON_NO_LIMIT);
      env_.broker.log(TENON_LOG_ERROR, "no group was formed: " + *error);
      if (operation_) {
        std::exchange(operation_, {})->command.respond(TENON_CORRUPT, *error);
      }
      return;
    }
    index_.recover(indexed->index, [](const StoredEntry&) { return false; });
    Members first;
    for (const auto& [id, address] : settings_.peers) {
      const bool self = id == settings_.node;
      first.list.push_back({id, self ? state_.disk : peer(id).disk, address, self, !self});
    }
    bootstrap_group(std::move(first), *indexed);
  });
}

}  // namespace tenon::raft

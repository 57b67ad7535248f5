// An entry counts as stored when its bytes and its index record are both synced. The two syncs run
// side by side, and the leader sends an entry while its own copy is still being synced.
#include "driver.h"

#include "codec.h"
#include "log_entries.h"

#include "tenon/abi/host.h"
#include "tenon/base/check.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace tenon::raft {

void Driver::tick() {
  ++now_;
  if ((!leaving_ && now_ >= abstain_until_) || led_term_ != 0) {
    library_->tick(timeout_ticks_);
  }
  // A successor must know of a full disk before it leads, or it may hand the leadership back.
  const bool fit = is_fit();
  if (std::exchange(was_fit_, fit) != fit || now_ % std::max<Tick>(seconds(1) / 2, 1) == 0) {
    send_reports();
  }
  if (now_ % seconds(1) == 0 && state_.group != 0) {
    save_in_background();
  }
  run();
  watch_peers();
  log_missing_capabilities();
  leader_tick();
}

void Driver::run() {
  try {
    if (told_to_lead_) {
      appended_ = env_.broker.take_backlog(changes_);
    }
    while (step_once()) {
    }
    check_lost_entries();
  } catch (const Failure& failure) {
    if (failure.status() != TENON_FULL) {
      throw;
    }
    // The library cannot be told that a write failed. Nothing of it was acknowledged, so it is
    // enough to start the library again from what is stored.
    if (full_until_ + seconds(10) < now_ || full_until_ == 0) {
      env_.broker.log(
          TENON_LOG_ERROR,
          fmt::format("this node takes no entries until there is space: {}", failure.what()));
    }
    full_until_ = now_ + seconds(1);
    restart_library();
  }
  bodies_.clear();
  base_.reset();
  start_sync();
  announce();
}

bool Driver::step_once() {
  const shim::Status status = observe_role();
  if (status.has_ready) {
    handle_ready(status);
    return true;
  }
  if (!ready_batches_.empty() && ready_batches_.front().writes <= synced_) {
    complete_ready_batches();
    return true;
  }
  return apply() || confirm() || propose() || advance_handover(status) || advance_operation() ||
         auto_init();
}

shim::Status Driver::observe_role() {
  const shim::Status status = library_->status();
  const bool leads = status.role == shim::Role::kLeader;
  if (led_term_ != 0 && (!leads || status.term != led_term_)) {
    env_.broker.log(TENON_LOG_INFO, fmt::format("no longer the leader of term {}", led_term_));
    end_leadership(status.term);
  }
  if (leads && led_term_ == 0) {
    TENON_CHECK(!told_to_lead_ && !handover_ && changes_.empty() && tokens_.empty(),
                "a new leader has work left from an earlier term");
    env_.broker.log(TENON_LOG_INFO, fmt::format("elected leader of term {}", status.term));
    led_term_ = status.term;
    proposed_ = appended_ = index_.end();
  }
  if (timeout_drawn_for_ != std::pair(status.term, status.role)) {
    timeout_drawn_for_ = {status.term, status.role};
    timeout_ticks_ = settings_.election_ticks +
                     static_cast<std::uint32_t>(env_.broker.random() % settings_.election_ticks);
  }
  return status;
}

/// Offsets are used again after a cut, so nobody may still wait for one when the commit moves on.
void Driver::end_leadership(std::uint64_t term) {
  TENON_CHECK(led_term_ != 0, "a node that does not lead ends its leadership");
  if (keeps(Rule::kCloseGate)) {
    env_.broker.close_gate(term);
  }
  led_term_ = 0;
  told_to_lead_ = serving_ = found_batches_ = announced_valid_ = false;
  changes_.clear();
  tokens_.clear();
  confirmations_.clear();
  handover_.reset();
  if (keeps(Rule::kCutUnproposed)) {
    cut_log();
  }
}

void Driver::handle_ready(const shim::Status& status) {
  const shim::Ready ready = library_->ready();
  if (status.term != state_.term || status.vote != state_.vote) {
    state_.term = status.term;
    state_.vote = static_cast<NodeId>(status.vote);
    state_file_.write(state_.encode());
    unsynced_copies_ = true;
    if (keeps(Rule::kSyncVote)) {
      state_file_.sync();
    }
  }
  if (ready.base != 0) {
    install_base();
  }
  if (ready.entries.count != 0) {
    write_entries(ready);
  }
  library_->advance();
  commit_ = std::max(commit_, ready.commit);

  if (ready_batches_.empty() || ready_batches_.back().writes != writes_) {
    ready_batches_.push_back({.writes = writes_, .messages = {}});
  }
  ready_batches_.back().number = ready.number;
  for (const shim::Message& raw : ready.messages) {
    Message message = Consensus::translate(raw);
    if (has_lost_entries() && keeps(Rule::kAbstainAfterLoss) && message.asks_for_vote()) {
      continue;
    }
    number_heartbeat(message);
    // The response to a heartbeat promises nothing, and a slow disk must not look like a dead node.
    if ((raw.flags & shim::kAfterSync) != 0 && message.type != Type::kHeartbeatResponse &&
        keeps(Rule::kRespondAfterSync)) {
      ready_batches_.back().messages.push_back(std::move(message));
    } else {
      send(std::move(message));
    }
  }
  // At once, because batches that a cut has synced must not vouch for entries that come later.
  complete_ready_batches();
}

void Driver::write_entries(const shim::Ready& ready) {
  if (const std::uint64_t first = ready.entries.first->index; first <= index_.last()) {
    env_.broker.log(
        TENON_LOG_INFO,
        fmt::format("the leader replaces the uncommitted entries {} to {}", first, index_.last()));
    sync_everything();
    env_.workers.drain(Workers::kRead);
    save_acknowledged({index_.at(first - 1).term, first - 1});
    index_.cut(first - 1);
    cut_log();
  }
  if (has_lost_entries() && env_.log.bounds().end > index_.end()) {
    env_.log.truncate(index_.end());  // kept until a leader has something in its place
  }
  ++writes_;
  for (const Entry& entry : ready.entries) {
    const auto found = bodies_.find({entry.index, entry.term});
    const bool received = found != bodies_.end();  // a leader's own records are in its log already
    const std::string_view body = received ? found->second.view : std::string_view();
    if (received && entry.kind == Kind::kData) {
      env_.log.append(entry.start, body, 0);
    } else if (received && entry.kind == Kind::kFiller) {
      const std::string head = filler_head(entry.length);
      env_.log.append(entry.start, head, entry.length - static_cast<std::uint32_t>(head.size()));
    }
    index_.append(entry, body);
  }
  env_.log.request_flush(index_.end());
}

void Driver::complete_ready_batches() {
  while (!ready_batches_.empty() && ready_batches_.front().writes <= synced_) {
    ReadyBatch batch = std::move(ready_batches_.front());
    ready_batches_.pop_front();
    library_->persisted(batch.number);
    for (Message& message : batch.messages) {
      send(std::move(message));
    }
  }
}

void Driver::start_sync() {
  if (syncing_ || synced_ == writes_) {
    return;
  }
  TENON_CHECK(synced_ < writes_, "more writes are synced than were made");
  syncing_ = true;
  sync_began_ = now_;
  env_.workers.offload(
      Workers::kSync,
      [this, names = index_.take_dirty(), end = index_.end()] {
        for (const std::string& name : names) {
          if (keeps(Rule::kSyncIndex)) {
            env_.files.sync(name);
          }
        }
        env_.log.flush(end);
      },
      [this, writes = writes_, synced = last_entry_id()] {
        TENON_CHECK(syncing_, "a sync ends that has not begun");
        syncing_ = false;
        if (writes > synced_) {
          synced_ = writes;
          write_acknowledged(synced);
        }
      });
}

void Driver::sync_everything() {
  env_.workers.drain(Workers::kSync);
  for (const std::string& name : index_.take_dirty()) {
    env_.files.sync(name);
  }
  env_.log.flush(index_.end());
  synced_ = writes_;
  write_acknowledged(last_entry_id());
}

bool Driver::apply() {
  const std::uint64_t published = published_;
  while (!applying_ && applied_.index < commit_) {
    const StoredEntry entry = index_.at(applied_.index + 1);
    if (entry.term > 1) {  // the first term is the log that the group was founded on
      env_.log.note_written_by_group(entry.start);
    }
    if (entry.kind == Kind::kChange) {
      publish();  // the broker dispatches up to the place of the change first
      if (now_ >= apply_again_) {
        apply_change(entry);
      }
      break;
    }
    // Those up to members().index came with a base, or were applied before a restart.
    if (entry.changes_members() && entry.index > members().index) {
      apply_members(entry);
    }
    if (!damage_.empty()) {
      break;
    }
    applied_ = {entry.index, entry.end()};
  }
  publish();
  return published_ != published;
}

void Driver::apply_members(const StoredEntry& entry) {
  const auto body = entry.read_body(env_.files);
  if (!body) {
    damage_ = "a committed member change in the Raft log is damaged";
    return;
  }
  state_.members = Reader(*body).members();
  state_.members.index = entry.index;
  save_state();
  library_->change_members(entry);
  const char* what = entry.kind == Kind::kAddLearner ? "joins as a learner"
                     : entry.kind == Kind::kPromote  ? "is a voter"
                                                     : "is removed";
  env_.broker.log(TENON_LOG_INFO, fmt::format("node {} {}", entry.node, what));
  // A node can be elected with its own removal in its log. The library would go on, then panic.
  if (led_term_ != 0 && !members().is_voter(settings_.node) && keeps(Rule::kStepDownWhenRemoved)) {
    library_->step_down();
  }
}

void Driver::publish() {
  if (published_ < applied_.index) {
    published_ = applied_.index;
    library_->applied(published_);
    env_.broker.committed(applied_.offset);
  }
}

bool Driver::propose() {
  if (!told_to_lead_ || (handover_ && handover_->phase != Handover::Phase::kDraining)) {
    return false;
  }
  TENON_CHECK(led_term_ != 0, "the broker is master on a node that does not lead");
  const std::uint64_t limit = changes_.empty() ? appended_ : changes_.front().position;
  if (proposed_ < limit) {
    // With two batches waiting for the disk a third would not be stored sooner: gather more.
    if (writes_ - synced_ >= 2 && limit - proposed_ < settings_.entry_bytes && changes_.empty()) {
      return false;
    }
    Entry entry = next_log_entry(
        env_.log, proposed_, limit, settings_.entry_bytes / 2, [this](std::uint64_t offset) {
          return env_.broker.batch_ends_at(offset);
        });
    if (!library_->propose(entry)) {
      return false;
    }
    TENON_CHECK(entry.start == proposed_ && entry.end() <= limit,
                "a proposed entry leaves a gap or passes the place of a change");
    proposed_ = entry.end();
    return true;
  }
  return !changes_.empty() && propose_change();
}

bool Driver::propose_body(Entry& entry, const Bytes& body) {
  entry.length = static_cast<std::uint32_t>(body.view.size());
  entry.crc = crc_of(body.view);
  if (!library_->propose(entry)) {
    return false;
  }
  bodies_[{entry.index, entry.term}] = body;
  return true;
}

void Driver::announce() {
  if (led_term_ != 0 && !told_to_lead_ && index_.at(applied_.index).term == led_term_) {
    told_to_lead_ = true;
    env_.broker.lead(led_term_);
  }
  if (!told_to_lead_) {
    const NodeId leader = led_term_ != 0 ? NodeId{0} : live_leader();
    const bool outsider = is_outsider();
    const std::string& address = peer(leader).report.broker_address;
    if (!announced_valid_ || announced_ != std::tie(state_.term, leader, address, outsider)) {
      if (leader != 0 && leader != std::get<NodeId>(announced_)) {
        env_.broker.log(TENON_LOG_INFO,
                        fmt::format("following node {} in term {}", leader, state_.term));
      }
      announced_ = {state_.term, leader, address, outsider};
      announced_valid_ = true;
      env_.broker.follow(state_.term, leader, address, outsider);
    }
    if (progress_) {
      env_.broker.import_progress(progress_->payload.view);
    }
  }
  progress_.reset();
}

void Driver::serving(std::uint64_t term) {
  if (told_to_lead_ && term == led_term_) {
    serving_ = true;
    found_batches_ = false;
    for (const Member& member : members().list) {
      connected(member.id);
    }
  }
}

}  // namespace tenon::raft

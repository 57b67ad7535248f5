#include "driver.h"

#include "codec.h"

#include "tenon/abi/host.h"
#include "tenon/base/check.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace tenon::raft {

void Driver::tick() {
  ++node_.now;
  if ((!leaving_ && node_.now >= abstain_until_) || node_.led_term != 0) {
    node_.library->tick(timeout_ticks_);
  }
  // A successor must know of a full disk before it leads, or it may hand the leadership back.
  const bool fit = is_fit();
  const std::uint8_t rank = succession_.doubt().rank;
  const bool new_rank = std::exchange(reported_rank_, rank) != rank;
  if (std::exchange(was_fit_, fit) != fit || new_rank ||
      node_.now % std::max<Tick>(node_.seconds(1) / 2, 1) == 0) {
    send_reports();
  }
  if (node_.now % node_.seconds(1) == 0 && node_.state.group != 0) {
    retain();
    checkpoints_.save_in_background(applier_.applied());
  }
  run();
  watch_peers();
  succession_.tick();
  guard_.log_missing_capabilities();
  leader_tick();
}

void Driver::run() {
  try {
    if (leadership_) {
      leadership_->take_backlog();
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
    if (node_.full_until + node_.seconds(10) < node_.now || node_.full_until == 0) {
      node_.env.broker.log(
          TENON_LOG_ERROR,
          fmt::format("this node takes no entries until there is space: {}", failure.what()));
    }
    node_.full_until = node_.now + node_.seconds(1);
    restart_library();
  }
  writer_.drop_bodies();
  base_.reset();
  writer_.start_sync();
  announce();
}

bool Driver::step_once() {
  const shim::Status status = observe_role();
  if (status.has_ready) {
    handle_ready(status);
    return true;
  }
  if (writer_.has_synced_batch()) {
    complete_ready_batches();
    return true;
  }
  return applier_.apply() || (leadership_ && leadership_->step(status)) || advance_operation() ||
         auto_init();
}

shim::Status Driver::observe_role() {
  const shim::Status status = node_.library->status();
  const bool leads = status.role == shim::Role::kLeader;
  if (node_.led_term != 0 && (!leads || status.term != node_.led_term)) {
    node_.env.broker.log(TENON_LOG_INFO,
                         fmt::format("no longer the leader of term {}", node_.led_term));
    end_leadership(status.term);
  }
  if (leads && node_.led_term == 0) {
    node_.env.broker.log(TENON_LOG_INFO, fmt::format("elected leader of term {}", status.term));
    node_.led_term = status.term;
    leadership_.emplace(node_, writer_, applier_, peers_, sender_);
  }
  if (timeout_drawn_for_ != std::pair(status.term, status.role)) {
    timeout_drawn_for_ = {status.term, status.role};
    timeout_ticks_ =
        node_.settings.election_ticks +
        static_cast<std::uint32_t>(node_.env.broker.random() % node_.settings.election_ticks);
  }
  return status;
}

/// Offsets are used again after a cut, so nobody may still wait for one when the commit moves on.
void Driver::end_leadership(std::uint64_t term) {
  TENON_CHECK(node_.led_term != 0, "a node that does not lead ends its leadership");
  if (node_.keeps(Rule::kCloseGate)) {
    node_.env.broker.close_gate(term);
  }
  node_.led_term = 0;
  leadership_.reset();
  applier_.forget_tokens();
  guard_.set_serving(false);
  announced_valid_ = false;
  if (node_.keeps(Rule::kCutUnproposed)) {
    writer_.cut_log();
  }
}

void Driver::handle_ready(const shim::Status& status) {
  const shim::Ready ready = node_.library->ready();
  node_.save_vote(status);
  if (ready.base != 0) {
    install_base();
  }
  if (ready.entries.count != 0) {
    writer_.write_entries(ready);
  }
  node_.library->advance();
  applier_.commit_up_to(ready.commit);

  writer_.begin_batch(ready.number);
  for (const shim::Message& raw : ready.messages) {
    Message message = Consensus::translate(raw);
    if (holds_back(message)) {
      continue;
    }
    number_heartbeat(message);
    message.force = leadership_ && leadership_->is_handover_forced();
    // The response to a heartbeat promises nothing, and a slow disk must not look like a dead node.
    if ((raw.flags & shim::kAfterSync) != 0 && message.type != Type::kHeartbeatResponse &&
        node_.keeps(Rule::kRespondAfterSync)) {
      writer_.hold_until_synced(std::move(message));
    } else {
      sender_.send(std::move(message));
    }
  }
  // At once, because batches that a cut has synced must not vouch for entries that come later.
  complete_ready_batches();
}

/// Whether a message of the library is dropped. The library repeats these kinds.
bool Driver::holds_back(const Message& m) {
  if (m.type == Type::kBase && m.term == node_.led_term && succession_.holds_back_base(m.to)) {
    node_.library->base_sent(m.to, false);
    return true;
  }
  return (m.asks_for_vote() && node_.has_lost_entries() && node_.keeps(Rule::kAbstainAfterLoss)) ||
         (m.type == Type::kPreVote && succession_.holds_back_campaign());
}

void Driver::complete_ready_batches() {
  while (writer_.has_synced_batch()) {
    for (Message& message : writer_.complete_batch()) {
      sender_.send(std::move(message));
    }
  }
}

void Driver::announce() {
  if (leadership_) {
    leadership_->tell_broker();
  }
  if (!told_to_lead()) {
    const NodeId leader = node_.led_term != 0 ? NodeId{0} : peers_.live_leader();
    const bool outsider = peers_.is_outsider();
    const std::string& address = peers_.of(leader).report.broker_address;
    if (!announced_valid_ || announced_ != std::tie(node_.state.term, leader, address, outsider)) {
      if (leader != 0 && leader != std::get<NodeId>(announced_)) {
        node_.env.broker.log(TENON_LOG_INFO,
                             fmt::format("following node {} in term {}", leader, node_.state.term));
      }
      announced_ = {node_.state.term, leader, address, outsider};
      announced_valid_ = true;
      node_.env.broker.follow(node_.state.term, leader, address, outsider);
    }
    if (progress_) {
      node_.env.broker.import_progress(progress_->payload.view);
    }
  }
  progress_.reset();
}

void Driver::serving(std::uint64_t term) {
  if (told_to_lead() && term == node_.led_term) {
    leadership_->begin_serving();
    guard_.set_serving(true);
  }
}

/// The storage deletes old segments by its own rules, but not what recovery needs, nor, while there
/// is space, what a follower is reading. One that is absent gets a base when it returns.
void Driver::retain() {
  const Log::Bounds bounds = node_.env.log.bounds();
  std::uint64_t floor = checkpoints_.compact_index(bounds.min);
  if (node_.led_term != 0 && bounds.writable && !node_.env.log.short_of_space()) {
    for (const Member& member : node_.members().list) {
      if (peers_.is_present(member.id) && peers_.of(member.id).report.fit) {
        floor = std::min(floor, peers_.acked_offset(member.id).value_or(0));
      }
    }
  }
  node_.env.log.set_floor(floor);
}

}  // namespace tenon::raft

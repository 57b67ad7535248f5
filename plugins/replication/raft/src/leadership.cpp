#include "leadership.h"

#include "codec.h"
#include "log_entries.h"

#include "tenon/abi/host.h"
#include "tenon/base/check.h"

#include <fmt/format.h>

#include <memory>
#include <utility>

namespace tenon::raft {

void Leadership::tell_broker() {
  if (!told_to_lead_ && node_.index.at(applier_.applied().index).term == node_.led_term) {
    told_to_lead_ = true;
    node_.env.broker.lead(node_.led_term);
  }
}

void Leadership::begin_serving() {
  serving_ = true;
  for (const Member& member : node_.members().list) {
    peers_[member.id].needs_progress = true;
  }
}

void Leadership::take_backlog() {
  if (told_to_lead_) {
    appended_ = node_.env.broker.take_backlog(changes_);
  }
}

bool Leadership::propose() {
  if (!told_to_lead_ || (handover_ && handover_->phase != Handover::Phase::kDraining)) {
    return false;
  }
  TENON_CHECK(node_.led_term != 0, "the broker is master on a node that does not lead");
  const std::uint64_t limit = changes_.empty() ? appended_ : changes_.front().position;
  if (proposed_ < limit) {
    // With two batches waiting for the disk a third would not be stored sooner: gather more.
    if (writer_.unsynced_writes() >= 2 && limit - proposed_ < node_.settings.entry_bytes &&
        changes_.empty()) {
      return false;
    }
    Entry entry = next_log_entry(
        node_.env.log,
        proposed_,
        limit,
        node_.settings.entry_bytes / 2,
        [this](std::uint64_t offset) { return node_.env.broker.batch_ends_at(offset); });
    if (!node_.library->propose(entry)) {
      return false;
    }
    TENON_CHECK(entry.start == proposed_ && entry.end() <= limit,
                "a proposed entry leaves a gap or passes the place of a change");
    proposed_ = entry.end();
    return true;
  }
  return !changes_.empty() && propose_change();
}

bool Leadership::propose_body(Entry& entry, const Bytes& body) {
  entry.length = static_cast<std::uint32_t>(body.view.size());
  entry.crc = crc_of(body.view);
  if (!node_.library->propose(entry)) {
    return false;
  }
  writer_.keep_body(entry, body);
  return true;
}

bool Leadership::propose_change() {
  Change& change = changes_.front();
  if (!change.body.view.empty()) {
    Entry entry{.kind = Kind::kChange};
    if (!propose_body(entry, change.body)) {
      return false;
    }
    applier_.keep_token(entry.index, change.token);
  } else {
    confirmations_.push_back({change, node_.index.last(), ++heartbeat_});
    node_.library->ping();
  }
  changes_.pop_front();
  return true;
}

bool Leadership::propose_members(Kind kind, const Member& member) {
  if (!told_to_lead_ || handover_ || node_.library->status().changing_members) {
    return false;
  }
  Members next = node_.members();
  std::erase_if(next.list, [&](const Member& m) { return m.id == member.id; });
  if (kind == Kind::kRemove) {
    next.retired.push_back(member.id);
  } else {
    const auto place = std::partition_point(
        next.list.begin(), next.list.end(), [&](const Member& m) { return m.id < member.id; });
    next.list.insert(place,
                     {member.id,
                      member.disk,
                      member.address,
                      kind == Kind::kPromote,
                      kind == Kind::kAddLearner && member.promote_when_ready});
  }
  Entry entry{.kind = kind, .node = member.id};
  return propose_body(entry, Bytes::of(Writer().members(next).out));
}

bool Leadership::confirm() {
  if (confirmations_.empty()) {
    return false;
  }
  TENON_CHECK(node_.led_term != 0, "a node that does not lead confirms its leadership");
  const Confirmation& oldest = confirmations_.front();
  const auto follows = [&](NodeId id) {
    return peers_.of(id).echoed >= EntryId{node_.led_term, oldest.heartbeat} ||
           !node_.keeps(Rule::kConfirmLeadership);
  };
  // A later entry that is committed proves it too.
  if (applier_.applied().index < oldest.after ||
      (applier_.applied().index == oldest.after && !peers_.is_majority(follows))) {
    return false;
  }
  node_.env.workers.offload(
      Workers::kApply,
      [&broker = node_.env.broker, change = oldest.change] { broker.apply(change); },
      [] {});
  confirmations_.pop_front();
  return true;
}

void Leadership::push_progress(const Bytes& progress) {
  ++progress_pushes_;
  for (const Member& member : node_.members().list) {
    send_progress(member.id, progress);
  }
}

void Leadership::send_progress(NodeId to, const Bytes& progress) {
  if (to == node_.settings.node || !told_to_lead_) {
    return;
  }
  peers_[to].needs_progress = !peers_.is_present(to);
  if (peers_.is_present(to)) {
    Message m;
    m.type = Type::kProgress;
    m.to = to;
    m.term = node_.led_term;
    m.payload = progress;
    sender_.send(std::move(m));
  }
}

/// For followers that may have missed the last push.
void Leadership::refresh_progress() {
  std::vector<NodeId> targets;
  for (const Member& member : node_.members().list) {
    if (peers_.is_present(member.id) && std::exchange(peers_[member.id].needs_progress, false)) {
      targets.push_back(member.id);
    }
  }
  if (targets.empty()) {
    return;
  }
  auto progress = std::make_shared<std::string>();
  node_.env.workers.offload(
      Workers::kApply,
      [&broker = node_.env.broker, progress] { *progress = broker.export_progress(); },
      while_leading([this, progress, targets, pushes = progress_pushes_] {
        if (pushes == progress_pushes_) {  // else they got something newer
          for (const NodeId id : targets) {
            send_progress(id, {progress, *progress});
          }
        }
      }));
}

/// Sends wait instead of failing, so that a hand-over that does not succeed costs only time.
void Leadership::begin_handover(NodeId to, bool forced) {
  TENON_CHECK(node_.led_term != 0 && !handover_,
              "a hand-over begins on a follower or during another");
  node_.env.broker.log(TENON_LOG_INFO, fmt::format("handing over to node {}", to));
  node_.env.broker.pause_gate(true);
  take_backlog();
  handover_ = {
      to, Handover::Phase::kDraining, node_.now + Tick{2} * node_.settings.election_ticks, forced};
}

/// The deadlines let a leader whose disk hangs get rid of its role.
bool Leadership::advance_handover(const shim::Status& status) {
  using Phase = Handover::Phase;
  if (!handover_) {
    return false;
  }
  const bool overdue = node_.now >= handover_->deadline;
  if (handover_->phase == Phase::kDraining) {
    if (!overdue && (proposed_ < appended_ || !changes_.empty() ||
                     applier_.applied().index < node_.index.last())) {
      return false;
    }
    handover_->phase = serving_ ? Phase::kExporting : Phase::kExported;
    handover_->deadline = node_.now + node_.settings.election_ticks;
    if (serving_) {
      auto progress = std::make_shared<std::string>();
      node_.env.workers.offload(
          Workers::kApply,
          [&broker = node_.env.broker, progress] { *progress = broker.export_progress(); },
          while_leading([this, progress] {
            if (handover_ && handover_->phase == Phase::kExporting) {
              push_progress({progress, *progress});
              handover_->phase = Phase::kExported;
            }
          }));
    }
    return true;
  }
  if (handover_->phase == Phase::kExported || (handover_->phase == Phase::kExporting && overdue)) {
    handover_->phase = Phase::kWaiting;
    node_.library->transfer(handover_->to);
    return true;
  }
  if (handover_->phase == Phase::kWaiting && status.transferee == 0) {
    node_.env.broker.log(TENON_LOG_WARN,
                         fmt::format("node {} did not take over in time", handover_->to));
    handover_.reset();
    node_.env.broker.pause_gate(false);
    return true;
  }
  return false;
}

std::function<void()> Leadership::while_leading(std::function<void()> done) const {
  return [&node = node_, term = node_.led_term, call = std::move(done)] {
    if (node.led_term == term) {
      call();
    }
  };
}

}  // namespace tenon::raft

#include "buffers.h"
#include "codec.h"
#include "driver.h"

#include "tenon/abi/host.h"
#include "tenon/base/check.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>

namespace tenon::raft {

namespace {

/// The bytes of the entries in a row. On failure, the entry that could not be read.
struct Payload {
  Bytes bytes;
  std::optional<Entry> failed;
};

Payload load_payload(const Environment& env, const std::vector<StoredEntry>& entries, bool verify) {
  std::size_t room = 0;
  for (const StoredEntry& entry : entries) {
    room += entry.payload_bytes();
  }
  const std::shared_ptr<char[]> buffer = payload_buffers().take(room);
  std::size_t filled = 0;
  const auto add = [&](std::string_view bytes) {
    filled += bytes.copy(buffer.get() + filled, room - filled);
  };
  for (const StoredEntry& entry : entries) {
    bool good = entry.payload_bytes() == 0;
    if (entry.kind == Kind::kData) {
      env.log.read(entry.start, entry.length, [&](std::string_view bytes) {
        add(bytes);
        good = !verify || crc_of(bytes) == entry.crc;
      });
    } else if (const auto body = good ? std::nullopt : entry.read_body(env.files)) {
      add(*body);
      good = true;
    }
    if (!good) {
      return {{}, entry};
    }
  }
  return {{buffer, {buffer.get(), filled}}, std::nullopt};
}

bool has_data(const Message& m) {
  return std::any_of(m.entries.begin(), m.entries.end(), [](const Entry& e) { return e.in_log(); });
}

}  // namespace

std::string Driver::rejection_reason(const Message& m) const {
  if (state_.group != 0 && m.group != 0 && m.group != state_.group) {
    return fmt::format("node {} belongs to another Raft group ({:016x}) than node {} ({:016x})",
                       m.from,
                       m.group,
                       settings_.node,
                       state_.group);
  }
  const Member* member = members().find(m.from);
  const bool other_disk = member != nullptr && member->disk != m.from_disk;
  if (settings_.auto_rejoin && m.group == 0 && (other_disk || members().is_retired(m.from))) {
    return fmt::format(
        "node {} has lost its data, and rejoins only with an empty store, as one of `peers`, and "
        "while no other node runs under its id",
        m.from);
  }
  if (members().is_retired(m.from)) {
    return fmt::format("node {} was removed from the group, and a node id is never used again",
                       m.from);
  }
  if (other_disk) {
    return fmt::format(
        "node {0} has lost its data and must not vote under its old id: remove node {0}, then add "
        "it under a new id",
        m.from);
  }
  return {};
}

std::string Driver::receive(const Message& m) {
  if (receive_joining(m)) {
    return {};
  }
  Peer& sender = peers_[m.from];
  if (std::string why = rejection_reason(m); !why.empty()) {
    sender.problem = why;
    sender.rejects_us = false;
    sender.problem_seen = now_;
    return why;
  }
  const bool is_new =
      !is_present(m.from) || sender.disk != m.from_disk || sender.speaks != m.speaks;
  sender.heard = now_;
  sender.lost = false;
  sender.group = m.group;
  sender.disk = m.from_disk;
  sender.speaks = m.speaks;
  sender.knows_us = m.to_disk == state_.disk;
  if (m.tells_capabilities()) {
    sender.capabilities = m.capabilities;
    sender.capabilities_hold = true;
  }
  if (m.type == Type::kReport) {
    sender.report = m.report;
    if (led_term_ != 0 && !m.report.fit && m.report.last_index < library_->matched(m.from)) {
      library_->forget(m.from);  // it has lost entries and says so
      sender.sent = {};
    }
  } else if (m.to_disk == state_.disk) {
    if (m.type == Type::kHeartbeat || m.type == Type::kAppend || m.type == Type::kBase) {
      sender.heard_leading = now_;
    }
    m.type == Type::kCommand || m.type == Type::kCommandResult ? receive_relayed(m) : step(m);
  }
  if (is_new) {
    send_report(m.from);
  }
  return {};
}

void Driver::step(const Message& m) {
  if (state_.group == 0) {
    // Only a group that has made this very disk a member addresses it.
    if (env_.log.bounds().end != 0) {
      return;
    }
    env_.broker.log(TENON_LOG_INFO, fmt::format("joining group {:016x}", m.group));
    state_.group = m.group;
    save_state();
    env_.log.set_visible_limit(0);
    env_.log.set_floor(0);
  }
  if (m.type == Type::kProgress) {
    if (m.term >= library_->status().term && (!progress_ || m.term >= progress_->term)) {
      progress_ = m;
    }
    return;
  }
  if ((has_data(m) && !takes_entries()) || (m.type == Type::kTimeoutNow && leaving_) ||
      (now_ < full_until_ && (!m.entries.empty() || m.type == Type::kBase))) {
    return;
  }
  if (must_abstain(m) || (m.asks_for_vote() && !missing_capabilities_of(m.from).empty())) {
    return;
  }
  note_heartbeat(m);
  if (m.type == Type::kAppendResponse || m.type == Type::kHeartbeatResponse) {
    step_response(m);
    return;
  }
  if (m.type == Type::kHeartbeat && has_lost_entries() && m.commit > index_.last()) {
    Message without_commit = m;  // the leader does not know of the loss yet
    without_commit.commit = 0;
    library_->step(without_commit);
    return;
  }
  std::string_view rest = m.payload.view;
  for (const Entry& entry : m.entries) {
    bodies_[{entry.index, entry.term}] = {m.payload.owner, rest.substr(0, entry.payload_bytes())};
    rest.remove_prefix(entry.payload_bytes());
  }
  library_->step(m);
  if (m.type == Type::kBase) {
    base_ = m;
    run();  // the library keeps only the position, so no other base may come in between
  }
}

bool Driver::is_busy(NodeId to) const {
  return peer(to).loading != 0 || env_.network.backlog(to) > settings_.entry_bytes;
}

void Driver::step_response(const Message& m) {
  if (m.type == Type::kHeartbeatResponse && is_busy(m.from) && keeps(Rule::kBoundBacklog)) {
    // The library takes each of these for a lost append and sends one more, past its window. An
    // acknowledgement of nothing tells it only that the follower lives.
    Message alive = m;
    alive.type = Type::kAppendResponse;
    alive.index = 0;
    alive.reject = false;
    library_->step(alive);
    return;
  }
  if (m.type == Type::kAppendResponse && m.reject && m.term == led_term_) {
    peers_[m.from].sent.rejected(m.index);
  }
  library_->step(m);
}

void Driver::unreachable(NodeId id) {
  peers_[id].sent = {};
  peers_[id].lost = true;
  peers_[id].capabilities_hold = false;
  library_->unreachable(id);
}

void Driver::rejected_by(NodeId id, const std::string& reason) {
  Peer& other = peers_[id];
  other.problem = reason;
  other.rejects_us = true;
  other.problem_seen = now_;
}

void Driver::send(Message m) {
  if (!m.is_bulk()) {
    transmit(m);
  } else if (m.term != led_term_ && keeps(Rule::kDropAppendsOfLostTerm)) {
    return;  // its bytes may have been cut
  } else if (m.type == Type::kBase) {
    send_base(std::move(m));
  } else {
    send_bulk(std::move(m));
  }
}

void Driver::send_bulk(Message m) {
  Peer& target = peers_[m.to];
  if (keeps(Rule::kSendOnce) && target.sent.trim(m) && m.entries.empty() && is_busy(m.to)) {
    return;  // the responses to what is on its way will tell
  }
  // The library's window counts messages, and a message may be of any size.
  const bool congested =
      target.loading >= 2 * settings_.inflight ||
      env_.network.backlog(m.to) > 2 * settings_.entry_bytes * settings_.inflight;
  if (congested || ((would_drop_entries(m.to) || may_misread_log(m.to)) && has_data(m)) ||
      (!m.entries.empty() && m.index + 1 < index_.first())) {
    target.needs_progress |= m.type == Type::kProgress;
    library_->unreachable(m.to);  // it goes back to what is acknowledged, and trim() skips ahead
    return;
  }
  target.sent.add(m);
  std::vector<StoredEntry> entries;
  entries.reserve(m.entries.size());
  for (const Entry& entry : m.entries) {
    entries.push_back(index_.at(entry.index));
  }
  const bool hot = entries.empty() || (index_.is_recent(entries.front().index) &&
                                       entries.front().start + settings_.hot_bytes >= index_.end());
  auto payload = std::make_shared<Payload>();
  auto finish = [this, payload, m = std::move(m)]() mutable {
    if (!payload->failed) {
      if (m.type == Type::kAppend) {
        m.payload = payload->bytes;
      }
      if (holds_back(m)) {
        peers_[m.to].sent = {};
        library_->unreachable(m.to);
        return;
      }
      transmit(m);
      return;
    }
    library_->unreachable(m.to);
    const Entry& bad = *payload->failed;
    if (m.term != led_term_) {
      return;
    }
    if (!bad.in_log() && bad.index >= index_.first() && can_refetch()) {
      damage_ = "a change in the Raft log is damaged";
      return;
    }
    if (bad.start < env_.log.bounds().min) {
      return;
    }
    if (unsent_.note(env_.log, bad.start, bad.kind == Kind::kData, now_)) {
      env_.broker.log(
          TENON_LOG_ERROR,
          fmt::format(
              "the log is damaged behind offset {} and is not sent to node {}", bad.start, m.to));
    }
    if (bad.kind == Kind::kData) {
      env_.log.report_damage(bad.start, bad.length, bad.crc);
    }
  };
  if (hot && target.loading == 0) {
    // What was written a moment ago is left to the receiver to verify.
    if (entries.empty() || entries.front().index <= commit_) {
      *payload = load_payload(env_, entries, true);
    } else if (const LoadedEntries wanted{
                   now_, entries.front().index, entries.back().index, entries.back().term};
               loaded_ == wanted) {
      payload->bytes = loaded_payload_;
    } else {
      *payload = load_payload(env_, entries, false);
      loaded_ = payload->failed ? LoadedEntries{} : wanted;
      loaded_payload_ = payload->bytes;
    }
    finish();
    return;
  }
  ++target.loading;
  env_.workers.offload(
      Workers::kRead,
      [this, payload, entries = std::move(entries)] {
        *payload = load_payload(env_, entries, true);
      },
      [&target, finish = std::move(finish)]() mutable {
        TENON_CHECK(target.loading > 0, "more messages are loaded than were asked for");
        --target.loading;
        finish();
      });
}

void Driver::send_base(Message m) {
  if (m.index + 1 != index_.first()) {
    library_->base_sent(m.to, false);
    return;
  }
  m.start = index_.start();
  auto snapshot = std::make_shared<std::optional<std::string>>();
  const auto work = [this, snapshot, start = m.start] {
    try {
      *snapshot = env_.broker.export_snapshot(start);
    } catch (const Failure& failure) {
      env_.broker.log(TENON_LOG_WARN, fmt::format("no base could be made: {}", failure.what()));
    }
  };
  env_.workers.offload(Workers::kApply, work, [this, snapshot, m]() mutable {
    if (m.term != led_term_) {
      return;
    }
    // If retention took the segment meanwhile, the snapshot may lack some of its queues.
    const bool valid = snapshot->has_value() && env_.log.bounds().min <= m.start;
    if (valid) {
      // The library ignores a base that does not name its receiver.
      m.members = members();
      if (!keeps(Rule::kCurrentMembersInBase)) {
        std::erase_if(m.members.list, [&](const Member& member) { return !member.voter; });
      }
      m.payload = Bytes::of(std::move(**snapshot));
      transmit(m);
    }
    if (keeps(Rule::kReportBaseSent)) {
      library_->base_sent(m.to, valid);  // it asks again if the base is lost
    }
  });
}

void Driver::transmit(Message& m) {
  const Member* member = members().find(m.to);
  m.speaks = settings_.wire;
  m.wire = wire_of(m.to);
  m.from = settings_.node;
  m.group = state_.group;
  m.from_disk = state_.disk;
  if (m.tells_capabilities()) {
    m.capabilities = capabilities_.own;
  }
  m.to_disk = member != nullptr ? member->disk : peer(m.to).disk;
  if (const std::string address = address_of(m.to);
      !address.empty() && settings_.name_of(m.to) != name()) {
    env_.network.send(address, m);
  }
}

void Driver::send_reports() {
  for (const Member& member : members().list) {
    peers_.try_emplace(member.id);
  }
  for (const auto& configured : settings_.peers) {
    peers_.try_emplace(configured.first);
  }
  for (const auto& known : peers_) {
    const NodeId id = known.first;
    const bool expected =
        members().list.empty() ? settings_.peers.contains(id) : members().find(id) != nullptr;
    const bool invited = operation_ && operation_->command.verb == Command::Verb::kAdd &&
                         operation_->command.node == id;
    if (id != settings_.node && (expected || invited || is_present(id))) {
      send_report(id);
    }
  }
}

void Driver::send_report(NodeId to) {
  Message m;
  m.to = to;
  m.report = {address_of(settings_.node),
              broker_address_,
              env_.log.bounds().end,
              index_.last(),
              index_.last_term(),
              is_fit(),
              env_.broker.is_registered(),
              !takes_writes(),
              env_.network.arriving(to)};
  transmit(m);
}

void Driver::push_progress(const Bytes& progress) {
  ++progress_pushes_;
  for (const Member& member : members().list) {
    send_progress(member.id, progress);
  }
}

void Driver::send_progress(NodeId to, const Bytes& progress) {
  if (to == settings_.node || !told_to_lead_) {
    return;
  }
  peers_[to].needs_progress = !is_present(to);
  if (is_present(to)) {
    Message m;
    m.type = Type::kProgress;
    m.to = to;
    m.term = led_term_;
    m.payload = progress;
    send(std::move(m));
  }
}

/// For followers that may have missed the last push.
void Driver::refresh_progress() {
  std::vector<NodeId> targets;
  for (const Member& member : members().list) {
    if (is_present(member.id) && std::exchange(peers_[member.id].needs_progress, false)) {
      targets.push_back(member.id);
    }
  }
  if (targets.empty()) {
    return;
  }
  auto progress = std::make_shared<std::string>();
  env_.workers.offload(
      Workers::kApply,
      [this, progress] { *progress = env_.broker.export_progress(); },
      [this, progress, targets, term = led_term_, pushes = progress_pushes_] {
        if (term == led_term_ && pushes == progress_pushes_) {  // else they got something newer
          for (const NodeId id : targets) {
            send_progress(id, {progress, *progress});
          }
        }
      });
}

}  // namespace tenon::raft

// A command is looked at after every step of the loop until it has a result. One runs at a time.
#include "codec.h"
#include "driver.h"

#include "tenon/abi/host.h"
#include "tenon/base/check.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>

namespace tenon::raft {

namespace {

constexpr std::uint32_t kLeaveSeconds = 4;
constexpr std::uint32_t kContactSeconds = 5;
constexpr std::uint32_t kCommandSeconds = 50;

std::pair<std::int32_t, std::string> succeeded(std::string text) {
  return {TENON_OK, std::move(text)};
}

template <class... T>
std::pair<std::int32_t, std::string> failed(std::int32_t status,
                                            fmt::format_string<T...> format,
                                            T&&... values) {
  return {status, fmt::format(format, std::forward<T>(values)...)};
}

}  // namespace

void Driver::command(Command command) {
  if (command.verb == Command::Verb::kLeave) {
    leaving_ = true;
    send_reports();
    if (operation_) {
      std::exchange(operation_, {})->command.respond(TENON_CLOSED, "the broker is stopping");
    }
  } else if (operation_ || leaving_) {
    command.respond(TENON_BUSY,
                    leaving_ ? "the broker is stopping" : "another Raft command is running");
    return;
  }
  operation_ = {std::move(command), now_};
  if (operation_->command.verb == Command::Verb::kAdd &&
      operation_->command.node != settings_.node) {
    send_report(operation_->command.node);
  }
}

Driver::CommandResult Driver::advance_here(Operation& op) {
  switch (op.command.verb) {
    case Command::Verb::kInit:
      return advance_init(op);
    case Command::Verb::kTransfer:
      return advance_transfer(op);
    case Command::Verb::kAdd:
      return advance_add(op);
    case Command::Verb::kPromote:
      return advance_promote(op);
    case Command::Verb::kRemove:
      return advance_remove(op);
    case Command::Verb::kForceAlone:
      return force_alone();
    case Command::Verb::kLeave:
      return advance_leave(op);
  }
  return {};
}

bool Driver::advance_operation() {
  if (!operation_) {
    return false;
  }
  Operation& op = *operation_;
  const bool acted = op.acted;
  CommandResult result = relays(op) ? advance_relay(op) : advance_here(op);
  if (!result && now_ - op.began > seconds(kCommandSeconds)) {
    result = failed(TENON_TIMEOUT,
                    "not done after {} s{}; see `tenon raft status`",
                    kCommandSeconds,
                    op.acted ? ", but it may still take effect" : "");
  }
  if (!result) {
    return op.acted != acted;
  }
  std::exchange(operation_, {})->command.respond(result->first, result->second);
  return true;
}

Driver::CommandResult Driver::not_leader() const {
  if (led_term_ != 0) {
    return {};
  }
  const NodeId leader = live_leader();
  if (leader == 0) {
    return failed(TENON_NOT_LEADER,
                  "there is no leader; node {} waits for {}",
                  settings_.node,
                  waiting_for());
  }
  return failed(TENON_NOT_LEADER,
                "node {} is not the leader; node {} at {} is",
                settings_.node,
                leader,
                peer(leader).report.broker_address);
}

/// A failure, or nothing while the peer may still report, or success if it is empty and free.
Driver::CommandResult Driver::check_can_join(const Operation& op, NodeId id) const {
  const Peer& other = peer(id);
  const std::string problem = problem_of(id);
  if (!problem.empty() && other.problem_seen >= op.began) {
    return failed(TENON_CONFLICT, "{}", problem);
  }
  if (other.heard < op.began || other.report.address.empty()) {
    if (now_ - op.began <= seconds(kContactSeconds)) {
      return {};
    }
    return failed(
        TENON_NOT_READY, "no contact with node {} at {}; start it first", id, address_of(id));
  }
  if (other.group != 0) {
    return failed(TENON_CONFLICT, "node {} already belongs to a group", id);
  }
  if (other.report.log_end != 0) {
    return failed(TENON_CONFLICT,
                  "node {} holds messages that would be discarded; {}",
                  id,
                  op.command.verb == Command::Verb::kInit
                      ? "run init against the one node whose data is to be kept, and give the "
                        "others empty stores"
                      : "give it an empty store");
  }
  return not_capable(id).value_or(succeeded({}));
}

Driver::CommandResult Driver::advance_init(Operation& op) {
  if (op.acted) {
    const bool open = led_term_ != 0 ? serving_ : library_->status().leader != 0;
    const bool complete =
        std::all_of(members().list.begin(), members().list.end(), [&](const Member& m) {
          return m.voter && (m.id == settings_.node || led_term_ == 0 || is_in_sync(m.id));
        });
    if (open && complete) {
      return succeeded("the group is formed");
    }
    if (open && now_ - op.acted_at > seconds(10)) {
      return succeeded(
          "the group is formed; the other nodes are copying the log and become voters when they "
          "have it");
    }
    return {};
  }
  if (state_.group != 0 || indexing_) {
    return failed(TENON_CONFLICT,
                  "node {} {}",
                  settings_.node,
                  indexing_ ? "is forming a group already" : "already belongs to a group");
  }
  Members first;
  CommandResult worst = succeeded({});
  for (const auto& [id, address] : settings_.peers) {
    const bool self = id == settings_.node;
    CommandResult result = self ? succeeded({}) : check_can_join(op, id);
    if (result && result->first == TENON_CONFLICT) {
      return result;  // matters more than a node that is only absent
    }
    if (!result || result->first != TENON_OK) {
      worst = std::move(result);
    }
    first.list.push_back({id, self ? state_.disk : peer(id).disk, address, true, false});
  }
  if (!worst || worst->first != TENON_OK) {
    return worst;
  }
  op.acted = true;
  op.acted_at = now_;
  if (env_.log.bounds().end != 0) {
    index_existing_log();  // the others begin as learners: an empty majority must not outvote it
  } else {
    index_.restart(1, 1, 0);
    bootstrap_group(std::move(first), {1, 0});
  }
  return {};
}

void Driver::bootstrap_group(Members first, Position position) {
  TENON_CHECK(state_.group == 0, "a member of a Raft group founds another");
  begin_at(position);
  state_.group = env_.broker.random() | 1;
  state_.term = 1;
  state_.members = std::move(first);
  state_.members.index = position.index;
  save_state();
  env_.broker.log(TENON_LOG_INFO,
                  fmt::format("founded group {:016x} at offset {}", state_.group, position.offset));
  env_.log.set_visible_limit(position.offset);
  retain();
  restart_library();
  library_->campaign();
}

Driver::CommandResult Driver::force_alone() {
  const Member* self = members().find(settings_.node);
  if (self == nullptr) {
    return failed(TENON_CONFLICT, "node {} is no member of a group", settings_.node);
  }
  if (live_leader() != 0 || has_majority_without(0)) {
    return failed(TENON_CONFLICT,
                  "node {} is in contact with a leader or a majority; use `tenon raft remove`",
                  settings_.node);
  }
  if (state_.needs_base) {
    return failed(
        TENON_CORRUPT,
        "node {} waits for a new copy of the log; run the command against another node, or "
        "delete plugins/tenon.replication.raft of its store and found a new group",
        settings_.node);
  }
  if (now_ <= std::max(seconds(2), Tick{2} * settings_.election_ticks)) {
    return {};  // just started: the others may yet be heard
  }
  for (const Member& member : members().list) {
    const Report& report = peer(member.id).report;
    if (is_present(member.id) && std::pair(report.last_term, report.last_index) >
                                     std::pair(index_.last_term(), index_.last())) {
      return failed(
          TENON_CONFLICT, "node {} has a newer log; run the command against it", member.id);
    }
  }
  // A new group, so that the former members are not heard if they return.
  sync_everything();
  state_.lost = {};
  cut_log();
  state_.members = {index_.last(), {{self->id, self->disk, self->address, true, false}}, {}};
  state_.group = env_.broker.random() | 1;
  save_state();
  for (auto& known : peers_) {
    known.second.lost = true;
  }
  env_.broker.log(
      TENON_LOG_WARN,
      fmt::format(
          "forced to go on alone as group {:016x}, from offset {}", state_.group, index_.end()));
  restart_library();
  return succeeded(fmt::format("node {} is the only member now; add the others with empty stores",
                               settings_.node));
}

bool Driver::propose_members(Kind kind, const Member& member) {
  if (!told_to_lead_ || handover_ || library_->status().changing_members) {
    return false;
  }
  Members next = members();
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

Driver::CommandResult Driver::advance_add(Operation& op) {
  const NodeId id = op.command.node;
  if (members().find(id) != nullptr) {
    return op.acted
               ? succeeded(fmt::format("node {} is a learner; promote it to make it a voter", id))
               : failed(TENON_CONFLICT,
                        "node {} is a member already; a node that lost its data needs a new id",
                        id);
  }
  if (CommandResult result = not_leader(); result || op.acted) {
    return result;
  }
  if (members().is_retired(id)) {
    return failed(TENON_CONFLICT, "node {} was removed, and a node id is never used again", id);
  }
  if (settings_.name_of(id) != id) {
    return failed(TENON_INVALID, "with auto_rejoin, a node id is below {}", Settings::kNames);
  }
  if (members().is_full()) {
    return failed(TENON_LIMIT,
                  "a group has at most {} members at a time and {} in all",
                  Members::kMax,
                  Members::kMaxRetired);
  }
  if (CommandResult result = check_can_join(op, id); !result || result->first != TENON_OK) {
    return result;
  }
  op.acted =
      propose_members(Kind::kAddLearner, {id, peer(id).disk, op.command.address, false, false});
  return {};
}

Driver::CommandResult Driver::advance_promote(Operation& op) {
  const NodeId id = op.command.node;
  if (members().is_voter(id)) {
    return succeeded(fmt::format("node {} is a voter", id));
  }
  if (CommandResult result = not_leader(); result || op.acted) {
    return result;
  }
  const Member* member = members().find(id);
  if (member == nullptr) {
    return failed(TENON_NOT_FOUND, "node {} is no member; add it first", id);
  }
  if (CommandResult result = not_capable(id)) {
    return result;
  }
  if (is_in_sync(id)) {
    op.acted = propose_members(Kind::kPromote, *member);
  } else if (!is_present(id) && now_ - op.began > seconds(kContactSeconds)) {
    return failed(TENON_NOT_READY, "no contact with node {} at {}", id, address_of(id));
  } else if (now_ - op.began >= seconds(kCommandSeconds)) {
    return failed(TENON_NOT_READY, "node {} is still catching up; try again later", id);
  }
  return {};
}

Driver::CommandResult Driver::advance_remove(Operation& op) {
  const NodeId id = op.command.node;
  if (members().is_retired(id)) {
    return succeeded(fmt::format("node {} is removed; stop it", id));
  }
  if (CommandResult result = not_leader(); result || op.acted) {
    return result;
  }
  const Member* member = members().find(id);
  if (member == nullptr) {
    return failed(TENON_NOT_FOUND, "node {} is no member", id);
  }
  if (id == settings_.node) {
    return failed(TENON_CONFLICT, "node {} is the leader; run `tenon raft transfer` first", id);
  }
  if (!has_majority_without(id)) {
    return failed(TENON_CONFLICT, "without node {} no majority of the voters would be running", id);
  }
  op.acted = propose_members(Kind::kRemove, *member);
  return {};
}

bool Driver::has_majority_without(NodeId id) const {
  return is_majority([this](NodeId other) { return is_present(other); }, id);
}

Driver::CommandResult Driver::advance_transfer(Operation& op) {
  NodeId& to = op.command.node;
  const auto leader = static_cast<NodeId>(library_->status().leader);
  if (op.acted) {
    if (handover_ || leader == 0) {
      return {};
    }
    return leader == to ? succeeded(fmt::format("node {} is the leader", to))
                        : failed(TENON_TIMEOUT,
                                 "node {} did not take over in time; node {} is the leader",
                                 to,
                                 leader);
  }
  if (CommandResult result = not_leader(); result || handover_) {
    return result;
  }
  if (to == settings_.node) {
    return succeeded(fmt::format("node {} is the leader", to));
  }
  if (to != 0 && !members().is_voter(to)) {
    return failed(TENON_NOT_FOUND, "node {} is no voter", to);
  }
  if (CommandResult result = not_capable(to)) {
    return result;
  }
  const NodeId target = to == 0 ? best_successor() : to;
  if (target == 0 || !is_in_sync(target) || !peer(target).report.fit) {
    if (now_ - op.began <= seconds(2)) {
      return {};  // a new leader does not know its followers yet
    }
    return to == 0
               ? failed(TENON_NOT_READY, "no other voter is running, in sync and able to write")
               : failed(
                     TENON_NOT_READY, "node {} is not running, not in sync or unable to write", to);
  }
  to = target;
  op.acted = true;
  begin_handover(to);
  return {};
}

/// Stays until the successor is elected, which may need this node's vote.
Driver::CommandResult Driver::advance_leave(Operation& op) {
  if (now_ - op.began > seconds(kLeaveSeconds)) {
    return succeeded("no other node took over");
  }
  if (led_term_ == 0) {
    return op.acted && library_->status().leader == 0 ? CommandResult() : succeeded({});
  }
  if (!handover_) {
    const bool others =
        std::any_of(members().list.begin(), members().list.end(), [&](const Member& m) {
          return m.voter && is_present(m.id) && can_lead(m.id);
        });
    if (!others) {
      return succeeded("no other node can take over");
    }
    if (const NodeId to = best_successor(); to != 0) {
      op.acted = true;
      begin_handover(to);
    }
  }
  return {};
}

NodeId Driver::best_successor() const {
  NodeId best = 0;
  const auto rank = [&](NodeId id) {
    return std::tuple(
        peer(id).report.registered, peer(id).heard + 2 >= now_, library_->matched(id));
  };
  for (const Member& member : members().list) {
    if (member.voter && is_in_sync(member.id) && can_lead(member.id) &&
        (best == 0 || rank(member.id) > rank(best))) {
      best = member.id;
    }
  }
  return best;
}

/// Sends wait instead of failing, so that a hand-over that does not succeed costs only time.
void Driver::begin_handover(NodeId to) {
  TENON_CHECK(led_term_ != 0 && !handover_, "a hand-over begins on a follower or during another");
  env_.broker.log(TENON_LOG_INFO, fmt::format("handing over to node {}", to));
  env_.broker.pause_gate(true);
  if (told_to_lead_) {
    appended_ = env_.broker.take_backlog(changes_);
  }
  handover_ = {to, Handover::Phase::kDraining, now_ + Tick{2} * settings_.election_ticks};
}

/// The deadlines let a leader whose disk hangs get rid of its role.
bool Driver::advance_handover(const shim::Status& status) {
  using Phase = Handover::Phase;
  if (!handover_) {
    return false;
  }
  const bool overdue = now_ >= handover_->deadline;
  if (handover_->phase == Phase::kDraining) {
    if (!overdue &&
        (proposed_ < appended_ || !changes_.empty() || applied_.index < index_.last())) {
      return false;
    }
    handover_->phase = serving_ ? Phase::kExporting : Phase::kExported;
    handover_->deadline = now_ + settings_.election_ticks;
    if (serving_) {
      auto progress = std::make_shared<std::string>();
      env_.workers.offload(
          Workers::kApply,
          [this, progress] { *progress = env_.broker.export_progress(); },
          [this, progress, term = led_term_] {
            if (term == led_term_ && handover_ && handover_->phase == Phase::kExporting) {
              push_progress({progress, *progress});
              handover_->phase = Phase::kExported;
            }
          });
    }
    return true;
  }
  if (handover_->phase == Phase::kExported || (handover_->phase == Phase::kExporting && overdue)) {
    handover_->phase = Phase::kWaiting;
    library_->transfer(handover_->to);
    return true;
  }
  if (handover_->phase == Phase::kWaiting && status.transferee == 0) {
    env_.broker.log(TENON_LOG_WARN,
                    fmt::format("node {} did not take over in time", handover_->to));
    handover_.reset();
    env_.broker.pause_gate(false);
    return true;
  }
  return false;
}

/// What a leader does of its own accord, once a tick.
void Driver::leader_tick() {
  if (!told_to_lead_ || handover_ || leaving_) {
    return;
  }
  if (serving_) {
    refresh_progress();
  }
  const bool damaged = unsent_.wants_to_yield(env_.log, now_, seconds(5));
  if (const NodeId to =
          (!was_fit_ || damaged) && now_ >= next_handover_ ? best_successor() : NodeId{0};
      to != 0) {
    env_.broker.log(TENON_LOG_WARN, "the disk of this leader is full, hangs or is damaged");
    unsent_.yielded();
    next_handover_ = now_ + seconds(5);
    begin_handover(to);
    return;
  }
  if (transfer_if_unregistered()) {
    return;
  }
  if (replace_members()) {
    run();
    return;
  }
  for (const Member& member : members().list) {
    if (member.promote_when_ready && is_in_sync(member.id) &&
        missing_capabilities_of(member.id).empty() && propose_members(Kind::kPromote, member)) {
      run();
      return;
    }
  }
}

}  // namespace tenon::raft

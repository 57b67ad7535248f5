#include "model_group.h"

#include "codec.h"
#include "wire.h"

#include "tenon/abi/replication.h"

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <iterator>

namespace tenon::raft::sim {

Node::Node(Group& group, Settings settings)
    : group_(group),
      settings_(std::move(settings)) {}

void Node::start() {
  if (up()) {
    return;
  }
  const bool full = std::exchange(hazards.full, false);  // nobody starts on a full disk
  try {
    driver_.emplace(settings_, Environment{files, commit_log, *this, *this, *this});
    set_rank(rank_);
    driver_->recover(std::exchange(stopped_cleanly_, false));
    member_ = static_cast<NodeId>(std::stoi(detail("node")));
    driver_->run();
  } catch (const Death&) {
    group_.dice.one_in(2) ? kill() : cut_power();
  }
  hazards.full = full;
}

void Node::stop() {
  drive([this](Driver& driver) {
    driver.stop();
    stopped_cleanly_ = true;
  });
  const bool clean = stopped_cleanly_;
  kill();
  stopped_cleanly_ = clean;
}

void Node::kill() {
  group_.crashes += up() ? 1U : 0U;
  stopped_cleanly_ = stopped_cleanly_ && !up();
  driver_.reset();
  jobs_ = {};
  held = {};
  inbox.clear();
  links.clear();
  hazards.calls_to_live = 0;
  close_gate(0);
  committed_ = 0;
}

void Node::cut_power() {
  kill();
  files.cut_power(group_.dice);
  commit_log.cut_power(group_.dice);
}

void Node::drive(const std::function<void(Driver&)>& call) {
  try {
    if (up()) {
      call(*driver_);
    }
  } catch (const Death&) {
    group_.dice.one_in(2) ? kill() : cut_power();
  } catch (const Failure& failure) {
    bool survived = false;
    drive([&](Driver& driver) { survived = driver.try_recover_from(failure); });
    if (!survived && up()) {
      throw;
    }
  }
}

void Node::run() {
  drive([](Driver& driver) { driver.run(); });
}

void Node::tick() {
  for (auto& [to, link] : links) {
    for (Bytes& frame : link.carry(uplink)) {
      if (group_[to].up()) {
        group_[to].inbox.emplace_back(member_, std::move(frame));
      }
    }
  }
  drive([](Driver& driver) { driver.tick(); });
}

void Node::receive(std::size_t position) {
  const auto at = inbox.begin() + static_cast<std::ptrdiff_t>(position);
  const auto [from, frame] = std::move(*at);
  inbox.erase(at);
  Message message = wire::decode_message(wire::decode_head(frame.view),
                                         {frame.owner, frame.view.substr(wire::kHeadBytes)});
  message.from = from;
  message.to = member_;
  std::string rejection_reason;
  drive([&](Driver& driver) { rejection_reason = driver.receive(message); });
  if (!rejection_reason.empty()) {
    group_[message.from].drive(
        [&](Driver& driver) { driver.rejected_by(member_, rejection_reason); });
  }
}

bool Node::work(std::size_t lane) {
  std::deque<Job>& jobs = jobs_[lane];
  if (jobs.empty() || held[lane]) {
    return false;
  }
  drive([&](Driver&) {
    if (jobs.front().work) {
      const std::uint64_t before = hazards.syncs;
      std::exchange(jobs.front().work, nullptr)();
      worker_syncs += hazards.syncs - before;
    } else {
      const auto done = std::move(jobs.front().done);
      jobs.pop_front();
      done();
    }
  });
  return true;
}

void Node::offload(Lane lane, std::function<void()> job, std::function<void()> done) {
  jobs_[lane].push_back({std::move(job), std::move(done)});
}

void Node::drain(Lane lane) {
  for (Job& job : jobs_[lane]) {
    if (job.work) {
      std::exchange(job.work, nullptr)();
    }
  }
}

void Node::open_gate() {
  if (leading_ && !open_ && opens) {
    next_queue_offset_ = commit_log.queue_offset_at(commit_log.end());
    open_ = true;
    drive([this](Driver& driver) { driver.serving(term_); });
  }
}

bool Node::send_message(std::uint32_t body_bytes) {
  if (!open_ || paused_ || hazards.full ||
      commit_log.end() - committed_ > 4 * ModelLog::kSegmentBytes) {
    return false;
  }
  std::string record = commit_log.append_record(++group_.serial, next_queue_offset_++, body_bytes);
  waiters_.emplace_back(commit_log.end(), std::move(record));
  return true;
}

bool Node::change_table(std::uint64_t key) {
  if (leading_) {
    const std::uint64_t value = ++group_.serial;
    changes_.push_back(
        {commit_log.end(), value, Bytes::of(Writer().put(key, value, commit_log.end()).out)});
  }
  return leading_;
}

bool Node::renew_lock() {
  if (open_) {
    const std::uint64_t token = ++group_.serial;
    renewals_[token] =
        group_.acknowledged_changes[kLock] > (table.contains(kLock) ? table[kLock] : 0);
    changes_.push_back({commit_log.end(), token, {}});
  }
  return open_;
}

void Node::damage_a_file() {
  const std::uint64_t visible = committed_;
  kill();
  // The promise does not hold for a power cut within a second of the damage on the same node.
  for (const char* name : {Acknowledged::kFile, kStateCopyFile}) {
    if (files.files.contains(name)) {
      files.sync(name);
    }
  }
  damaged = commit_log.may_shrink = true;
  const std::uint64_t choice = group_.dice.below(6);
  if (choice == 0) {
    table.clear();
  } else if (choice < 3) {
    commit_log.damage(group_.dice, std::max(visible, commit_log.min));
  } else {
    files.damage(group_.dice);
  }
}

void Node::wipe() {
  kill();
  files.files.clear();
  table.clear();
  progress.clear();
  commit_log.bytes.clear();
  commit_log.min = commit_log.durable = commit_log.first_queue_offset = commit_log.ever_visible = 0;
  commit_log.floor = UINT64_MAX;
  stopped_cleanly_ = true;
}

void Node::set_rank(std::uint8_t rank) {
  rank_ = rank;
  drive([this](Driver& driver) { driver.set_doubt({rank_, "its clock is wrong"}); });
}

void Node::command(Command::Verb verb, NodeId node, bool force) {
  response.reset();
  drive([&](Driver& driver) {
    driver.command(
        {verb,
         node,
         "node:" + std::to_string(node),
         [this](std::int32_t status, const std::string& text) { response = {status, text}; },
         false,
         force});
    driver.run();
  });
}

std::string Node::detail(const std::string& key) const {
  const View view = up() ? driver_->view() : View();
  for (const auto& [name, value] : view.details) {
    if (name == key) {
      return value;
    }
  }
  return {};
}

void Node::lead(std::uint64_t term) {
  expect(group_.leaders.try_emplace(term, id()).second, "a term has two leaders");
  expect(detail("state") == "leader", "a node leads that is no voter");
  expect(term < group_.truth_term || committed_ >= group_.truth.size(),
         "a leader lacks committed bytes");
  expect(committed_ == commit_log.end(), "a new leader has an uncommitted tail");
  for (const auto& [key, value] : group_.acknowledged_changes) {
    const bool known = value == 0 || (table.contains(key) && table[key] >= value);
    expect(known || term < group_.leaders.rbegin()->first,
           key == kOffset ? "a committed offset goes back" : "an acknowledged change is lost");
  }
  leading_ = true;
  term_ = term;
}

void Node::follow(std::uint64_t, NodeId leader, const std::string&, bool is_outsider) {
  outsider = is_outsider;
  expect(leader != member_, "a node follows itself");
  leading_ = open_ = false;
}

void Node::close_gate(std::uint64_t) {
  leading_ = open_ = paused_ = false;
  waiters_.clear();
  changes_.clear();
}

std::uint64_t Node::take_backlog(std::deque<Change>& changes) {
  std::move(changes_.begin(), changes_.end(), std::back_inserter(changes));
  changes_.clear();
  return commit_log.end();
}

void Node::committed(std::uint64_t offset) {
  expect(offset >= committed_ || commit_log.may_shrink, "the commit moves backwards");
  committed_ = std::min(committed_, offset);
  expect(offset <= commit_log.durable, "bytes are visible before they are synced");
  std::string& truth = group_.truth;
  const std::uint64_t from = std::max(committed_, commit_log.min);
  expect(from <= truth.size() && from <= offset, "a log begins beyond what is committed");
  const std::string_view fresh =
      std::string_view(commit_log.bytes).substr(from - commit_log.min, offset - from);
  const std::size_t known = std::min<std::size_t>(fresh.size(), truth.size() - from);
  expect(truth.compare(from, known, fresh.substr(0, known)) == 0, "two nodes show different bytes");
  if (known < fresh.size()) {
    truth += fresh.substr(known);
    group_.truth_term = group_.leaders.empty() ? 0 : group_.leaders.rbegin()->first;
    const std::size_t valid = walk_records(fresh.substr(known), [&](std::uint64_t queue_offset) {
      expect(queue_offset == group_.truth_records++, "a queue offset is skipped or used twice");
    });
    expect(valid == fresh.size() - known, "the commit ends within a record");
  }
  committed_ = offset;
  commit_log.ever_visible = std::max(commit_log.ever_visible, offset);
  for (; !waiters_.empty() && waiters_.front().first <= offset; waiters_.pop_front()) {
    const auto& [end, record] = waiters_.front();
    expect(truth.compare(end - record.size(), record.size(), record) == 0,
           "an acknowledged message is not in the log");
    ++group_.acknowledged;
  }
}

void Node::apply(const Change& change) {
  hazards.may_die();
  if (change.body.view.empty()) {
    expect(!renewals_.extract(change.token).mapped(), "two members hold one queue");
    ++group_.renewed;
    return;
  }
  std::uint64_t key = 0;
  std::uint64_t value = 0;
  std::uint64_t position = 0;
  Reader(change.body.view).get(key, value, position);
  expect(position == change.position && position == committed_,
         "a change is applied out of its place");
  expect(change.token == 0 || change.token == value, "a change has the token of another");
  if (key == 0) {  // as the deletion of a topic, which the storage has to record
    hazards.need_space();
  }
  table[key] = value;
  if (change.token != 0) {
    group_.acknowledged_changes[key] = std::max(group_.acknowledged_changes[key], value);
  }
}

BrokerState Node::export_state() {
  Writer out;
  out.put(std::uint8_t{1});
  for (const auto& [key, value] : table) {
    out.put(key, value);
  }
  return {out.out};
}

void Node::import_state(std::string_view state) {
  table.clear();
  Reader in(state.substr(state.empty() ? 0 : 1));
  while (!in.rest().empty()) {
    in.get(table[in.next<std::uint64_t>()]);
  }
}

void Node::replay(std::string_view change) {
  Reader in(change);
  in.get(table[in.next<std::uint64_t>()]);
}

std::string Node::export_snapshot(std::uint64_t start) {
  const std::uint64_t next = start < commit_log.min ? 0 : commit_log.queue_offset_at(start);
  return Writer().put(next).out + export_state().bytes;
}

void Node::import_snapshot(std::string_view snapshot) {
  Reader in(snapshot);
  in.get(commit_log.first_queue_offset);
  import_state(in.rest());
}

void Node::log(std::int32_t, std::string_view line) {
  static const bool kTrace = std::getenv("TENON_TRACE") != nullptr;
  if (kTrace) {
    std::printf("node %d: %.*s\n", id(), static_cast<int>(line.size()), line.data());
  }
  if (line.find("this node does not lead") != std::string_view::npos) {
    expect(damaged, "a crash is taken for damage");
    ++group_.losses;
  }
  if (line.starts_with("copying the log") && detail("waiting_for").ends_with("has lost")) {
    commit_log.may_shrink = true;
  }
}

std::uint64_t Node::random() {
  return group_.dice.next();
}

void Node::send(const std::string&, const Message& message) {
  hazards.may_die();
  member_ = message.from;
  if (message.type == Type::kVote || (message.type == Type::kVoteResponse && !message.reject)) {
    const NodeId choice = message.type == Type::kVote ? member_ : message.to;
    expect(group_.votes.try_emplace({member_, message.term}, choice).first->second == choice,
           "a node votes twice in a term");
    expect(files.files.at("state").cached == files.files.at("state").durable,
           "a vote is sent before it is synced");
  }
  Node& receiver = group_[message.to];
  if (receiver.up() && !(group_.loses && group_.loses(message))) {
    Bytes frame = Bytes::of(wire::encode(message).append(message.payload.view));
    ModelLink& link = links[message.to];
    link.entry_bytes += message.type == Type::kAppend ? message.payload.view.size() : 0;
    if (message.is_bulk() && (!uplink.is_perfect() || link.queued() != 0)) {
      link.push(std::move(frame));
    } else {
      receiver.inbox.emplace_back(member_, std::move(frame));
    }
  }
}

std::uint64_t Node::arriving(NodeId peer) {
  return group_[peer].links[member_].arriving();
}

Group::Group(std::uint64_t seed, NodeId count, Rule waived, bool automatic)
    : dice(seed) {
  settings_.auto_init = settings_.auto_rejoin = automatic;
  settings_.ticks_per_second = 8;
  settings_.election_ticks = 5;
  settings_.entry_bytes = 200;
  settings_.inflight = 4;
  settings_.hot_bytes = 600;
  settings_.in_sync_bytes = 600;
  settings_.checkpoint_bytes = 100;
  settings_.checkpoint_entries = 40;
  settings_.cached_entries = 12;
  settings_.index_growth_bytes = 120;
  settings_.state_slot_bytes = 512;
  settings_.waived = waived;
  for (NodeId id = 1; id <= count; ++id) {
    settings_.peers[id] = "node:" + std::to_string(id);
  }
  while (nodes.size() < count) {
    add_node();
  }
}

Node& Group::add_node() {
  Settings settings = settings_;
  settings.node = static_cast<NodeId>(nodes.size() + 1);
  settings.peers[settings.node] = "node:" + std::to_string(settings.node);
  return nodes.try_emplace(settings.node, *this, settings).first->second;
}

Node* Group::leader() {
  Node* best = nullptr;
  for (auto& [id, node] : nodes) {
    if (node.is_open() && (best == nullptr || node.term() > best->term())) {
      best = &node;
    }
  }
  return best;
}

void Group::settle() {
  for (int round = 0;; ++round) {
    expect(round < 10'000, "messages go round without end");
    bool busy = false;
    for (auto& [id, node] : nodes) {
      node.run();
      for (; !node.inbox.empty() && !node.deaf; busy = true) {
        node.receive(0);
      }
      for (std::size_t lane = 0; lane < Workers::kLanes; ++lane) {
        while (node.work(lane)) {
          busy = true;
        }
      }
      node.run();
      node.open_gate();
    }
    if (!busy && std::all_of(nodes.begin(), nodes.end(), [](const auto& n) {
          return n.second.inbox.empty() || n.second.deaf;
        })) {
      return;
    }
  }
}

void Group::run_until(const char* otherwise, const std::function<bool()>& condition) {
  settle();
  for (int ticks = 0; !condition(); ++ticks) {
    expect(ticks < 500, otherwise);
    for (auto& [id, node] : nodes) {
      if (!node.deaf) {
        node.tick();
        settle();
      }
    }
  }
}

void Group::let_seconds_pass(std::uint32_t seconds) {
  for (; seconds > 0; --seconds) {
    std::uint32_t ticks = settings_.ticks_per_second;
    run_until("", [&] { return ticks-- == 0; });
  }
}

std::int32_t Group::command(NodeId at, Command::Verb verb, NodeId node, bool force) {
  Node& target = nodes.at(at);
  target.command(verb, node, force);
  run_until("a command does not end", [&] { return target.response.has_value(); });
  return target.response->first;
}

void Group::form() {
  for (auto& [id, node] : nodes) {
    node.start();
  }
  expect(command(1, Command::Verb::kInit) == TENON_OK, "init fails");
}

bool Group::all_are_voters() {
  std::set<NodeId> ids;
  for (const auto& [id, node] : nodes) {
    ids.insert(node.member());
  }
  std::string all;
  for (const NodeId id : ids) {
    all += (all.empty() ? "" : ",") + std::to_string(id);
  }
  return std::all_of(nodes.begin(), nodes.end(), [&](const auto& entry) {
    const Node& node = entry.second;
    return node.detail("state") != "waiting" && node.detail("voters") == all &&
           node.detail("learners").empty();
  });
}

void Group::heal_and_compare() {
  loses = nullptr;
  for (auto& [id, node] : nodes) {
    node.hazards = {};
    node.held = {};
    node.deaf = false;
    node.uplink = {};
    node.registered = true;
    node.start();
  }
  run_until("no leader is elected", [&] {
    if (nodes.at(1).detail("state") == "waiting" && !settings_.auto_init) {
      nodes.at(1).command(Command::Verb::kInit);
    }
    return leader() != nullptr;
  });
  const std::uint64_t before = acknowledged;
  run_until("nothing is committed", [&] {
    if (acknowledged == before && leader() != nullptr) {
      leader()->send_message(10);
    }
    return acknowledged > before;
  });
  run_until("the members do not become equal", [&] {
    Node* first = leader();
    if (first == nullptr || first->detail("commit") != first->detail("last_index")) {
      return false;
    }
    const std::string members =
        "," + first->detail("voters") + "," + first->detail("learners") + ",";
    return std::all_of(nodes.begin(), nodes.end(), [&](const auto& entry) {
      const Node& node = entry.second;
      return members.find("," + std::to_string(node.member()) + ",") == std::string::npos ||
             (node.detail("commit") == first->detail("commit") &&
              node.commit_log.end() == truth.size() && node.table == first->table &&
              node.commit_log.queue_offset_at(truth.size()) == truth_records);
    });
  });
  for (const auto& [key, value] : acknowledged_changes) {
    expect(value == 0 || leader()->table[key] >= value, "an acknowledged change is lost");
  }
}

}  // namespace tenon::raft::sim

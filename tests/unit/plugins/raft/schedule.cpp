// A random schedule: loss, delay, reordering and duplicates, one-way partitions, slow and full
// disks, kills, power cuts, deaths between any two calls, retention, transfers, member changes,
// narrow links, dropped large packets, lost name servers, ranks, and one damaged file or lost disks.
#include "model_group.h"

#include <algorithm>
#include <iterator>

namespace tenon::raft::sim {

namespace {

constexpr int kSteps = 4000;

class Schedule {
 public:
  Schedule(std::uint64_t seed, Rule waived, LostDisks lost)
      : group_(seed, seed % 3 == 2 ? 5 : 3, waived, lost != LostDisks::kNone),
        dice_(group_.dice),
        lost_(lost),
        members_change_(seed % 3 == 1 && lost == LostDisks::kNone),
        calm_(50 + dice_.below(200)) {
    if (lost == LostDisks::kNone && dice_.one_in(4)) {  // a plain store becomes the first member
      ModelLog& log = group_[1].commit_log;
      for (std::uint64_t n = 0, count = 1 + dice_.below(40); n < count; ++n) {
        log.append_record(++group_.serial, n, body_bytes());
      }
      log.durable = log.end();
    }
    for (auto& [id, node] : group_.nodes) {
      node.commit_log.crowded = dice_.one_in(2);
      node.start();
    }
    if (lost == LostDisks::kNone && !dice_.one_in(8)) {
      group_.form();
    }
    group_.loses = [this](const Message& m) {
      return blocked_.contains({group_[m.from].id(), group_[m.to].id()}) || dice_.one_in(50);
    };
  }

  void run(Totals& totals) {
    for (int i = 0; i < kSteps; ++i) {
      Node& node = any_node();
      dice_.one_in(calm_) ? disturb() : step(node);
      if (members_change_ && dice_.one_in(100)) {
        change_members();
      }
      if (dice_.one_in(500)) {
        Node& judged = often_the_leader();
        judged.set_rank(static_cast<std::uint8_t>(dice_.below(3)));
      }
      if (may_damage_ && dice_.one_in(kSteps / 3)) {
        damage();
      }
      if (lost_ != LostDisks::kNone && dice_.one_in(300)) {
        lose_disks();
      }
    }
    if (lost_ != LostDisks::kAllButOne) {
      group_.heal_and_compare();
    }
    if (lost_ == LostDisks::kMinority) {
      group_.run_until("a node does not rejoin", [this] { return group_.all_are_voters(); });
    }
    if (lost_ != LostDisks::kAllButOne) {
      expect_fittest_to_lead();
    }
    totals.acknowledged += group_.acknowledged;
    totals.renewed += group_.renewed;
    totals.losses += group_.losses;
    totals.crashes += group_.crashes;
    totals.elections += group_.leaders.size();
    for (auto& [id, node] : group_.nodes) {
      totals.rejoined += node.member() / Settings::kNames;
      totals.cuts += node.commit_log.cuts;
      totals.resets +=
          node.commit_log.resets > 1 ? node.commit_log.resets - 1 : 0;  // one is its start
      totals.removals += node.detail("state") == "removed" ||
                                 node.detail("waiting_for").find("removed") != std::string::npos
                             ? 1U
                             : 0U;
    }
  }

 private:
  Node& any_node() { return group_[static_cast<NodeId>(1 + dice_.below(group_.nodes.size()))]; }
  Node& often_the_leader() {
    return group_.leader() != nullptr && dice_.one_in(2) ? *group_.leader() : any_node();
  }
  std::uint32_t body_bytes() {
    return static_cast<std::uint32_t>(dice_.below(dice_.one_in(8) ? 500 : 60));
  }

  bool fittest_leads() {
    const Node* leader = group_.leader();
    if (leader == nullptr) {
      return false;
    }
    const std::string voters = "," + leader->detail("voters") + ",";
    return std::none_of(group_.nodes.begin(), group_.nodes.end(), [&](const auto& entry) {
      return entry.second.rank() < leader->rank() &&
             voters.find("," + std::to_string(entry.second.member()) + ",") != std::string::npos;
    });
  }

  void expect_fittest_to_lead() {
    for (int seconds = 0; !fittest_leads(); ++seconds) {
      expect(seconds < 100, "a doubtful node keeps the lead");
      group_.let_seconds_pass(1);
    }
  }

  void step(Node& node) {
    if (!node.up()) {
      if (dice_.one_in(20)) {
        node.hazards.calls_to_live = dice_.one_in(5) ? 1 + dice_.below(12) : 0;
        node.start();
      }
      return;
    }
    const std::uint64_t choice = dice_.below(100);
    if (choice < 35) {
      deliver(node);
    } else if (choice < 70) {
      for (std::size_t lane = 0; lane < Workers::kLanes; ++lane) {
        for (std::uint64_t n = dice_.below(3); n > 0; --n) {
          node.work(lane);
        }
      }
    } else if (choice < 82) {
      node.tick();
    } else if (choice < 96) {
      serve_clients(node.is_open() || group_.leader() == nullptr ? node : *group_.leader());
    } else {
      node.commit_log.expire_a_segment();
    }
    if (!dice_.one_in(5)) {
      node.run();
      node.open_gate();
    }
  }

  void deliver(Node& node) {
    for (std::uint64_t n = 1 + dice_.below(10); n > 0 && !node.inbox.empty(); --n) {
      const std::size_t position = dice_.one_in(15) ? dice_.below(node.inbox.size()) : 0;
      if (dice_.one_in(60)) {
        delayed_.emplace_back(node.id(), node.inbox[position]);
      }
      node.receive(position);
    }
    if (!delayed_.empty() && dice_.one_in(25)) {
      std::swap(delayed_[dice_.below(delayed_.size())], delayed_.back());
      group_[delayed_.back().first].inbox.push_back(delayed_.back().second);
      delayed_.pop_back();
    }
  }

  void serve_clients(Node& node) {
    if (dice_.one_in(12)) {
      node.change_table(dice_.below(3));
    } else if (dice_.one_in(25)) {
      dice_.one_in(2) ? node.commit_offset() : node.grant_lock();
    } else if (dice_.one_in(10)) {
      node.renew_lock();
    } else {
      node.send_message(body_bytes());
    }
    if (group_.leaders.empty() && lost_ == LostDisks::kNone && dice_.one_in(10)) {
      group_[1].command(Command::Verb::kInit);
    }
  }

  void disturb() {
    Node& node = often_the_leader();
    if (dice_.one_in(12)) {
      return hamper(node);
    }
    switch (dice_.below(14)) {
      case 0:
        return node.kill();
      case 1:
        return node.cut_power();
      case 2:
        return dice_.one_in(2) ? node.stop() : cut_all_power();
      case 3:
      case 4:
        node.hazards.calls_to_live = 1 + dice_.below(40);
        return;
      case 5:
        return partition(node);
      case 6:
        node.held[dice_.below(Workers::kLanes)] = true;
        return;
      case 7:
        node.hazards.full = !group_.leaders.empty();
        node.hazards.full_is_known = dice_.one_in(2);
        return;
      case 8:
        return node.command(Command::Verb::kTransfer,
                            dice_.one_in(2) ? NodeId{0} : any_node().id());
      case 9:
        return die_in_next_reset();
      default:
        return relieve();
    }
  }

  void hamper(Node& node) {
    switch (dice_.below(3)) {
      case 0:
        node.uplink.bytes_per_tick = 20 + dice_.below(500);
        return;
      case 1:
        node.uplink.packet_bytes = 150 + dice_.below(200);
        return;
      default:
        node.registered = false;
    }
  }

  void damage() {
    Node& node = often_the_leader();
    // It is a minority, and not a founder that alone knows the members.
    if (node.detail("voters").size() >= 5 && group_.acknowledged > 0) {
      may_damage_ = false;
      node.damage_a_file();
    }
  }

  void lose_disks() {
    if (lost_ == LostDisks::kAllButOne) {
      Node& node = often_the_leader();
      if (&node != survivor_ && survivor_ != nullptr) {
        node.wipe();
      } else if (survivor_ == nullptr && node.up() && node.detail("state") != "waiting") {
        survivor_ = &node;
      }
    } else if (group_.acknowledged > 0 && group_.all_are_voters()) {  // not the founder's only copy
      for (std::size_t i = 0; i < group_.nodes.size() / 2; ++i) {
        often_the_leader().wipe();
      }
    }
  }

  void cut_all_power() {
    for (auto& [id, node] : group_.nodes) {
      node.cut_power();
    }
  }

  void partition(const Node& node) {
    const std::uint64_t directions = 1 + dice_.below(3);
    for (const auto& [id, other] : group_.nodes) {
      if ((directions & 1) != 0) {
        blocked_.emplace(node.id(), id);
      }
      if ((directions & 2) != 0) {
        blocked_.emplace(id, node.id());
      }
    }
  }

  void die_in_next_reset() {
    Node& node = any_node();
    node.hazards.calls_to_live_in_reset = 1 + dice_.below(10);
  }

  void relieve() {
    blocked_.clear();
    for (auto& [id, node] : group_.nodes) {
      node.held = {};
      node.uplink = {};
      node.registered = true;
      node.hazards.full = false;
    }
  }

  void change_members() {
    Node* leader = group_.leader();
    if (leader == nullptr) {
      return;
    }
    const std::string voters = leader->detail("voters");
    const std::string learners = leader->detail("learners");
    Node& newest = group_.nodes.rbegin()->second;
    if (!learners.empty()) {
      leader->command(Command::Verb::kPromote, static_cast<NodeId>(std::stoi(learners)));
    } else if (newest.detail("state") == "waiting") {
      leader->command(Command::Verb::kAdd, newest.id());
    } else if (voters.size() >= 5 && !dice_.one_in(3)) {
      const auto victim = static_cast<NodeId>(voters[dice_.below(voters.size() / 2 + 1) * 2] - '0');
      leader->command(Command::Verb::kRemove, victim);
      if (dice_.one_in(2)) {
        leader->kill();  // the victim may be elected with its own removal in its log
      }
    } else if (group_.nodes.size() < 7) {
      Node& added = group_.add_node();
      added.start();
      leader->command(Command::Verb::kAdd, added.id());
    }
  }

  Group group_;
  Dice& dice_;
  LostDisks lost_;
  const Node* survivor_ = nullptr;
  bool members_change_;
  bool may_damage_ = !members_change_ && lost_ == LostDisks::kNone;
  std::uint64_t calm_;  ///< steps between two disturbances
  std::set<std::pair<NodeId, NodeId>> blocked_;
  std::vector<std::pair<NodeId, std::pair<NodeId, Bytes>>> delayed_;
};

}  // namespace

void run_schedule(std::uint64_t seed, Rule waived, Totals& totals, LostDisks lost) {
  Schedule(seed, waived, lost).run(totals);
}

}  // namespace tenon::raft::sim

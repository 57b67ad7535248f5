// A group of simulated nodes. Each runs the real driver and the real library; broker, workers and
// network are models that check the promises of replication at every call and throw Violation.
// Nothing happens unless the test makes it happen, so a seed or a script is one exact schedule.
#pragma once

#include "driver.h"
#include "model_disk.h"
#include "model_link.h"

#include <array>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

namespace tenon::raft::sim {

class Group;

class Node final : Broker, Network, Workers {
 public:
  /// Keys of `table` beside those of topics. Each change gives a key a higher value.
  static constexpr std::uint64_t kOffset = 100, kLock = 101;

  Node(Group& group, Settings settings);

  void start();
  void stop();
  void kill();
  void cut_power();
  /// Calls the driver if the node runs, and survives the node's death.
  void drive(const std::function<void(Driver&)>& call);
  void run();
  void tick();
  /// Hands a message of the inbox to the driver, without running it.
  void receive(std::size_t position);
  /// One job or one completion; false if the lane is idle or held.
  bool work(std::size_t lane);
  /// The broker finishes its role change.
  void open_gate();
  /// A client's message or change; false if the gate does not let it in.
  bool send_message(std::uint32_t body_bytes);
  bool change_table(std::uint64_t key);
  bool commit_offset() { return change_table(kOffset); }
  bool grant_lock() { return change_table(kLock); }
  /// For the owner that this node knows.
  bool renew_lock();
  /// Kills the node; then one of its files, or the broker's own copy of the table, is damaged.
  void damage_a_file();
  /// Kills the node and gives it an empty disk.
  void wipe();
  void command(Command::Verb verb, NodeId node = 0, bool force = false);
  /// The broker's verdict, which it repeats at each start.
  void set_rank(std::uint8_t rank);
  std::uint8_t rank() const { return rank_; }

  NodeId id() const { return settings_.node; }
  NodeId member() const { return member_; }  ///< differs once it has rejoined
  bool up() const { return driver_.has_value(); }
  bool is_open() const { return open_; }
  std::uint64_t term() const { return term_; }
  std::uint64_t visible() const { return committed_; }
  std::string detail(const std::string& key) const;

  Hazards hazards;
  ModelFiles files{hazards};
  ModelLog commit_log{hazards};
  std::map<std::uint64_t, std::uint64_t> table;
  std::string progress;
  std::uint64_t worker_syncs = 0;  ///< those of hazards.syncs that held up no heartbeat
  std::deque<std::pair<NodeId, Bytes>> inbox;
  std::array<bool, kLanes> held{};
  bool damaged = false;
  bool opens = true;  ///< false: the broker does not finish its role change
  bool deaf = false;  ///< its inbox fills up
  std::optional<std::pair<std::int32_t, std::string>> response;  ///< to the last command
  Uplink uplink;
  std::map<NodeId, ModelLink> links;
  bool registered = true;  ///< it reaches a name server
  bool outsider = false;   ///< as the driver has told it

 private:
  struct Job {
    std::function<void()> work, done;
  };

  void lead(std::uint64_t term) override;
  void follow(std::uint64_t term,
              NodeId leader,
              const std::string& leader_address,
              bool is_outsider) override;
  bool is_registered() override { return registered; }
  void close_gate(std::uint64_t term) override;
  void pause_gate(bool paused) override { paused_ = paused; }
  std::uint64_t take_backlog(std::deque<Change>& changes) override;
  bool batch_ends_at(std::uint64_t) override { return true; }
  void committed(std::uint64_t offset) override;
  void apply(const Change& change) override;
  BrokerState export_state() override;
  void import_state(std::string_view state) override;
  void replay(std::string_view change) override;
  std::string export_progress() override { return progress; }
  std::string export_snapshot(std::uint64_t start) override;
  void import_progress(std::string_view value) override { progress = value; }
  void import_snapshot(std::string_view snapshot) override;
  void log(std::int32_t level, std::string_view line) override;
  std::uint64_t random() override;
  void send(const std::string& address, const Message& message) override;
  std::uint64_t backlog(NodeId peer) override { return links[peer].backlog(); }
  std::uint64_t arriving(NodeId peer) override;
  void offload(Lane lane, std::function<void()> job, std::function<void()> done) override;
  void drain(Lane lane) override;

  Group& group_;
  Settings settings_;
  NodeId member_ = settings_.node;
  std::optional<Driver> driver_;
  bool stopped_cleanly_ = true;
  std::uint8_t rank_ = 0;
  std::array<std::deque<Job>, kLanes> jobs_;
  bool leading_ = false, open_ = false, paused_ = false;
  std::uint64_t term_ = 0, committed_ = 0, next_queue_offset_ = 0;
  std::deque<std::pair<std::uint64_t, std::string>> waiters_;  ///< end and record
  std::deque<Change> changes_;
  std::map<std::uint64_t, bool> renewals_;  ///< by token: whether a rival had the lock by then
};

class Group {
 public:
  /// The nodes 1 to `count`, not started. @param automatic  with auto_init and auto_rejoin
  Group(std::uint64_t seed, NodeId count, Rule waived, bool automatic = false);

  Node& operator[](NodeId id) { return nodes.at(settings_.name_of(id)); }
  /// A node that is configured to join, not started.
  Node& add_node();
  /// The open one with the highest term, or null.
  Node* leader();
  /// Delivers and works until nothing is left; no time passes.
  void settle();
  /// Lets time pass until the condition holds.
  void run_until(const char* otherwise, const std::function<bool()>& condition);
  void let_seconds_pass(std::uint32_t seconds);
  /// Starts all nodes and runs `init` against node 1.
  void form();
  /// Runs a command to its end and returns its status.
  std::int32_t command(NodeId at, Command::Verb verb, NodeId node = 0, bool force = false);
  /// Each node runs, and knows them all and nobody else as voters.
  bool all_are_voters();
  /// Ends all faults; then there must be a leader, a commit, and equal logs and tables.
  void heal_and_compare();

  Dice dice;
  std::map<NodeId, Node> nodes;
  std::function<bool(const Message&)> loses;  ///< of the network

  // What has ever been committed anywhere.
  std::string truth;
  std::uint64_t truth_term = 0, truth_records = 0;
  std::map<std::uint64_t, NodeId> leaders;                      ///< by term
  std::map<std::pair<NodeId, std::uint64_t>, NodeId> votes;     ///< by voter and term
  std::map<std::uint64_t, std::uint64_t> acknowledged_changes;  ///< the last value of each key
  std::uint64_t serial = 0, acknowledged = 0, crashes = 0, renewed = 0, losses = 0;

 private:
  Settings settings_;
};

struct Totals {
  std::uint64_t acknowledged = 0, crashes = 0, elections = 0, cuts = 0, resets = 0, removals = 0;
  std::uint64_t renewed = 0, losses = 0, rejoined = 0;
};

/// Which disks a schedule loses. With any, the nodes have auto_init and auto_rejoin.
enum class LostDisks { kNone, kMinority, kAllButOne };

/// A random schedule of faults, then healing. Throws what went wrong.
void run_schedule(std::uint64_t seed,
                  Rule waived,
                  Totals& totals,
                  LostDisks lost = LostDisks::kNone);

}  // namespace tenon::raft::sim

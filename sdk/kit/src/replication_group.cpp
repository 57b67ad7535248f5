// tenon.replication/1 between real brokers: two if the broker assigns the roles, three if the
// plug-in elects.
#include "ledger.h"
#include "relay.h"
#include "store_client.h"
#include "subject.h"

#include "tenon/config/printer.h"

#include <chrono>
#include <future>
#include <vector>

namespace tenon::kit {
namespace {

using namespace std::chrono_literals;

/// Ten fill a segment of small_store_options().
constexpr std::size_t kLargeBytes = 100'000;
const Sending kUncopied{.needs_copy = false};
const Sending kLargeUncopied{.bytes = kLargeBytes, .needs_copy = false};

std::uint32_t replication_caps(const Session& session) {
  static const ConfigNode kOptions = Ports().options_of(1, session.options.options);
  host::InstanceOptions how;
  how.options = &kOptions;
  return Subject(session, how).interface<tenon_replication>(TENON_REPLICATION_IID)->caps;
}

class BrokerGroup {
 public:
  BrokerGroup(const Session& session, std::uint32_t caps)
      : elects_((caps & TENON_REPLICATION_ELECTS) != 0),
        waits_((caps & (TENON_REPLICATION_WAITS | TENON_REPLICATION_COMMITS)) != 0),
        nodes_(elects_ ? std::vector{1, 2, 3} : std::vector{1, 2}),
        site_(session, [&session](const Ports& ports, int node) {
          return fmt::format("[storage]\nplugin = \"{}\"\n[storage.options]\n{}\n",
                             kStoreId,
                             config::to_toml(small_store_options())) +
                 plugin_table(
                     session, "replication", ports.options_of(node, session.options.options));
        }) {}

  void copies_the_log() {
    start(elects_ ? nodes_ : std::vector{1});
    site_.settle([this] {
      const ops::Request init{proto::RequestCode::kReplicationCommand, {{"verb", "init"}}};
      if (elects_ && find_master() == 0) {
        (void)site_.call(1, init).has_value();  // a group may form without it
      }
      return find_master() != 0 ? "" : "no broker has become the master";
    });
    ledger_.create_topic(master(), kUncopied.topic);
    ledger_.send(master(), {.count = 5, .needs_copy = false}, 2);
    ledger_.send(master(), kLargeUncopied, 12);
    start(nodes_);
    goes_on();
  }

  void survives_a_cut() {
    if (!relay_.was_used()) {
      site_.session.skip(
          "no byte has passed the kit's relay; listen on the broker's listen_host, "
          "and connect to ha_addr or {peer1} to {peer3}");
      return;
    }
    const int alone = master();
    relay_.cut_after(0);
    const bool acknowledged = ledger_.try_send(alone, {}).empty();
    require(!(waits_ && acknowledged), "a send got SEND_OK while no replica could be reached");
    relay_.restore();
    goes_on();
  }

  void survives_a_kill_in_mid_copy() {
    const int replica = a_replica();
    site_.kill(replica);
    ledger_.send(master(), kLargeUncopied, 6);
    await_copies();
    const std::uint64_t end = site_.status(master()).end;
    relay_.cut_after(kLargeBytes * 5 / 2);
    start({replica});
    site_.settle([&] {
      return relay_.is_cut() || site_.status(replica).end >= end
                 ? ""
                 : "the replica does not copy what it has missed; " + state_text(replica);
    });
    std::this_thread::sleep_for(100ms);  // for the bytes that have passed
    site_.kill(replica);
    relay_.restore();
    start({replica});
    goes_on();
  }

  void fails_over() {
    const int old = master();
    ledger_.send(old, {}, 4);
    if (!waits_) {
      await_copies();
    }
    site_.kill(old);
    choose_successor();
    site_.settle([this] { return ledger_.audit(master()); });
    ledger_.send(master(), kUncopied, 2);
    start({old});
    rejoin(old);
  }

  /// @param tail  what only the old master gets
  /// @param successors  how many small messages the new one gets in its place
  void notices_divergence(const Sending& tail, int successors) {
    int old = 0;
    for (int attempt = 0; old == 0 && attempt < 3; ++attempt) {
      old = kill_master_with(tail);
    }
    if (old == 0) {
      site_.session.skip("the master stores nothing while its replicas are down");
      return;
    }
    std::vector<int> others = nodes_;
    std::erase(others, old);
    start(others);
    choose_successor();
    ledger_.send(master(), kUncopied, successors);
    start({old});
    rejoin(old);
  }

  void survives_retention() {
    const int replica = a_replica();
    const std::uint64_t end = site_.status(replica).end;
    site_.kill(replica);
    ledger_.send(master(), kLargeUncopied, 22);
    // A plug-in may also keep the segments for the replica, with set_floor.
    for (const auto give_up = std::chrono::steady_clock::now() + 4s;
         site_.status(master()).min <= end && std::chrono::steady_clock::now() < give_up;
         std::this_thread::sleep_for(100ms)) {
      (void)site_.call(master(), {proto::RequestCode::kDeleteExpiredCommitlog}).has_value();
    }
    start({replica});
    rejoin(replica);
  }

 private:
  /// Those that do not run. Only the first start of node 1 is as a master; then its store decides.
  void start(const std::vector<int>& nodes) {
    for (const int node : nodes) {
      if (!site_.runs(node)) {
        site_.launch(node, elects_ || (node == 1 && !first_erased_) ? 0 : 1);
      }
    }
    for (const int node : nodes) {
      relay_.open(site_.await_start(node).replication_port);
      relay_.open(site_.ports.replication(node));
    }
  }

  /// 0 if there is none.
  int find_master() {
    int found = 0;
    std::int64_t epoch = -1;
    for (const int node : nodes_) {
      if (const NodeStatus now = site_.runs(node) ? site_.status(node) : NodeStatus{};
          now.master && now.epoch > epoch) {
        found = node;
        epoch = now.epoch;
      }
    }
    return found;
  }

  int master() {
    int found = 0;
    site_.settle([&] { return (found = find_master()) != 0 ? "" : "no broker is the master"; });
    return found;
  }

  int a_replica() { return master() == 1 ? 2 : 1; }

  void choose_successor() {
    const ops::Request promote{proto::RequestCode::kChangeRole,
                               {{"role", "master"}, {"force", "true"}}};
    if (!elects_) {
      const auto done = site_.call(site_.runs(1) ? 1 : 2, promote);
      require(done.has_value(), "the promotion failed: {}", done ? "" : done.error().detail);
    }
    master();
  }

  std::string state_text(int replica) {
    const NodeStatus now = site_.status(replica);
    return fmt::format("{}the plug-in of broker {} {}",
                       now.verdict == "diverged" && now.state != "diverged"
                           ? "the broker has found that the logs differ, but "
                           : "",
                       replica,
                       now.state.empty() ? "lists no master" : "reports " + now.state);
  }

  Problem difference(int replica) {
    const int master = find_master();
    if (master == 0 || master == replica) {
      return master == 0 ? "no broker is the master" : "";
    }
    const NodeStatus copy = site_.status(replica);
    const std::uint64_t end = site_.status(master).end;
    Problem problem =
        copy.end != end
            ? fmt::format("the replica's log ends at {} and the master's at {}", copy.end, end)
            : ledger_.compare(replica, master);
    // A replica in doubt forwards pulls, so what it has served may have been the master's.
    if (problem.empty() && copy.verdict != "in-sync") {
      problem = "the logs are equally long, but the replica is not in sync";
    }
    return problem.empty() ? "" : problem + "; " + state_text(replica);
  }

  void await_copies() {
    for (const int node : nodes_) {
      site_.settle([&] { return site_.runs(node) ? difference(node) : ""; });
    }
  }

  /// All nodes agree, sends are acknowledged, and the nodes agree again.
  void goes_on() {
    await_copies();
    ledger_.send(master(), {}, 2);
    await_copies();
  }

  /// The node catches up by itself. Or its plug-in says that it cannot, and an operator helps.
  void rejoin(int node) {
    std::string state;
    site_.settle([&] {
      state = site_.status(node).state;
      return state == "diverged" || state == "refused" ? "" : difference(node);
    });
    if (state == "diverged" || state == "refused") {
      require(elects_ || !waits_ || !ledger_.try_send(master(), {}).empty(),
              "a send got SEND_OK, although the only replica was {}",
              state);
      if (!site_.call(node, {proto::RequestCode::kReplicationCommand, {{"verb", "truncate"}}})) {
        site_.kill(node);
        site_.erase_store(node);
        first_erased_ = first_erased_ || node == 1;
        start({node});
      }
    }
    goes_on();
  }

  /// Kills the replicas, and the master once it has stored the message.
  /// @return that master; 0 if it had noticed too soon that it was alone, and all nodes run again
  int kill_master_with(const Sending& tail) {
    const int old = master();
    const std::uint64_t end = site_.status(old).end;
    for (const int node : nodes_) {
      if (node != old) {
        site_.kill(node);
      }
    }
    const auto sent = std::async(std::launch::async, [&] { return ledger_.try_send(old, tail); });
    bool stored = false;
    site_.settle([&] {
      const bool over = sent.wait_for(0s) == std::future_status::ready;
      stored = site_.status(old).end >= end + tail.bytes;
      return stored || over ? "" : "a send without replicas gets no response";
    });
    if (stored) {
      site_.kill(old);
      return old;
    }
    start(nodes_);
    goes_on();
    return 0;
  }

  const bool elects_;
  const bool waits_;  ///< SEND_OK promises a second copy
  const std::vector<int> nodes_;
  bool first_erased_ = false;
  Relay relay_{};
  Site site_;
  Ledger ledger_{site_};
};

}  // namespace

void check_replication_in_group(const Session& session) {
  session.rule("between real brokers, a new replica gets the whole log");
  const std::uint32_t caps = replication_caps(session);
  if (const Problem absence = Site::absence(); !absence.empty()) {
    session.skip(absence);
    return;
  }
  if ((caps & TENON_REPLICATION_ELECTS) != 0 &&
      config::to_toml(session.options.options).find("{peer") == std::string::npos) {
    session.skip("it elects, so name three nodes in --option with {node} and {peer1} to {peer3}");
    return;
  }
  BrokerGroup group(session, caps);
  group.copies_the_log();
  session.rule("a broken link acknowledges nothing, and the copy goes on after it");
  group.survives_a_cut();
  session.rule("a replica that is killed within a record catches up");
  group.survives_a_kill_in_mid_copy();
  session.rule("the successor of a killed master has every acknowledged message");
  group.fails_over();
  session.rule("an old master with a longer log is repaired, or reported as diverged");
  group.notices_divergence(kLargeUncopied, 1);
  session.rule("so is one whose log is shorter, but ends with another message");
  group.notices_divergence(kUncopied, 3);
  session.rule("a replica behind the master's retention catches up, or is reported as refused");
  group.survives_retention();
}

}  // namespace tenon::kit

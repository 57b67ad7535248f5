// auto_init and auto_rejoin. TENON_SEED and TENON_SEEDS work as for the other schedules.
#include "model_group.h"
#include "seed.h"

#include <doctest/doctest.h>

#include <exception>
#include <string>

namespace tenon::raft::sim {
namespace {

struct SelfFormed {
  explicit SelfFormed(Rule waived = Rule::kNone)
      : group(1, 3, waived, true) {}

  void wait(int ticks) {
    group.run_until("", [&] { return ticks-- == 0; });
  }
  void complete() {
    group.heal_and_compare();
    group.run_until("a node does not rejoin", [this] { return group.all_are_voters(); });
  }
  void renew(NodeId id) {
    group[id].wipe();
    group[id].start();
  }

  Group group;
};

std::string violation_with(std::uint64_t seed, Rule waived, LostDisks lost, Totals& totals) {
  try {
    run_schedule(seed, waived, totals, lost);
  } catch (const std::exception& e) {
    return e.what();
  }
  return {};
}

TEST_SUITE("raft/joining") {
  TEST_CASE_FIXTURE(SelfFormed, "the group forms when the last peer has started") {
    group[1].start();
    group[2].start();
    wait(100);
    CHECK(group[1].detail("state") == "waiting");
    complete();
  }

  TEST_CASE("no group forms by itself while a peer holds messages") {
    for (const NodeId full : {NodeId{1}, NodeId{3}}) {
      SelfFormed s;
      s.group[full].commit_log.append_record(++s.group.serial, 0, 10);
      s.group[full].commit_log.durable = s.group[full].commit_log.end();
      for (auto& [id, node] : s.group.nodes) {
        node.start();
      }
      s.wait(100);
      CHECK(s.group[1].detail("state") == "waiting");
      CHECK(s.group.command(full, Command::Verb::kInit) == 0);
      s.complete();
    }
  }

  TEST_CASE_FIXTURE(SelfFormed, "each node loses its disk twice, and keeps its id over a restart") {
    complete();
    for (int i = 0; i < 6; ++i) {
      renew(static_cast<NodeId>(1 + i % 3));
      complete();
    }
    group[2].stop();
    complete();
    CHECK(group[2].detail("voters") == "201,202,203");
  }

  TEST_CASE_FIXTURE(SelfFormed, "an empty node does not help one that lags to a majority") {
    complete();
    group[2].kill();
    REQUIRE(group[1].send_message(50));
    const std::uint64_t before = group.acknowledged;
    group.run_until("no commit", [&] { return group.acknowledged > before; });
    group[1].kill();
    renew(3);
    group[2].start();
    wait(300);
    CHECK(group.leader() == nullptr);
    complete();
  }

  TEST_CASE_FIXTURE(SelfFormed, "it does not vote before it has the log") {
    complete();
    group.loses = [](const Message& m) { return m.to == 103 && m.is_bulk(); };
    renew(3);
    wait(100);
    CHECK(group.leader()->detail("voters") == "1,2");
    CHECK(group.leader()->detail("learners") == "103");
    complete();
  }

  TEST_CASE_FIXTURE(SelfFormed, "with a majority of the disks lost, only force-alone goes on") {
    complete();
    group[3].kill();
    renew(1);
    renew(2);
    wait(100);
    group[3].start();
    wait(100);
    CHECK(group.leader() == nullptr);
    CHECK(group[1].detail("state") == "waiting");
    CHECK(group.command(3, Command::Verb::kForceAlone) == 0);
    complete();
  }

  TEST_CASE_FIXTURE(SelfFormed, "a node that was invited in vain takes part in a new group") {
    complete();
    group.loses = [](const Message& m) { return m.from == 103; };
    renew(3);
    group.run_until("no invitation", [&] { return group[3].member() == 103; });
    const std::string lost_group = group[1].detail("group");
    renew(1);
    renew(2);
    group.leaders.clear();
    group.votes.clear();
    group.truth.clear();
    group.truth_records = 0;
    complete();
    CHECK(group[3].detail("voters") == "1,2,3");
    CHECK(group[3].detail("group") != lost_group);
  }

  TEST_CASE("random schedules with lost disks break no promise") {
    const auto first = static_cast<std::uint64_t>(test::env_number("TENON_SEED", 1));
    const auto count = static_cast<std::uint64_t>(test::env_number("TENON_SEEDS", 1000)) / 4 + 1;
    for (const LostDisks lost : {LostDisks::kMinority, LostDisks::kAllButOne}) {
      Totals totals;
      for (std::uint64_t seed = first; seed < first + count; ++seed) {
        const std::string violation = violation_with(seed, Rule::kNone, lost, totals);
        CHECK_MESSAGE(violation.empty(), "TENON_SEED=" << seed << ": " << violation);
      }
      MESSAGE(count << " schedules: " << totals.acknowledged << " acknowledgements, "
                    << totals.rejoined << " nodes rejoined");
      CHECK(totals.acknowledged >= count / 2);
      CHECK((lost != LostDisks::kMinority || totals.rejoined >= count / 2));
    }
  }

  TEST_CASE("forming a group without all peers is noticed") {
    Totals totals;
    std::string violation;
    for (std::uint64_t seed = 1; violation.empty() && seed < 1000; ++seed) {
      violation = violation_with(seed, Rule::kInitWithAllPeers, LostDisks::kAllButOne, totals);
    }
    CHECK_FALSE(violation.empty());
  }
}

}  // namespace
}  // namespace tenon::raft::sim

// A doubtful node leaves the lead to a fitter one, and leads if no other can.
#include "model_group.h"

#include "tenon/abi/replication.h"

#include <doctest/doctest.h>

#include <functional>
#include <string>

namespace tenon::raft::sim {
namespace {

/// Node 1 leads, and all know each other's ranks.
void form_with_ranks(Group& group, std::uint8_t second, std::uint8_t third) {
  group.form();
  group[2].set_rank(second);
  group[3].set_rank(third);
  group.let_seconds_pass(1);
}

void await_lead_of(Group& group, NodeId id) {
  group.run_until("the expected node does not lead", [&] { return group.leader() == &group[id]; });
}

void expect_lead_stays(Group& group, NodeId id) {
  await_lead_of(group, id);
  const std::size_t terms = group.leaders.size();
  group.let_seconds_pass(30);
  expect(group.leaders.size() == terms && group[id].is_open(), "the lead goes back and forth");
}

void append_up_to_segment(Group& group, std::uint64_t segment) {
  while (group[1].commit_log.end() <= segment * ModelLog::kSegmentBytes) {
    expect(group[1].send_message(150), "a send is rejected");
    group.settle();
  }
}

void fit_node_is_elected(Rule waived) {
  for (std::uint64_t seed = 1; seed <= 30; ++seed) {
    Group group(seed, 3, waived);
    form_with_ranks(group, 1, 0);
    group[1].kill();
    int ticks = 0;
    group.run_until("", [&] { return group.leader() != nullptr || ++ticks == 10; });
    expect(group.leader() == &group[3], "the fit node is not elected within two timeouts");
  }
}

void fit_node_cannot_serve(Rule waived, const std::function<void(Group&)>& trouble) {
  Group group(1, 3, waived);
  form_with_ranks(group, 1, 2);
  trouble(group);
  expect_lead_stays(group, 2);
}

std::size_t terms_with_dropped_packets(Rule waived) {
  Group group(1, 3, waived);
  form_with_ranks(group, 1, 1);
  group[1].uplink.packet_bytes = 300;
  for (int seconds = 0; seconds < 200; ++seconds) {
    group[1].send_message(400);
    group.let_seconds_pass(1);
  }
  return group.leaders.size();
}

void delete_oldest_segment(Group& group) {
  append_up_to_segment(group, 2);
  group.run_until("no segment expires", [&] {
    group[1].commit_log.expire_a_segment();
    return group[1].commit_log.min != 0;
  });
  group.let_seconds_pass(2);
}

/// Node 3 is down, and needs a segment that only the leader has deleted.
void lose_leaders_head(Group& group) {
  group.form();
  append_up_to_segment(group, 0);
  group[3].stop();
  delete_oldest_segment(group);
}

void expect_whole_log(Group& group) {
  group.run_until("it does not catch up", [&] { return group[3].visible() == group.truth.size(); });
  expect(group[3].commit_log.min == 0, "a sound log is discarded");
}

void verdict_comes_late(NodeId count, Rule waived) {
  Group group(1, count, waived);
  lose_leaders_head(group);
  for (NodeId id = 4; id <= count; ++id) {  // nothing is committed without node 3
    group[id].kill();
  }
  group[3].start();
  group[1].send_message(10);
  group.let_seconds_pass(3);
  group[1].set_rank(1);
  expect_whole_log(group);
}

TEST_SUITE("raft/succession") {
  TEST_CASE("a fit node is elected before a doubtful one, with its vote and without delay") {
    CHECK_NOTHROW(fit_node_is_elected(Rule::kNone));
    CHECK_THROWS_WITH(fit_node_is_elected(Rule::kFitNodesCampaignFirst),
                      "the fit node is not elected within two timeouts");
  }

  TEST_CASE("a doubtful node with the longest log wins, and hands over before it serves") {
    Group group(1, 3, Rule::kNone);
    form_with_ranks(group, 255, 0);
    group[2].opens = false;
    group.loses = [](const Message& m) { return m.from == 1 && m.to == 3; };
    append_up_to_segment(group, 1);
    group[1].kill();
    group.let_seconds_pass(3);
    CHECK(group[2].term() != 0);
    CHECK(group.leader() == &group[3]);
  }

  TEST_CASE("the lead goes to the lowest rank, and stays among equals") {
    Group group(1, 3, Rule::kNone);
    form_with_ranks(group, 2, 1);
    group[1].set_rank(1);
    expect_lead_stays(group, 1);
    group[1].set_rank(3);
    group.let_seconds_pass(1);
    CHECK(group.leader() == &group[3]);
    CHECK(group.leaders.size() == 2);
    group[3].kill();
    expect_lead_stays(group, 2);
    CHECK(group[1].detail("doubtful") ==
          "node 1 (rank 3): its clock is wrong; node 2 (rank 2): its clock is wrong");
  }

  TEST_CASE("a leader that stops picks the fit node") {
    Group group(1, 3, Rule::kNone);
    form_with_ranks(group, 1, 0);
    CHECK(group.command(1, Command::Verb::kLeave) == TENON_OK);
    CHECK(group.leader() == &group[3]);
    CHECK(group[2].term() == 0);
  }

  TEST_CASE("a greeting leaves its sender's rank as it was") {
    Group group(1, 3, Rule::kNone);
    Message greeting;
    group.loses = [&greeting](const Message& m) {
      if (m.type == Type::kReport && m.from == 2 && m.to == 1) {
        greeting = m;
      }
      return false;
    };
    form_with_ranks(group, 1, 0);
    greeting.report.doubt = {};
    greeting.report.log_start.reset();
    group[1].drive([&greeting](Driver& driver) { CHECK(driver.receive(greeting).empty()); });
    CHECK(group[1].detail("doubtful") == "node 2 (rank 1): its clock is wrong");
  }

  TEST_CASE("a transfer to a doubtful node needs force, which lasts for one term") {
    for (const NodeId via : {NodeId{1}, NodeId{3}}) {
      Group group(1, 3, Rule::kNone);
      form_with_ranks(group, 1, 1);
      CHECK(group.command(via, Command::Verb::kTransfer) == TENON_CONFLICT);
      CHECK(group.command(via, Command::Verb::kTransfer, 2) == TENON_CONFLICT);
      CHECK(group[via].response->second.find("its clock is wrong") != std::string::npos);
      CHECK(group.command(via, Command::Verb::kTransfer, 2, true) == TENON_OK);
      expect_lead_stays(group, 2);
      CHECK(group.command(2, Command::Verb::kTransfer, 3, true) == TENON_OK);
      CHECK(group.command(3, Command::Verb::kTransfer, 2) == TENON_OK);
      expect_lead_stays(group, 1);
    }
  }

  TEST_CASE("a fit node that cannot serve does not get the lead back") {
    const auto full = [](Group& group) {
      group[1].hazards.full = group[1].hazards.full_is_known = true;
    };
    const auto unregistered = [](Group& group) { group[1].registered = false; };
    const auto wrong_bit = [](Group& group) {
      group[3].stop();
      append_up_to_segment(group, 1);
      group[1].commit_log.bytes[50] ^= 1;
      group[3].start();
      expect_whole_log(group);  // the model compares the bytes that it has got
    };
    CHECK_NOTHROW(fit_node_cannot_serve(Rule::kNone, full));
    CHECK_NOTHROW(fit_node_cannot_serve(Rule::kNone, unregistered));
    CHECK_NOTHROW(fit_node_cannot_serve(Rule::kNone, wrong_bit));
    CHECK_THROWS(fit_node_cannot_serve(Rule::kPassOverFailedLeaders, unregistered));
    CHECK_THROWS(fit_node_cannot_serve(Rule::kPassOverFailedLeaders, wrong_bit));
    CHECK(terms_with_dropped_packets(Rule::kNone) <= 10);
    CHECK(terms_with_dropped_packets(Rule::kPassOverFailedLeaders) > 30);
  }

  TEST_CASE("while a hand-over keeps failing, sends go on and no base is sent") {
    Group group(1, 3, Rule::kNone);
    lose_leaders_head(group);
    group.loses = [](const Message& m) { return m.type == Type::kTimeoutNow; };
    group[1].set_rank(1);
    group[3].start();
    int held_up = 0;
    for (int seconds = 0; seconds < 60; ++seconds) {
      group.let_seconds_pass(1);
      held_up += group[1].send_message(10) ? 0 : 1;
    }
    CHECK(held_up <= 6);
    group.loses = nullptr;
    CHECK_NOTHROW(expect_whole_log(group));
  }

  TEST_CASE("a follower keeps its log if another node can continue it") {
    for (const NodeId count : {NodeId{3}, NodeId{5}}) {
      CHECK_NOTHROW(verdict_comes_late(count, Rule::kNone));
      CHECK_THROWS_WITH(verdict_comes_late(count, Rule::kHoldBackBase), "a sound log is discarded");
    }
  }

  TEST_CASE("a base that is held back is not taken for a lost one") {
    Group group(1, 5, Rule::kNone);
    group.form();
    append_up_to_segment(group, 0);
    group[3].stop();
    group[4].stop();
    delete_oldest_segment(group);
    group[5].kill();
    group[3].start();
    group[4].start();
    CHECK_NOTHROW(expect_lead_stays(group, 1));
    CHECK(group[3].visible() == group.truth.size());
  }

  TEST_CASE("a doubtful leader sends a base if the group has no other majority") {
    Group group(1, 3, Rule::kNone);
    lose_leaders_head(group);
    group[2].kill();
    group[1].set_rank(1);
    group[3].start();
    const std::uint64_t before = group.acknowledged;
    group[1].send_message(10);
    group.let_seconds_pass(8);
    CHECK(group.acknowledged > before);
  }
}

}  // namespace
}  // namespace tenon::raft::sim

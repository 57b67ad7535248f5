// TENON_SEEDS=n runs more schedules, TENON_SEED=n begins with that one, TENON_TRACE=1 prints the
// nodes' log lines. The target raft_simulator_long runs 100 000.
#include "model_group.h"
#include "seed.h"

#include <doctest/doctest.h>

#include <exception>
#include <string>
#include <utility>

namespace tenon::raft::sim {
namespace {

std::string violation_of(std::uint64_t seed, Rule waived, Totals& totals) {
  try {
    run_schedule(seed, waived, totals);
  } catch (const std::exception& e) {
    return e.what();
  }
  return {};
}

TEST_SUITE("raft/simulator") {
  TEST_CASE("random schedules of faults break no promise") {
    const auto first = static_cast<std::uint64_t>(test::env_number("TENON_SEED", 1));
    const auto count = static_cast<std::uint64_t>(test::env_number("TENON_SEEDS", 1000));
    Totals totals;
    for (std::uint64_t seed = first; seed < first + count; ++seed) {
      const std::string violation = violation_of(seed, Rule::kNone, totals);
      CHECK_MESSAGE(violation.empty(), "TENON_SEED=" << seed << ": " << violation);
    }
    MESSAGE(count << " schedules: " << totals.acknowledged << " acknowledgements, "
                  << totals.crashes << " crashes, " << totals.elections << " leaders, "
                  << totals.cuts << " cuts, " << totals.resets << " resets, " << totals.removals
                  << " removals, " << totals.renewed << " renewals, " << totals.losses
                  << " damaged logs");
    if (count >= 100) {  // the schedules do reach what they are for
      CHECK(totals.acknowledged > 40 * count);
      CHECK(totals.elections > 3 * count);
      CHECK(totals.renewed > count);
      CHECK(totals.losses > count / 10);
      CHECK(totals.cuts > count);
      CHECK(totals.resets > count / 4);
      CHECK(totals.removals > count / 10);
    }
  }

  // After a change that moves the schedules, search again for seeds that need these rules.
  TEST_CASE("rare schedules: a crash while entries are refetched, a power cut after retention") {
    for (const auto& [seed, rule] : {std::pair(5031U, Rule::kCutTailAfterRefetch),
                                     std::pair(6438U, Rule::kKeepIndexAtSegmentEnd)}) {
      Totals totals;
      CHECK(violation_of(seed, Rule::kNone, totals).empty());
      CHECK_FALSE(violation_of(seed, rule, totals).empty());
    }
  }

  TEST_CASE("a seed is one exact schedule") {
    Totals one;
    Totals two;
    run_schedule(7, Rule::kNone, one);
    run_schedule(7, Rule::kNone, two);
    CHECK(one.acknowledged == two.acknowledged);
    CHECK(one.crashes == two.crashes);
    CHECK(one.elections == two.elections);
  }

  TEST_CASE("waiving any one rule is noticed") {
    const std::pair<Rule, const char*> rules[] = {
        {Rule::kRespondAfterSync, "respond after the sync"},
        {Rule::kSyncIndex, "sync the index"},
        {Rule::kSyncVote, "sync the vote"},
        {Rule::kVerifyAtRecovery, "verify at recovery"},
        {Rule::kCutUnproposed, "cut the unproposed tail"},
        {Rule::kCloseGate, "settle the waiters"},
        {Rule::kSyncBeforeRemovingIndex, "sync before an index file is removed"},
        {Rule::kMarkReset, "mark a reset"},
        {Rule::kCurrentMembersInBase, "current members in a base"},
        {Rule::kReportBaseSent, "report a base as sent"},
        {Rule::kRestoreCheckpoint, "take the tables from the checkpoint"},
        {Rule::kReplayChanges, "replay the changes after it"},
        {Rule::kYieldToFitter, "hand over to a fitter node"},
        {Rule::kStepDownWhenRemoved, "step down when removed"}};
    for (const auto& rule : rules) {
      Totals totals;
      std::string violation;
      std::uint64_t seed = 0;
      while (violation.empty() && seed < 1000) {
        violation = violation_of(++seed, rule.first, totals);
      }
      MESSAGE(std::string(rule.second) << ": seed " << seed << ": " << violation);
      CHECK_FALSE(violation.empty());
    }
  }
}

}  // namespace
}  // namespace tenon::raft::sim

// Which waiting messages are carried forward, and the journal of dead letters.
#include "tenon/feature/carrying.h"

#include "tenon/letters/journal.h"

#include <doctest/doctest.h>

#include <cstdint>
#include <initializer_list>
#include <utility>
#include <vector>

namespace tenon {
namespace {

/// Segments have 100 bytes.
std::uint64_t carry_limit(std::uint64_t below,
                          std::initializer_list<std::pair<std::uint64_t, std::uint64_t>> records) {
  feature::CarryPlan plan(100, below);
  for (const auto& [phys, bytes] : records) {
    plan.add(phys, bytes);
  }
  return plan.cut().limit;
}

}  // namespace

TEST_SUITE("feature/carrying") {
  TEST_CASE("up to half of the held segments is carried") {
    CHECK(carry_limit(300, {{210, 50}}) == 300);
    CHECK(carry_limit(300, {{210, 51}}) == 0);
    CHECK(carry_limit(400, {{210, 51}}) == 400);
    CHECK(carry_limit(300, {{260, 30}, {210, 30}}) == 0);
    CHECK(carry_limit(300, {{210, 10}, {300, 90}}) == 300);
  }

  TEST_CASE("a carry ends in front of crowded segments, unless more room lies behind them") {
    CHECK(carry_limit(500, {{0, 1}, {300, 90}, {400, 90}}) == 300);
    CHECK(carry_limit(900, {{0, 1}, {300, 90}, {400, 90}}) == 900);
  }

  TEST_CASE("a journal entry keeps its form, and long ones are split") {
    using letters::State;
    const std::vector<letters::Mark> runs(5000, {3, 5, State::kPending});
    CHECK(letters::encode_entries(0, State::kResent, std::span(runs).first(1)) ==
          std::vector<std::string>{R"({"queue":0,"state":"resent","offsets":[[3,5]]})"});
    const auto bodies = letters::encode_entries(2, State::kCarried, runs);
    REQUIRE(bodies.size() == 2);
    const auto last = letters::decode_entry(bodies[1]).value_or(letters::Entry());
    CHECK(last.queue == 2);
    CHECK(last.marks == std::vector<letters::Mark>(904, {3, 5, State::kCarried}));
    CHECK(!letters::decode_entry("[]"));
  }

  TEST_CASE("the first pending offset lies behind adjacent marks") {
    letters::Marks marks;
    for (const letters::Mark& mark : {letters::Mark{2, 4}, {4, 5}, {6, 7}}) {
      letters::add_mark(marks, mark);
    }
    CHECK(letters::first_unmarked(marks, 1) == 1);
    CHECK(letters::first_unmarked(marks, 2) == 5);
    CHECK(letters::first_unmarked(marks, 6) == 7);
  }
}

}  // namespace tenon

#include "schedule.h"

#include <doctest/doctest.h>

#include <vector>

namespace tenon::txn_http {
namespace {

constexpr std::int64_t kBornMs = 1'800'000'000'000;

/// The broker's rounds over one transaction, with a connected producer.
struct Rounds : Respondent {
  explicit Rounds(const txn_default::Settings& settings = {})
      : schedule(settings, 5'000) {
    half.born_ms = half.store_ms = kBornMs;
    half.immunity_s = -1;
  }

  Reply ask(std::string /*question*/, bool /*again*/) override {
    Reply fresh = full ? nullptr : std::make_shared<std::atomic<Answer>>(Answer::kAwaited);
    questions += full ? 0 : 1;
    last = fresh;
    return fresh;
  }

  /// The answer arrives after the round.
  std::uint32_t run(Answer answer) {
    const tenon_txn_round round{sizeof round, TENON_ROUND_OP_EXHAUSTED, now_ms, now_ms, 0, 0};
    const std::uint32_t verdict = schedule.decide(round, half, this);
    if (verdict == TENON_TXN_CHECK) {
      ++half.checks_sent;
      checked_ms.push_back(half.store_ms = now_ms);
    }
    if (const Reply reply = last.lock()) {
      reply->store(answer);
    }
    now_ms = schedule.next_round(now_ms, now_ms);
    return verdict;
  }

  Schedule schedule;
  tenon_half half{};
  std::int64_t now_ms = kBornMs + 10'000;
  bool full = false;
  int questions = 0;
  Reply::weak_type last{};
  std::vector<std::int64_t> checked_ms{};
};

TEST_CASE_FIXTURE(Rounds, "an outcome is collected a second later, and holds until it is stored") {
  CHECK(run(Answer::kCommit) == TENON_TXN_LATER);
  CHECK(now_ms == kBornMs + 11'000);
  for (int i = 0; i < 5; ++i) {
    CHECK(run(Answer::kCommit) == TENON_TXN_COMMIT);
  }
  CHECK(questions == 1);
}

TEST_CASE_FIXTURE(Rounds, "nobody is asked about a young or an immune transaction") {
  now_ms = kBornMs + 5'000;
  CHECK(run(Answer::kRollback) == TENON_TXN_STOP);
  half.immunity_s = 600;
  CHECK(run(Answer::kRollback) == TENON_TXN_LATER);
  CHECK(questions == 0);
}

TEST_CASE("with max_checks, an unknown outcome is given up after 15 check-backs in 15 minutes") {
  Rounds rounds({.max_checks = 15});
  for (int i = 0; rounds.run(Answer::kUnknown) != TENON_TXN_EXHAUSTED; ++i) {
    REQUIRE(i < 32);
  }
  REQUIRE(rounds.checked_ms.size() == 15);
  CHECK(rounds.checked_ms.back() - rounds.checked_ms.front() == 14 * 60'000);
  CHECK(rounds.questions == 16);
}

TEST_CASE_FIXTURE(Rounds, "without a limit, producers are asked ever more seldom, but hourly") {
  while (now_ms < kBornMs + 100LL * 3'600'000) {
    REQUIRE(run(Answer::kUnknown) != TENON_TXN_EXHAUSTED);
  }
  std::vector<std::int64_t> minutes;
  for (std::size_t i = 1; i < checked_ms.size(); ++i) {
    minutes.push_back((checked_ms[i] - checked_ms[i - 1] + 30'000) / 60'000);
  }
  std::vector<std::int64_t> expected(14, 1);
  expected.insert(expected.end(), {2, 4, 8, 16, 32});
  expected.insert(expected.end(), 98, 60);
  CHECK(minutes == expected);
  CHECK(questions == 6000);
}

TEST_CASE("without an answer, producers are asked once in an interval, and nothing is given up") {
  for (const auto& [answer, full] : {std::pair{Answer::kFailed, false},
                                     std::pair{Answer::kAwaited, false},
                                     std::pair{Answer::kAwaited, true}}) {
    Rounds rounds({.max_checks = 15});
    rounds.full = full;
    while (rounds.now_ms < kBornMs + 3'600'000) {
      REQUIRE(rounds.run(answer) != TENON_TXN_EXHAUSTED);
    }
    CHECK(rounds.checked_ms.size() == 60);
    rounds.full = false;
    rounds.run(Answer::kRollback);
    CHECK(rounds.run(Answer::kRollback) == TENON_TXN_ROLLBACK);
  }
}

TEST_CASE_FIXTURE(Rounds, "another message at the same offset does not inherit an outcome") {
  run(Answer::kCommit);
  half.topic = tenon_str_of("Other");
  CHECK(run(Answer::kAwaited) == TENON_TXN_LATER);
  CHECK(questions == 2);
}

TEST_CASE_FIXTURE(Rounds, "long rounds are spaced, and a settled transaction is forgotten") {
  run(Answer::kAwaited);
  CHECK(schedule.next_round(now_ms, now_ms + 2'000) == now_ms + 20'000);
  now_ms += 180'000;
  CHECK(schedule.next_round(now_ms, now_ms) == now_ms + 60'000);
  CHECK(last.expired());
}

}  // namespace
}  // namespace tenon::txn_http

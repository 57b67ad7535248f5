// How an I/O thread tells from its laps that unread sends have waited too long.
#include "util/input_lag.h"

#include <doctest/doctest.h>

#include <cstddef>
#include <cstdint>

using namespace tenon::broker;

TEST_SUITE("broker/overload") {
  TEST_CASE("a part of the reads is refused that grows with the laps, one pause is forgiven") {
    constexpr std::uint64_t kMs = 1'000'000;
    InputLag lag(200, 10'000);
    std::uint64_t now = 5'000 * kMs;
    CHECK(lag.input(1, now));
    CHECK_FALSE(lag.input(1, now));
    CHECK_FALSE(lag.crowded());
    /// Of 1024 reads that come `after` the last mark.
    const auto refused = [&](std::uint64_t after_ms) {
      std::size_t count = 0;
      for (std::uint32_t random = 0; random < 1024; ++random) {
        count += lag.refused_age_ms(now + after_ms * kMs, random) != 0 ? 1 : 0;
      }
      return count;
    };
    const auto wait_together = [&](std::size_t requests) {
      lag.input(requests, now + InputLag::kMarkMs * kMs);
    };
    CHECK(refused(1'000) == 0);
    SUBCASE("a fast producer with few sends in flight, and a pause") {
      for (std::uint64_t turn = 0; turn < 100; ++turn) {
        lag.input(128, now + turn * kMs / 10);
      }
      lag.input(128, now + 150 * kMs);
      CHECK(refused(150) == 0);
      CHECK(lag.mark(now += 150 * kMs));
      CHECK(refused(0) == 0);
    }
    SUBCASE("a fast producer with few sends in flight, and a timer that is late") {
      wait_together(2'000);
      CHECK(lag.mark(now += 12 * kMs));
      for (std::uint64_t ms = 10; ms < 300; ++ms) {
        lag.input(256, now + ms * kMs);
        REQUIRE(refused(ms) == 0);
        if (lag.wants_probe()) {
          CHECK_FALSE(lag.wants_probe());
          lag.went_round(now + ms * kMs);
        }
      }
      CHECK(lag.mark(now += 300 * kMs));
      CHECK(refused(0) == 0);
    }
    SUBCASE("two long rounds before a timer that is on time") {
      for (std::uint64_t ms = 60; ms <= 120; ms += 60) {
        wait_together(2'000);
        REQUIRE(lag.wants_probe());
        lag.went_round(now + ms * kMs);
      }
      CHECK(refused(120) == 1024);
    }
    SUBCASE("thousands of ready sockets, 128 in a round, before a timer that is on time") {
      for (std::uint64_t ms = 10; ms < 120; ms += 6) {
        bool probing = false;
        for (int read = 0; read < 128; ++read) {
          lag.input(1, now + ms * kMs);
          probing |= lag.wants_probe();
        }
        if (probing) {
          lag.went_round(now + (ms + 6) * kMs);
        }
      }
      CHECK(refused(120) == 1024);
    }
    SUBCASE("idle: the marks end, and a pause counts nothing") {
      CHECK(lag.mark(now += 10 * kMs));
      CHECK_FALSE(lag.mark(now += 10 * kMs));
      now += 60'000 * kMs;
      CHECK(lag.input(1, now));
      CHECK_FALSE(lag.crowded());
      CHECK(refused(0) == 0);
    }
    SUBCASE("one long lap") {
      CHECK(lag.mark(now += 10 * kMs));
      wait_together(998);
      CHECK(refused(900) == 0);
      wait_together(2);  // not a pause: there is too much to do
      CHECK(lag.crowded());
      CHECK(refused(80) == 0);
      CHECK(refused(100) == 1024);
      CHECK(lag.refused_age_ms(now + 900 * kMs, 1'023) == 910);
      CHECK(lag.mark(now += 900 * kMs));
      CHECK(refused(0) == 1024);  // what comes now waited meanwhile
      wait_together(1'000);
      CHECK(lag.mark(now += 10 * kMs));  // caught up
      CHECK(refused(0) == 0);
      CHECK(refused(80) == 0);
    }
    SUBCASE("one long lap, then a short round of few reads: what comes next has not waited") {
      wait_together(4'000);
      CHECK(lag.mark(now += 120 * kMs));
      for (const std::size_t reads : {128U, 1U}) {
        CHECK(refused(0) == 1024);
        for (std::size_t read = 0; read < reads; ++read) {
          lag.input(1, now);
          CHECK(lag.wants_probe() == (read == 0));
        }
        lag.went_round(now + kMs);
      }
      CHECK(refused(1) == 0);
    }
    SUBCASE("lap after lap, and earlier when there is more than a queue takes") {
      CHECK(lag.mark(now += 10 * kMs));
      struct Case {
        std::size_t requests;
        std::uint64_t lap_ms;
        std::size_t share;
      };
      for (const Case& c : {Case{9'999, 80, 0},
                            Case{9'999, 85, 256},
                            Case{1'000, 90, 512},
                            Case{1'000, 100, 1024},
                            Case{1'000, 300, 1024},
                            Case{999, 300, 0},
                            Case{10'000, 20, 0},
                            Case{10'000, 35, 512},
                            Case{50'000, 50, 1024},
                            Case{50'000, 10, 0}}) {
        wait_together(c.requests);
        CHECK(lag.mark(now += c.lap_ms * kMs));
        CAPTURE(c.requests);
        CAPTURE(c.lap_ms);
        CHECK(refused(0) == c.share);
      }
    }
    SUBCASE("long laps of a machine that has no time, with little to do") {
      for (int i = 0; i < 5; ++i) {
        wait_together(100);
        CHECK(lag.mark(now += 300 * kMs));
        CHECK(refused(200) == 0);
      }
    }
  }
}

#include "net_fixture.h"

#include <map>

using namespace tenon;
using namespace tenon::net;
using namespace tenon::net::test;

TEST_SUITE("net/io_pool") {
  TEST_CASE("posted functions run on their thread in the order of each poster") {
    auto pool = IoPool::start({.threads = 2}).value();
    Waiter waiter;
    std::map<int, std::vector<int>> seen;
    std::vector<std::thread> posters;
    for (int p = 0; p < 4; ++p) {
      posters.emplace_back([&, p] {
        for (int i = 0; i < 1000; ++i) {
          pool->at(1).post([&, p, i] {
            CHECK(pool->at(1).is_current());
            CHECK_FALSE(pool->at(0).is_current());
            waiter.change([&] { seen[p].push_back(i); });
          });
        }
      });
    }
    for (auto& t : posters) {
      t.join();
    }
    REQUIRE(waiter.wait(
        [&] { return seen[0].size() + seen[1].size() + seen[2].size() + seen[3].size() == 4000; }));
    for (int p = 0; p < 4; ++p) {
      CHECK(std::is_sorted(seen[p].begin(), seen[p].end()));
    }
  }

  TEST_CASE("a caller stands in for an idle thread, and passes nothing that was posted") {
    auto pool = IoPool::start({}).value();
    IoThread& thread = pool->at(0);
    std::vector<int> order;  // no lock: one at a time has the thread's turn
    const auto caller = std::this_thread::get_id();
    const auto add_here = [&](int n) {
      while (!thread.try_stand_in([&] {
        CHECK(thread.is_current());
        CHECK(std::this_thread::get_id() == caller);
        CHECK_FALSE(thread.try_stand_in([] {}));
        order.push_back(n);
      })) {
        std::this_thread::yield();
      }
    };
    for (int i = 0; i < 200; i += 2) {
      thread.post([&order, i] { order.push_back(i); });
      add_here(i + 1);
    }
    CHECK_FALSE(thread.is_current());
    pool->stop();
    CHECK(order.size() == 200);
    CHECK(std::ranges::is_sorted(order));
    CHECK_FALSE(thread.try_stand_in([] {}));
  }

  TEST_CASE("what is handed over runs after the event, also if its thread is busy") {
    auto pool = IoPool::start({.threads = 2}).value();
    Waiter waiter;
    std::string order;
    const auto note = [&](char what) { waiter.change([&] { order += what; }); };
    const auto hand_over = [&](IoThread& to) {
      pool->at(0).post([&] {
        to.hand_over([&] { note(to.is_current() ? 'h' : '?'); });
        note('e');
      });
    };
    hand_over(pool->at(0));
    REQUIRE(waiter.wait([&] { return order == "eh"; }));
    hand_over(pool->at(1));
    REQUIRE(waiter.wait([&] { return order == "eheh"; }));
    pool->at(1).post([&] { CHECK(waiter.wait([&] { return order == "ehehe"; })); });
    hand_over(pool->at(1));
    REQUIRE(waiter.wait([&] { return order == "eheheh"; }));
  }

  TEST_CASE("what is handed over to an idle thread runs without waking it") {
    auto pool = IoPool::start({.threads = 2}).value();
    Waiter waiter;
    std::string order;
    const auto note = [&](char what) { waiter.change([&] { order += what; }); };
    pool->at(0).post([&] {
      pool->at(0).post([&] { note('p'); });
      pool->at(0).hand_over([&] { note('h'); });
    });
    REQUIRE(waiter.wait([&] { return order.size() == 2; }));
    CHECK(order == "hp");

    // The other thread may not be idle yet, and then gets a post.
    bool stood_in = false;
    for (std::size_t tries = 1; tries <= 1000 && !stood_in; ++tries) {
      pool->at(0).post([&] {
        pool->at(1).hand_over([&, caller = std::this_thread::get_id()] {
          stood_in = std::this_thread::get_id() == caller;
          note('s');
        });
      });
      REQUIRE(waiter.wait([&] { return order.size() == 2 + tries; }));
      std::this_thread::sleep_for(1ms);
    }
    CHECK(stood_in);
  }

  TEST_CASE("timers fire in order of their delay, never early, repeated ones until cancelled") {
    auto pool = IoPool::start({}).value();
    IoThread& thread = pool->at(0);
    Waiter waiter;
    std::string order;
    int ticks = 0;
    const auto start = std::chrono::steady_clock::now();
    std::chrono::steady_clock::duration first{};
    thread.after(30ms, [&] { waiter.change([&] { order += 'b'; }); });
    thread.after(10ms, [&] {
      waiter.change([&] {
        first = std::chrono::steady_clock::now() - start;
        order += 'a';
      });
    });
    const TimerId never = thread.after(20ms, [&] { waiter.change([&] { order += 'x'; }); });
    thread.cancel(never);
    TimerId repeated = 0;
    waiter.change([&] {
      repeated = thread.every(2ms, [&] {
        waiter.change([&] {
          if (++ticks == 5) {
            thread.cancel(repeated);
          }
        });
      });
    });
    REQUIRE(waiter.wait([&] { return order.size() >= 2 && ticks >= 5; }));
    thread.after(10ms, [&] { waiter.change([&] { order += 'c'; }); });
    REQUIRE(waiter.wait([&] { return order.size() >= 3; }));
    CHECK(order == "abc");
    CHECK(first >= 10ms);
    CHECK(ticks == 5);
  }

  TEST_CASE("after stop nothing runs and everything is destroyed") {
    auto pool = IoPool::start({}).value();
    auto token = std::make_shared<int>(0);
    pool->at(0).after(1h, [token] { FAIL("a timer ran after stop"); });
    pool->stop();
    CHECK(token.use_count() == 1);
    pool->at(0).post([token] { FAIL("a function ran after stop"); });
    pool->at(0).after(1ms, [token] { FAIL("a timer ran after stop"); });
    CHECK(token.use_count() == 1);
    pool->stop();
  }

  TEST_CASE("a pool without threads is refused") {
    CHECK(IoPool::start({.threads = 0}).error().code == Errc::kInvalid);
  }
}

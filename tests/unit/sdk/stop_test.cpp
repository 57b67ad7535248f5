// What a producer and a consumer still do for the program when they are stopped, and what not any more.
#include "consumer/consumer_core.h"
#include "fake_cluster.h"
#include "producer/producer_core.h"
#include "producer/transaction_core.h"

#include <doctest/doctest.h>

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <stop_token>
#include <string>
#include <thread>
#include <vector>

using namespace tenon::sdk;
using namespace tenon::sdk::test;
using namespace std::chrono_literals;
namespace proto = tenon::proto;
using detail::ConsumerCore;
using detail::ProducerCore;
using detail::TransactionCore;
using proto::RequestCode;

namespace {

Message message_for(std::string topic = "T") {
  Message m;
  m.topic = std::move(topic);
  m.body = "body";
  return m;
}

/// An executor whose only thread is that of the test: nothing runs by itself.
struct Tasks {
  Executor executor() {
    return [this](std::function<void()> task) {
      const std::scoped_lock lock(mutex);
      tasks.push_back(std::move(task));
    };
  }
  std::size_t size() {
    const std::scoped_lock lock(mutex);
    return tasks.size();
  }
  std::mutex mutex;
  std::vector<std::function<void()>> tasks;
};

struct Fixture {
  explicit Fixture(ProducerOptions options = {}, ClientOptions of_client = {}) {
    cluster.add_topic("T", {"a"}, 1);
    client = cluster.client(nullptr, std::move(of_client));
    cluster.set_members({client->id()});
    producer = ProducerCore::create(*client, std::move(options)).value();
  }
  ~Fixture() { producer->stop(); }
  Fixture(const Fixture&) = delete;
  Fixture& operator=(const Fixture&) = delete;

  void hold(RequestCode::Value code) {
    cluster.set_hook([code](const Request& r) {
      return r.command.code == code ? std::optional(Outcome::hold()) : std::nullopt;
    });
  }
  bool asked(RequestCode::Value code) {
    return eventually([&] { return !cluster.requests(code).empty(); });
  }
  void send(std::function<void(Result<Receipt>)> done) {
    producer->start(message_for(), std::move(done), {}, SendForm::kAsync);
  }

  FakeCluster cluster;
  std::shared_ptr<detail::ClientCore> client;
  std::shared_ptr<ProducerCore> producer;
};

}  // namespace

TEST_SUITE("sdk/stop") {
  TEST_CASE("callbacks that the executor has not begun run in stop(), and only there") {
    Tasks tasks;
    ClientOptions options;
    options.executor = tasks.executor();
    Fixture f({.group = "pg"}, options);
    f.client->add(f.producer).value();
    int sent = 0;
    int replied = 0;
    f.send([&](Result<Receipt> r) { sent += r.has_value() ? 1 : 100; });
    REQUIRE(eventually([&] { return tasks.size() == 1; }));
    f.producer->start_request(message_for("%RETRY%none"),
                              [&](Result<MessageView> r) { replied += r.has_value() ? 100 : 1; },
                              {});  // the topic has no route
    REQUIRE(eventually([&] { return tasks.size() == 2; }));
    CHECK(f.producer->drain(0ms));  // nothing is in flight
    CHECK(sent + replied == 0);
    f.producer->stop();
    CHECK(sent == 1);
    CHECK(replied == 1);
    for (const auto& task : tasks.tasks) {
      task();
    }
    CHECK(sent == 1);
    CHECK(replied == 1);
  }

  TEST_CASE("what blocks does not need the executor") {
    Tasks tasks;
    ClientOptions options;
    options.executor = tasks.executor();
    Fixture f({.group = "pg"}, options);
    f.client->add(f.producer).value();
    CHECK(f.producer->send(message_for(), {}).has_value());
    f.cluster.set_hook([](const Request& r) -> std::optional<Outcome> {
      return r.command.code == RequestCode::kSendMessageV2 ? std::optional(Outcome::code(13))
                                                           : std::nullopt;
    });
    CHECK(f.producer->request(message_for(), {}).error().response == 13);
    CHECK(tasks.size() == 0);
  }

  TEST_CASE("a callback on the only thread of the executor may stop the producer") {
    Tasks tasks;
    ClientOptions options;
    options.executor = tasks.executor();
    Fixture f({}, options);
    int called = 0;
    for (int i = 0; i < 3; ++i) {
      f.send([&](const Result<Receipt>&) {
        ++called;
        f.producer->stop();
      });
    }
    REQUIRE(eventually([&] { return tasks.size() == 3; }));
    tasks.tasks[0]();
    CHECK(called == 3);
  }

  TEST_CASE("two callbacks may close the producer at once, others wait for both") {
    Tasks tasks;
    ClientOptions options;
    options.executor = tasks.executor();
    Fixture f({}, options);
    std::atomic<int> inside{0};
    std::atomic<int> left{0};
    for (int i = 0; i < 2; ++i) {
      f.send([&](const Result<Receipt>&) {
        ++inside;
        while (inside < 2) {
          std::this_thread::sleep_for(std::chrono::milliseconds(1));
        }
        f.producer->drain(1h);
        f.producer->stop();
        std::this_thread::yield();
        ++left;
      });
    }
    REQUIRE(eventually([&] { return tasks.size() == 2; }));
    std::thread first(tasks.tasks[0]);
    std::thread second(tasks.tasks[1]);
    CHECK(eventually([&] { return inside.load() == 2; }));
    f.producer->stop();
    CHECK(left.load() == 2);
    first.join();
    second.join();
  }

  TEST_CASE("close waits for what callbacks send") {
    Fixture f;
    for (int i = 0; i < 5; ++i) {
      std::atomic<int> left{500};
      std::function<void(Result<Receipt>)> next = [&](const Result<Receipt>& r) {
        if (r && --left > 0) {
          f.send(next);
        }
      };
      f.send(next);
      CHECK(f.producer->drain(1h));
      CHECK(left.load() == 0);
    }
  }

  TEST_CASE("no callback runs after stop() has returned, whatever is answered meanwhile") {
    FakeCluster cluster;
    cluster.add_topic("T", {"a"}, 1);
    const auto client = cluster.client();
    std::atomic<int> late{0};
    for (int i = 0; i < 300; ++i) {
      const auto producer = ProducerCore::create(*client, {}).value();
      std::atomic<bool> stopped{false};
      std::atomic<int> called{0};
      for (int k = 0; k < 8; ++k) {
        producer->start(
            message_for(),
            [&](const Result<Receipt>&) {
              late += stopped ? 1 : 0;
              ++called;
            },
            {},
            SendForm::kAsync);
      }
      while (called == i % 8) {
        std::this_thread::yield();
      }
      producer->stop();
      stopped = true;
      late += called == 8 ? 0 : 1;
    }
    CHECK(late.load() == 0);
  }

  TEST_CASE("a request that begins while the producer is stopped ends, too") {
    FakeCluster cluster;
    cluster.add_topic("T", {"a"}, 1);
    const auto client = cluster.client();
    for (int i = 0; i < 50; ++i) {
      const auto producer = ProducerCore::create(*client, {}).value();
      std::atomic<int> begun{0};
      std::atomic<int> ended{0};
      std::atomic<bool> stopped{false};
      std::thread asker([&] {
        while (!stopped) {
          ++begun;
          producer->start_request(message_for(), [&](const Result<MessageView>&) { ++ended; }, {});
        }
      });
      while (begun <= i % 8) {
        std::this_thread::yield();
      }
      producer->stop();
      stopped = true;
      asker.join();
      CHECK(ended.load() == begun.load());
    }
  }

  TEST_CASE("a one-way send returns, whenever the producer is stopped") {
    FakeCluster cluster;
    cluster.add_topic("T", {"a", "b"}, 1);
    const auto client = cluster.client();
    for (int i = 0; i < 50; ++i) {
      const auto producer = ProducerCore::create(*client, {}).value();
      std::atomic<int> sent{0};
      std::thread sender([&] {
        while (producer->send_oneway(message_for(), {})) {
          ++sent;
        }
      });
      while (sent <= i % 8) {
        std::this_thread::yield();
      }
      producer->stop();
      sender.join();
    }
  }

  TEST_CASE("stop() waits for the hook that looks at an answer") {
    std::atomic<bool> inside{false};
    std::atomic<bool> let_go{false};
    std::atomic<bool> left{false};
    SendHook hook;
    hook.after = [&](const SendAttempt&, const Result<Receipt>&) {
      inside = true;
      let_go.wait(false);
      std::this_thread::yield();
      left = true;
    };
    ProducerOptions options;
    options.hooks.push_back(hook);
    Fixture f(options);
    f.send([&](const Result<Receipt>& r) {
      CHECK(r.error().is(Errc::kCancelled));  // called by stop()
      let_go = true;
      let_go.notify_all();
    });
    REQUIRE(eventually([&] { return inside.load(); }));
    f.producer->stop();
    CHECK(left.load());
  }

  TEST_CASE("stop() waits for the hook that looks at a request") {
    std::atomic<bool> inside{false};
    std::atomic<bool> let_go{false};
    std::atomic<bool> left{false};
    SendHook hook;
    hook.check = [&](const Message&) {
      inside = true;
      let_go.wait(false);
      std::this_thread::yield();
      left = true;
      return Result<void>();
    };
    ProducerOptions options;
    options.group = "pg";
    options.hooks.push_back(hook);
    Fixture f(options);
    f.client->add(f.producer).value();
    f.producer->start_request(message_for(),
                              [&](const Result<MessageView>& r) {
                                CHECK(r.error().is(Errc::kCancelled));  // called by stop()
                                let_go = true;
                                let_go.notify_all();
                              },
                              {});
    REQUIRE(eventually([&] { return inside.load(); }));
    f.producer->stop();
    CHECK(left.load());
  }

  TEST_CASE("a consumer's stop() waits for `wants` and for the listener for queues") {
    for (const bool filter : {true, false}) {
      CAPTURE(filter);
      Fixture f;
      f.cluster.put({"T", "a", 0}, "hello");
      std::atomic<bool> inside{false};
      std::atomic<bool> let_go{false};
      std::atomic<bool> left{false};
      const auto stay = [&] {
        inside = true;
        let_go.wait(false);
        std::this_thread::yield();
        left = true;
      };
      PushConsumerOptions options;
      options.group = "g";
      options.subscriptions["T"] = Subscription();
      options.start = FromFirst{};
      if (filter) {
        ConsumeHook hook;
        hook.wants = [&](const MessageView&) {
          stay();
          return true;
        };
        options.hooks.push_back(hook);
      } else {
        options.queues_changed =
            [&](std::string_view, std::span<const Queue>, std::span<const Queue>) { stay(); };
      }
      const auto consumer =
          ConsumerCore::create(*f.client, options, [](std::span<const MessageView>) {
            return Ack::success();
          }).value();
      f.client->add(consumer).value();
      REQUIRE(consumer->start().has_value());
      REQUIRE(eventually([&] { return inside.load(); }));
      // No broker has to be told: the hook is all that stop() can wait for.
      f.client->routes().learn({"c", "a", {}});
      std::atomic<bool> stopped{false};
      std::thread stopper([&] {
        consumer->stop();
        stopped = true;
      });
      CHECK_FALSE(eventually([&] { return stopped.load(); }, 50ms));
      let_go = true;
      let_go.notify_all();
      stopper.join();
      CHECK(left.load());
    }
  }

  TEST_CASE("whoever stops waits for the listener, also if somebody else is about it") {
    Fixture f({.group = "pg"});
    f.cluster.put({"T", "a", 0}, "hello");
    std::atomic<bool> inside{false};
    std::atomic<bool> let_go{false};
    const auto stay = [&] {
      inside = true;
      let_go.wait(false);
    };
    std::function<void()> stop;
    SUBCASE("of a consumer") {
      PushConsumerOptions options;
      options.group = "g";
      options.subscriptions["T"] = Subscription();
      options.start = FromFirst{};
      const auto consumer =
          ConsumerCore::create(*f.client, options, [&](std::span<const MessageView>) {
            stay();
            return Ack::success();
          }).value();
      f.client->add(consumer).value();
      REQUIRE(consumer->start().has_value());
      stop = [consumer] { consumer->stop(); };
    }
    SUBCASE("of a producer of transactions") {
      const auto transactions = TransactionCore::create(
                                    *f.client,
                                    {.producer = {.group = "tx"}},
                                    [&](const Message&, const Receipt&) {
                                      stay();
                                      return TxState::kCommit;
                                    },
                                    [](const MessageView&) { return TxState::kUnknown; })
                                    .value();
      transactions->start(message_for(), [](const Result<TransactionReceipt>&) {}, {});
      stop = [transactions] { transactions->stop(); };
    }
    REQUIRE(eventually([&] { return inside.load(); }));
    std::atomic<int> stopped{0};
    const auto run = [&] {
      stop();
      ++stopped;
    };
    std::thread one(run);
    std::thread other(run);
    CHECK_FALSE(eventually([&] { return stopped.load() > 0; }, 50ms));
    let_go = true;
    let_go.notify_all();
    one.join();
    other.join();
  }

  TEST_CASE("two listener calls may stop their consumer at the same time") {
    Fixture f;
    f.cluster.put({"T", "a", 0}, "1");
    f.cluster.put({"T", "a", 0}, "2");
    std::atomic<int> inside{0};
    std::atomic<int> ended{0};
    std::shared_ptr<ConsumerCore> consumer;
    PushConsumerOptions options;
    options.group = "g";
    options.subscriptions["T"] = Subscription();
    options.start = FromFirst{};
    consumer = ConsumerCore::create(*f.client, options, [&](std::span<const MessageView>) {
                 for (int n = ++inside; n < 2; n = inside.load()) {
                   inside.wait(n);
                 }
                 inside.notify_all();
                 consumer->stop();
                 ++ended;
                 return Ack::success();
               }).value();
    f.client->add(consumer).value();
    REQUIRE(consumer->start().has_value());
    REQUIRE(eventually([&] { return ended.load() == 2; }));
    consumer->stop();
  }

  TEST_CASE("a stop token ends a call at once, whatever it waits for") {
    for (const auto held : {RequestCode::kGetRouteinfoByTopic, RequestCode::kSendMessageV2}) {
      CAPTURE(held);
      Fixture f({.group = "pg"});
      f.client->add(f.producer).value();
      const bool written = held == RequestCode::kSendMessageV2;
      f.hold(held);
      std::stop_source source;
      const std::stop_token token = source.get_token();
      SendOptions how;
      how.timeout = 1h;
      how.stop = &token;
      std::atomic<int> cancelled{0};
      const auto count = [&](const Error& e) {
        cancelled += e.is(Errc::kCancelled) && e.outcome_unknown == written ? 1 : 100;
      };
      f.producer->start(
          message_for(),
          [&](const Result<Receipt>& r) { count(r.error()); },
          how,
          SendForm::kAsync);
      f.producer->start_request(
          message_for(), [&](const Result<MessageView>& r) { count(r.error()); }, how);
      std::thread sender([&] { count(f.producer->send(message_for(), how).error()); });
      REQUIRE(eventually([&] { return f.cluster.requests(held).size() == (written ? 3 : 1); }));
      source.request_stop();
      sender.join();
      CHECK(eventually([&] { return cancelled.load() == 3; }));
      count(f.producer->send(message_for(), how).error());  // asked for before: nothing is sent
      CHECK(cancelled.load() == (written ? 103 : 4));
      f.cluster.release_held(tenon::Errc::kTimeout);
      CHECK(f.producer->drain(10s));  // late news of operations that are over
    }
  }

  TEST_CASE("who asks a token to stop is not called back, also without an executor") {
    Fixture f({.group = "pg"});
    f.client->add(f.producer).value();
    f.hold(RequestCode::kSendMessageV2);
    std::stop_source source;
    const std::stop_token token = source.get_token();
    SendOptions how;
    how.timeout = 1h;
    how.stop = &token;
    std::atomic<int> called{0};
    const auto count = [&, asker = std::this_thread::get_id()] {
      called += std::this_thread::get_id() == asker ? 100 : 1;
    };
    f.producer->start(
        message_for(), [&](const Result<Receipt>&) { count(); }, how, SendForm::kAsync);
    f.producer->start_request(message_for(), [&](const Result<MessageView>&) { count(); }, how);
    REQUIRE(
        eventually([&] { return f.cluster.requests(RequestCode::kSendMessageV2).size() == 2; }));
    source.request_stop();
    CHECK(eventually([&] { return called.load() >= 2; }));
    CHECK(called.load() == 2);
  }

  TEST_CASE("what was cancelled may be stored only if it was handed to a connection") {
    std::optional<Error> error;
    const auto done = [&](Result<Receipt> r) { error = r.error(); };
    SUBCASE("a send: not while it waits for its route, then it is") {
      for (const auto held : {RequestCode::kGetRouteinfoByTopic, RequestCode::kSendMessageV2}) {
        Fixture f;
        f.hold(held);
        f.send(done);
        REQUIRE(f.asked(held));
        f.producer->stop();
        REQUIRE(error.has_value());
        CHECK(error->outcome_unknown == (held == RequestCode::kSendMessageV2));
      }
    }
    SUBCASE("one that was refused and looks for another way is not") {
      Fixture f;
      REQUIRE(f.producer->queues("T").has_value());
      f.cluster.set_hook([](const Request& r) -> std::optional<Outcome> {
        if (r.command.code == RequestCode::kSendMessageV2) {
          return Outcome::fail(tenon::Errc::kNotReady);
        }
        return r.command.code == RequestCode::kGetRouteinfoByTopic ? std::optional(Outcome::hold())
                                                                   : std::nullopt;
      });
      f.send(done);
      REQUIRE(eventually(
          [&] { return f.cluster.requests(RequestCode::kGetRouteinfoByTopic).size() == 2; }));
      f.producer->stop();
      REQUIRE(error.has_value());
      CHECK_FALSE(error->outcome_unknown);
    }
    SUBCASE("a request: not before its brokers know the producer, then it is") {
      for (const auto held : {RequestCode::kHeartBeat, RequestCode::kSendMessageV2}) {
        Fixture f({.group = "pg"});
        f.client->add(f.producer).value();
        f.hold(held);
        f.producer->start_request(
            message_for(), [&](Result<MessageView> r) { error = r.error(); }, {.timeout = 1h});
        REQUIRE(f.asked(held));
        f.producer->stop();
        REQUIRE(error.has_value());
        CHECK(error->is(Errc::kCancelled));
        CHECK(error->outcome_unknown == (held == RequestCode::kSendMessageV2));
      }
    }
  }
}

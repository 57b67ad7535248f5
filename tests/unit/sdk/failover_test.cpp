// Producers and consumers while a replicated broker changes its master. The periodic work of the
// client is a day away, so whatever happens here is its reaction to a failure.
#include "consumer/consumer_core.h"
#include "fake_cluster.h"
#include "paths.h"
#include "producer/producer_core.h"

#include "tenon/proto/message.h"
#include "tenon/proto/properties.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <atomic>
#include <future>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

namespace {

using namespace tenon::sdk;
using namespace tenon::sdk::test;
using namespace std::chrono_literals;
using detail::ConsumerCore;
using detail::ProducerCore;
using tenon::proto::RequestCode;

constexpr const char* kOld = "a:10911";
constexpr const char* kNew = "a-2:10911";

/// Topic T on the replicated broker a, and on further ones without replicas.
struct Replicated {
  explicit Replicated(const std::vector<std::string>& brokers = {"a"},
                      const tenon::Clock* clock = nullptr) {
    cluster.add_topic("T", brokers, 1);
    cluster.set_replicas("a", {{0, kOld}, {1, kNew}});
    ClientOptions o;
    o.route_refresh = 24h;
    o.heartbeat = 24h;
    o.plugin_dirs = {tenon::test::plugin_dir()};
    client = cluster.client(clock, o);
    cluster.set_members({client->id()});
    producer = ProducerCore::create(*client, {.send_timeout = 60s}).value();
    client->add(producer).value();
  }
  ~Replicated() {
    if (consumer) {
      consumer->stop();
    }
    producer->stop();
  }
  Replicated(const Replicated&) = delete;
  Replicated& operator=(const Replicated&) = delete;

  std::future<Result<Receipt>> start(const SendOptions& how = {},
                                     SendForm form = SendForm::kBlocking) const {
    auto told = std::make_shared<std::promise<Result<Receipt>>>();
    auto future = told->get_future();
    Message m;
    m.topic = "T";
    m.body = "x";
    producer->start(
        std::move(m), [told](Result<Receipt> r) { told->set_value(std::move(r)); }, how, form);
    return future;
  }
  void consume(detail::Listeners listeners) {
    PushConsumerOptions options;
    options.group = "g";
    options.subscriptions["T"] = Subscription();
    options.start = FromFirst{};
    options.pull_error_delay = 24h;
    options.rebalance_interval = 24h;
    consumer = ConsumerCore::create(*client, options, std::move(listeners)).value();
    client->add(consumer).value();
    consumer->start().value();
  }
  void consume() {
    consume({.concurrent = [this](std::span<const MessageView> batch) {
      seen += batch.size();
      return Ack::success();
    }});
  }
  void fail_at(const std::string& address, const Outcome& outcome) {
    cluster.set_hook([address, outcome](const Request& r) {
      return r.address == address ? std::optional(outcome) : std::nullopt;
    });
  }
  std::size_t count(std::int32_t code, std::string_view address) const {
    const auto all = cluster.requests(code);
    return static_cast<std::size_t>(
        std::ranges::count_if(all, [address](const Request& r) { return r.address == address; }));
  }
  std::size_t lookups() const {
    return count(RequestCode::kGetRouteinfoByTopic, FakeCluster::kNameServer);
  }
  bool looks_again(std::size_t times) const {
    const std::size_t before = lookups();
    return eventually([&] { return lookups() >= before + times; }, 60s);
  }

  const Queue queue{"T", "a", 0};
  std::atomic<std::size_t> seen{0};
  FakeCluster cluster;
  std::shared_ptr<detail::ClientCore> client;
  std::shared_ptr<ProducerCore> producer;
  std::shared_ptr<ConsumerCore> consumer;
};

using Homes = std::vector<std::string>;

/// A producer with keys, and topic T on the brokers a, b and c.
struct Keyed : Replicated {
  explicit Keyed(std::string_view kind)
      : Replicated({"a", "b", "c"}) {
    producer->stop();
    const AutoBatchOptions batching;
    producer = ProducerCore::create(*client,
                                    {.group = "keyed",
                                     .send_timeout = 60s,
                                     .selector = kind == "plug-in" ? "tenon.selector.hash" : ""},
                                    kind == "batching" ? &batching : nullptr)
                   .value();
    client->add(producer).value();
  }
  void route(const Homes& brokers) { cluster.add_topic("T", brokers, 1); }
  /// The first lookup may have been under way before.
  void refresh() const {
    for (int i = 0; i < 2; ++i) {
      client->routes().fetch_blocking("T").value();
    }
  }
  /// Where three keys arrive. A timeout is the machine's, since a missing master is another error.
  Homes homes() const {
    Homes out;
    for (const char* key : {"2", "3", "4"}) {
      auto sent = start({.timeout = 300ms, .sharding_key = key}).get();
      while (!sent && sent.error().is(Errc::kTimeout)) {
        sent = start({.timeout = 300ms, .sharding_key = key}).get();
      }
      out.push_back(sent ? sent->queue.broker : "failed");
    }
    return out;
  }
};

}  // namespace

TEST_SUITE("sdk/failover") {
  TEST_CASE("every form of send waits for the new master and is stored once") {
    for (const Outcome& failure : {Outcome::code(14), Outcome::fail(tenon::Errc::kNotReady)}) {
      Replicated f;
      REQUIRE(f.start().get().has_value());
      f.fail_at(kOld, failure);
      const Selector first = [](std::span<const Queue>, const Message&) { return 0; };
      std::vector<std::future<Result<Receipt>>> sends;
      const auto start_all = [&] {
        sends.push_back(f.start());
        sends.push_back(f.start({}, SendForm::kAsync));
        sends.push_back(f.start({.queue = &f.queue}));
        sends.push_back(f.start({.sharding_key = "k"}));
        sends.push_back(f.start({.select = &first}));
      };
      start_all();
      REQUIRE(f.looks_again(4));  // more than there are retries
      f.cluster.set_replicas("a", {{1, kNew}});
      REQUIRE(f.looks_again(2));
      start_all();
      f.cluster.set_replicas("a", {{0, kNew}});
      for (auto& send : sends) {
        CHECK(send.get().has_value());
      }
      CHECK(f.cluster.stored(f.queue).size() == 1 + sends.size());
    }
  }

  TEST_CASE("automatic batches wait for the new master and keep their order") {
    constexpr std::size_t kSends = 2048;  // two full batches
    Replicated f;
    f.producer->stop();
    const AutoBatchOptions batching{.max_bytes = 1u << 20, .linger = 200s};
    f.producer =
        ProducerCore::create(*f.client, {.group = "batching", .send_timeout = 600s}, &batching)
            .value();
    f.client->add(f.producer).value();
    f.fail_at(kOld, Outcome::code(14));
    std::vector<std::future<Result<Receipt>>> sends;
    while (sends.size() < kSends) {
      sends.push_back(f.start());
    }
    REQUIRE(f.looks_again(4));  // more than there are retries
    f.cluster.set_replicas("a", {{0, kNew}});
    std::vector<std::string> acknowledged;
    acknowledged.reserve(kSends);
    for (auto& send : sends) {
      acknowledged.push_back(send.get().value().id);
    }
    std::vector<std::string> at_new_master;
    for (const Request& r : f.cluster.requests(RequestCode::kSendBatchMessage)) {
      tenon::proto::BatchReader reader(std::as_bytes(std::span(r.command.body)));
      for (tenon::proto::BatchEntry entry; r.address == kNew && reader.next(entry);) {
        at_new_master.emplace_back(
            tenon::proto::find_property(entry.properties, "UNIQ_KEY").value());
      }
    }
    CHECK(f.count(RequestCode::kSendBatchMessage, kOld) > 0);
    CHECK(at_new_master == acknowledged);
  }

  TEST_CASE("the first send of a producer waits for a master too") {
    Replicated f;
    f.cluster.set_replicas("a", {{1, kNew}});
    auto send = f.start();
    REQUIRE(f.looks_again(3));
    f.cluster.set_replicas("a", {{0, kNew}});
    CHECK(send.get().has_value());
  }

  TEST_CASE("another group takes free sends at once, and a key keeps its queue") {
    const tenon::ManualClock clock;  // stands still: the election does not end
    Replicated f({"a", "b"}, &clock);
    std::string key = "k";
    while (f.start({.sharding_key = key}).get().value().queue.broker != "a") {
      key += "1";
    }
    f.fail_at(kOld, Outcome::code(14));
    f.cluster.set_replicas("a", {{1, kNew}});
    for (int i = 0; i < 4; ++i) {
      CHECK(f.start({}, SendForm::kAsync).get().value().queue.broker == "b");
    }
    REQUIRE(eventually([&] { return f.client->routes().cached("T")->masterless; }));
    f.cluster.tick();
    auto keyed = f.start({.sharding_key = key});
    f.cluster.tick();
    CHECK(keyed.wait_for(0s) == std::future_status::timeout);
    f.producer->stop();
    CHECK(keyed.get().error().is(Errc::kCancelled));
  }

  TEST_CASE("no key moves while a broker group is down, and only its own keys fail") {
    for (const char* down : {"a", "b"}) {  // a keeps its slave in the route, and b leaves it
      for (const std::string_view kind : {"plain", "batching", "plug-in"}) {
        CAPTURE(down);
        CAPTURE(kind);
        Keyed f(kind);
        const auto before = f.homes();
        REQUIRE(before == Homes{"c", "a", "b"});
        f.route(down == std::string("a") ? Homes{"a", "b", "c"} : Homes{"a", "c"});
        if (down == std::string("a")) {
          f.cluster.set_replicas("a", {{1, kNew}});
        }
        f.refresh();
        Homes expected = before;
        std::ranges::replace(expected, std::string(down), std::string("failed"));
        CHECK(f.homes() == expected);
        CHECK(f.start().get().has_value());
        f.route({"a", "b", "c"});
        f.refresh();
        CHECK(f.homes() == before);
      }
    }
  }

  TEST_CASE("the program's selector keeps seeing the queues of a broker group that is down") {
    Keyed f("plain");
    REQUIRE(f.start().get().has_value());
    f.route({"a", "c"});
    f.refresh();
    const Selector third = [](std::span<const Queue>, const Message&) { return 2; };
    CHECK(f.start({.select = &third}).get().value().queue.broker == "c");
  }

  TEST_CASE("keys leave a broker group that takes no sends, or a topic that has moved altogether") {
    Keyed f("plain");
    REQUIRE(f.start().get().has_value());
    f.cluster.add_topic("T", {"a", "b", "c"}, 1, tenon::proto::kPermRead);
    f.refresh();
    f.route({"a"});
    f.refresh();
    CHECK(f.homes() == Homes{"a", "a", "a"});
    f.route({"d"});
    f.refresh();
    CHECK(f.homes() == Homes{"d", "d", "d"});
  }

  TEST_CASE("lookups are bounded however many sends wait, and the timeout holds") {
    tenon::ManualClock clock;
    Replicated f({"a"}, &clock);
    REQUIRE(f.start().get().has_value());
    f.fail_at(kOld, Outcome::code(14, "no leader"));
    const std::size_t before = f.lookups();
    std::vector<std::future<Result<Receipt>>> sends;
    sends.reserve(20);
    for (int i = 0; i < 20; ++i) {
      sends.push_back(f.start({.timeout = 1s}, SendForm::kAsync));
    }
    const auto pass = [&](int steps) {
      for (int i = 0; i < steps; ++i) {
        f.cluster.tick();
        clock.advance_ms(100);
        f.client->timers().run_due();
      }
      f.cluster.tick();
    };
    pass(10);
    CHECK(f.lookups() - before >= 8);
    CHECK(f.lookups() - before <= 11);
    for (auto& send : sends) {
      REQUIRE(send.wait_for(0s) == std::future_status::ready);
      const Error error = send.get().error();
      CHECK(error.response == 14);
      CHECK_FALSE(error.outcome_unknown);
    }
    pass(60);
    const std::size_t at_rest = f.lookups();
    pass(30);
    CHECK(f.lookups() == at_rest);
  }

  TEST_CASE(
      "a send to a given queue that may be stored is not repeated, and the next one is routed") {
    for (const Outcome& failure : {Outcome::code(1), Outcome::fail(tenon::Errc::kClosed)}) {
      Replicated f;
      REQUIRE(f.start().get().has_value());
      f.fail_at(kOld, failure);
      f.cluster.set_replicas("a", {{0, kNew}});
      CHECK(f.start({.queue = &f.queue}).get().error().outcome_unknown);
      CHECK(eventually([&] { return f.client->routes().address("a", 0, true) == kNew; }));
      CHECK(f.count(RequestCode::kSendMessageV2, kNew) == 0);
    }
  }

  TEST_CASE("a consumer goes on at the slave, commits there, and finds the next master") {
    Replicated f;
    f.cluster.put(f.queue, "0");
    f.consume();
    REQUIRE(eventually([&] { return f.count(RequestCode::kPullMessage, kOld) == 2; }));
    f.fail_at(kOld, Outcome::fail(tenon::Errc::kNotReady));
    f.cluster.put(f.queue, "1");
    f.cluster.release_held(tenon::Errc::kClosed);
    REQUIRE(f.looks_again(2));
    f.cluster.set_replicas("a", {{1, kNew}});
    CHECK(eventually([&] { return f.seen == 2; }));
    f.consumer->persist_all();
    CHECK(eventually([&] { return f.count(RequestCode::kUpdateConsumerOffset, kNew) > 0; }));
    f.cluster.set_replicas("a", {{0, kNew}});
    CHECK(eventually([&] { return f.client->routes().address("a", 0, true) == kNew; }));
  }

  TEST_CASE("a consumer follows the suggestion of a slave, and leaves a slave that fails") {
    Replicated f;
    f.cluster.put(f.queue, "0");
    auto suggested = std::make_shared<std::atomic<bool>>(false);
    f.cluster.set_hook([suggested](const Request& r) -> std::optional<Outcome> {
      if (r.command.code != RequestCode::kPullMessage) {
        return std::nullopt;
      }
      if (r.address == kNew) {
        return Outcome::fail(tenon::Errc::kNotReady);
      }
      if (suggested->exchange(true)) {
        return std::nullopt;
      }
      tenon::proto::Command response{.code = tenon::proto::ResponseCode::kPullRetryImmediately};
      response.set("nextBeginOffset", 0).set("suggestWhichBrokerId", 1);
      return Outcome::ok(response);
    });
    f.consume();
    CHECK(eventually([&] { return f.seen == 1; }));
    CHECK(f.count(RequestCode::kPullMessage, kNew) == 1);
  }

  TEST_CASE("an orderly consumer takes its locks to the new master at once") {
    Replicated f;
    f.consume({.orderly = [](std::span<const MessageView>) { return OrderAck::success(); }});
    REQUIRE(eventually([&] { return f.count(RequestCode::kPullMessage, kOld) == 1; }));
    f.fail_at(kOld, Outcome::fail(tenon::Errc::kNotReady));
    f.cluster.set_replicas("a", {{0, kNew}});
    f.cluster.release_held(tenon::Errc::kClosed);
    CHECK(eventually([&] { return f.count(RequestCode::kLockBatchMq, kNew) > 0; }));
  }
}

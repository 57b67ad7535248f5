// Events, statistics and trace context.
#include "recorder.h"

#include <atomic>
#include <optional>
#include <stdexcept>

using namespace tenon::sdk;
using namespace std::chrono_literals;
using namespace fixture;
using tenon::testing::Call;

namespace {

struct WatchedRig : Rig {
  WatchedRig()
      : Rig({.delay_levels = "1s 1s 1s 1s 1s 1s 1s 1s 1s 1s 1s 1s 1s 1s 1s 1s 1s 1s"}) {
    client.on_event([events = events](const Event& event) { events->add(event); });
  }
  std::vector<Event> of(EventKind kind) const {
    std::vector<Event> out = events->all();
    std::erase_if(out, [kind](const Event& event) { return event.kind != kind; });
    return out;
  }
  Event first(EventKind kind) const {
    REQUIRE(eventually([&] { return !of(kind).empty(); }));
    return of(kind).front();
  }
  std::shared_ptr<Recorder<Event>> events = std::make_shared<Recorder<Event>>();
};

std::optional<bool> is_reachable(Rig& rig) {
  for (const ServerStatistics& server : rig.client.statistics().servers) {
    if (server.address == rig.broker.address()) {
      return server.reachable;
    }
  }
  return std::nullopt;
}

ProducerStatistics counted(Rig& rig, const std::string& group) {
  const auto all = rig.client.statistics().producers;
  const auto found = std::ranges::find(all, group, &ProducerStatistics::group);
  REQUIRE(found != all.end());
  return *found;
}

struct Committer {
  std::function<void()> meanwhile = [] {};
  TxState execute(const Message&, const Receipt&) const {
    meanwhile();
    return TxState::kCommit;
  }
  static TxState check(const MessageView&) { return TxState::kUnknown; }
};

}  // namespace

TEST_SUITE("sdk/commits") {
  TEST_CASE("a commit that is lost with its connection is repeated, and counts once") {
    using tenon::testing::FaultKind;
    WatchedRig rig;
    for (const auto takes : {0ms, 600ms}) {
      for (const FaultKind kind : {FaultKind::kCut, FaultKind::kCutAfter}) {
        const Committer local{[takes] { std::this_thread::sleep_for(takes); }};
        auto producer = TransactionProducer::open(rig.client, {}, local).value();
        rig.broker.inject({.kind = kind, .on = Call::kTransaction});
        CHECK(producer.send(message("T", "paid")).has_value());
        CHECK(producer.close(30s).has_value());
      }
    }
    CHECK(rig.producer.send(message("T")).value().queue_offset == 4);
    CHECK(rig.of(EventKind::kTransactionUnconfirmed).empty());
  }

  TEST_CASE("a commit that fails is the send's error, or an event if the send has returned") {
    for (const int code : {1, 17}) {
      WatchedRig rig;
      auto producer = TransactionProducer::open(rig.client, {}, Committer{}).value();
      rig.broker.inject({.on = Call::kTransaction, .times = -1, .code = code});
      Result<TransactionReceipt> sent = Error{};
      // On a crowded machine, a transaction may be slow enough for its send to wait.
      REQUIRE(eventually([&] { return (sent = producer.send(message("T"))).has_value(); }));
      const Event event = rig.first(EventKind::kTransactionUnconfirmed);
      CHECK(event.message_id == sent->send.id);
      CHECK(event.error.response == code);
      CHECK(event.error.outcome_unknown == (code == 1));

      const Committer slow{[] { std::this_thread::sleep_for(600ms); }};
      auto waiting =
          TransactionProducer::open(rig.client, {.producer = {.group = "slow"}}, slow).value();
      const auto failed = waiting.send(message("T"));
      REQUIRE_FALSE(failed.has_value());
      CHECK(failed.error().is(Errc::kRefused));
      CHECK(failed.error().response == code);
      CHECK(failed.error().outcome_unknown);  // execute() has run
      CHECK(rig.of(EventKind::kTransactionUnconfirmed).size() == 1);
    }
  }
}

TEST_SUITE("sdk/events") {
  TEST_CASE("a message that is given up is reported with its group, topic and id") {
    WatchedRig rig;
    const std::string id = rig.producer.send(message("T")).value().id;
    auto options = member<PushConsumerOptions>();
    options.max_attempts = 1;
    std::atomic<int> calls{0};
    std::optional<PushConsumer> consumer;
    int expected_calls = 2;
    SUBCASE("in order") {
      consumer = PushConsumer::orderly(rig.client, options, [&](auto) {
                   ++calls;
                   return OrderAck::suspend(10ms);
                 }).value();
    }
    SUBCASE("after its retries") {
      consumer = PushConsumer::concurrent(rig.client, options, [&](auto) {
                   ++calls;
                   return Ack::retry();
                 }).value();
    }
    SUBCASE("at once") {
      expected_calls = 1;
      consumer = PushConsumer::concurrent(rig.client, options, [&](auto) {
                   ++calls;
                   return Ack::dead_letter();
                 }).value();
    }
    const Event event = rig.first(EventKind::kMessageGivenUp);
    CHECK(calls.load() == expected_calls);
    CHECK(event.text() == "message given up group=c topic=T id=" + id + " server=broker-a");
    auto admin = Admin::open(rig.client).value();
    CHECK(eventually([&] {
      const auto dead = admin.max_offset({"%DLQ%c", "broker-a", 0});
      return dead && *dead == 1;
    }));
  }

  TEST_CASE("without a callback, giving up and a listener's exception are warnings that name it") {
    const Warnings warnings;
    Rig rig;
    const std::string id = rig.producer.send(message("T")).value().id;
    auto options = member<PushConsumerOptions>();
    options.max_attempts = 1;
    options.suspend_delay = 10ms;
    auto consumer = PushConsumer::orderly(rig.client, options, [](auto) -> OrderAck {
                      throw std::runtime_error("no database");
                    }).value();
    CHECK(eventually([&] { return warnings.count("given up group=c topic=T id=" + id) == 1; }));
    CHECK(warnings.count("group=c topic=T id=" + id + " reason=\"no database\"") == 2);
  }

  TEST_CASE("a consumer group that is missing is an event, and the error of close()") {
    WatchedRig rig;
    rig.broker.inject({.on = Call::kPull, .times = -1, .code = 26, .remark = "no such group"});
    auto options = member<PullConsumerOptions>();
    options.auto_commit = true;
    options.pull_error_delay = 10ms;
    auto consumer = PullConsumer::open(rig.client, options).value();
    CHECK(rig.first(EventKind::kGroupMissing)
              .text()
              .starts_with("consumer group does not exist group=c topic=T"));
    REQUIRE(eventually([&] { return rig.broker.requests(Call::kPull) >= 10; }));
    CHECK(rig.of(EventKind::kGroupMissing).size() == 1);
    CHECK(consumer.close().error().response == 26);
  }

  TEST_CASE("a denial that lasts is one warning") {
    const Warnings warnings;
    Rig rig;
    rig.broker.inject(denial(Call::kPull));
    auto options = member<PullConsumerOptions>();
    options.pull_error_delay = 10ms;
    auto consumer = PullConsumer::open(rig.client, options).value();
    REQUIRE(eventually([&] { return rig.broker.requests(Call::kPull) >= 10; }));
    CHECK(warnings.count("access denied group=c topic=T") == 1);
  }

  TEST_CASE("a rebalance, and a periodic commit that fails") {
    WatchedRig rig;
    auto options = member<PushConsumerOptions>();
    options.offset_interval = 10ms;
    auto consumer =
        PushConsumer::concurrent(rig.client, options, [](auto) { return Ack::success(); }).value();
    CHECK(rig.first(EventKind::kRebalanced).text() == "queues rebalanced group=c topic=T");
    CHECK(rig.of(EventKind::kCommitFailed).empty());
    rig.broker.inject({.on = Call::kOffset, .topic = "T", .times = -1, .remark = "disk full"});
    const Event event = rig.first(EventKind::kCommitFailed);
    CHECK(event.group == "c");
    CHECK(event.topic == "T");
    CHECK(event.error.remark == "disk full");
  }

  TEST_CASE("a broker that stops is lost once, and is back once") {
    WatchedRig rig;
    rig.producer.send(message("T")).value();
    REQUIRE(eventually([&] { return is_reachable(rig) == true; }));
    rig.broker.stop();
    CHECK(rig.first(EventKind::kServerLost).server == rig.broker.address());
    CHECK(is_reachable(rig) == false);
    rig.broker.restart().value();
    REQUIRE(eventually([&] { return rig.producer.send(message("T")).has_value(); }));
    CHECK(rig.first(EventKind::kServerBack).server == rig.broker.address());
    CHECK(rig.of(EventKind::kServerLost).size() == 1);
  }

  TEST_CASE("sends wait for a lone broker that restarts, and consumers go on") {
    Rig rig({.keep_messages = true});
    auto batching = Producer::open(rig.client, {.group = "batching"}, {}).value();
    auto consumer = PullConsumer::open(rig.client, member<PullConsumerOptions>()).value();
    rig.broker.stop();
    REQUIRE(eventually([&] { return is_reachable(rig) == false; }));
    auto plain = rig.producer.async_send(message("T"), {.timeout = 60s});
    auto keyed = batching.async_send(message("T"), {.timeout = 60s, .sharding_key = "k"});
    const auto impatient = rig.producer.send(message("T"), {.timeout = 1s});
    REQUIRE_FALSE(impatient.has_value());
    CHECK(impatient.error().is(Errc::kConnect));
    CHECK_FALSE(impatient.error().outcome_unknown);
    rig.broker.restart().value();
    CHECK(plain.get().has_value());
    CHECK(keyed.get().has_value());
    CHECK(polled(consumer, 2).size() == 2);
  }

  TEST_CASE("an idle client sees a name server go and come; a cut connection is no loss") {
    WatchedRig rig;
    rig.producer.send(message("T")).value();
    CHECK(is_reachable(rig) == true);
    const std::uint64_t asked = rig.broker.requests(Call::kAdmin);
    rig.broker.cut_connections();
    REQUIRE(eventually([&] { return rig.broker.requests(Call::kAdmin) > asked; }));
    rig.broker.stop_name_server();
    CHECK(rig.first(EventKind::kServerLost).server == rig.broker.name_servers());
    rig.broker.restart_name_server().value();
    CHECK(rig.first(EventKind::kServerBack).server == rig.broker.name_servers());
  }

  TEST_CASE("the destructor of a client waits for its callback, and removes it") {
    Rig rig;
    std::optional client(Client::connect({.name_servers = rig.broker.name_servers()}).value());
    std::atomic<int> begun{0};
    std::atomic<int> ended{0};
    client->on_event([&](const Event&) {
      ++begun;
      std::this_thread::sleep_for(200ms);
      ++ended;
    });
    auto consumer = PullConsumer::open(*client, member<PullConsumerOptions>()).value();
    REQUIRE(eventually([&] { return begun > 0; }));
    client.reset();
    CHECK(ended.load() == 1);
    const Warnings warnings;
    rig.broker.inject({.on = Call::kOffset});
    CHECK_FALSE(consumer.commit({"T", "broker-a", 0}, 0).has_value());
    CHECK(warnings.count("commit failed") == 1);
    CHECK(begun.load() == 1);
  }
}

TEST_SUITE("sdk/statistics") {
  TEST_CASE("sends are counted from the first snapshot on") {
    Rig rig;
    rig.producer.send(message("T")).value();
    CHECK(counted(rig, "g").messages == 0);
    const ProducerOptions options{.group = "p", .retries = 0, .retries_async = 0};
    std::optional<Producer> producer;
    SUBCASE("one by one") {
      producer = Producer::open(rig.client, options).value();
    }
    SUBCASE("with automatic batching") {
      producer = Producer::open(rig.client, options, {}).value();
    }
    for (int i = 0; i < 5; ++i) {
      producer->async_send(message("T", "12345678"), [](const Result<Receipt>&) {});
    }
    producer->flush(30s).value();
    CHECK(counted(rig, "p").bytes == 40);
    producer->send_batch(std::vector{message("T"), message("T")}).value();
    CHECK(counted(rig, "p").bytes == 48);
    rig.broker.fail_next(1, 13);
    const auto rejected = producer->send(message("T"));
    REQUIRE_FALSE(rejected.has_value());
    CHECK(rejected.error().response == 13);
    CHECK_FALSE(producer->send(message("no such name!")).has_value());

    rig.broker.inject({.kind = tenon::testing::FaultKind::kDelay, .by = 600ms});
    auto slow = producer->async_send(message("T", "123"));
    CHECK(counted(rig, "p").in_flight == 1);
    CHECK(counted(rig, "p").in_flight_bytes == 3);
    slow.get().value();
    const ProducerStatistics now = counted(rig, "p");
    CHECK(now.messages == 8);
    CHECK(now.errors == 2);
    CHECK(now.latency_sum >= 600ms);
    CHECK(now.latency_at_most[5] < 8);  // 500 ms
    CHECK(now.latency_at_most.back() == 8);
  }

  TEST_CASE("lag grows while the cache is full, and is unknown without the broker") {
    Rig rig;
    auto options = member<PullConsumerOptions>();
    options.pull_batch = options.cached_max_messages = options.poll_max = 1;
    auto consumer = PullConsumer::open(rig.client, options).value();
    for (int i = 0; i < 10; ++i) {
      rig.producer.send(message("T", "123")).value();
    }
    const auto shows = [&](std::int64_t lag) {
      const auto all = rig.client.statistics().queues;
      return all.size() == 1 && all[0].group == "c" && all[0].queue.topic == "T" &&
             all[0].cached == 2 && all[0].cached_bytes == 6 && all[0].lag == lag;
    };
    CHECK(eventually([&] { return shows(10); }));
    CHECK(polled(consumer, 3).size() == 3);
    CHECK(eventually([&] { return shows(7); }));
    rig.broker.inject({.on = Call::kAdmin, .times = -1});
    CHECK_FALSE(rig.client.statistics().queues.at(0).lag.has_value());
  }
}

TEST_SUITE("sdk/trace_context") {
  TEST_CASE("a property hook runs once for each message, on the calling thread, in every form") {
    Rig rig;
    std::atomic<int> calls{0};
    const auto caller = std::this_thread::get_id();
    const SendHook hook = property_hook([&](const Message& m, auto& add) {
      ++calls;
      add["tracestate"] = "";
      add["trace"] = std::this_thread::get_id() == caller ? "of " + m.body : "elsewhere";
    });
    auto producer = Producer::open(rig.client, {.group = "p", .hooks = {hook}}, {}).value();
    auto request = producer.async_request(message("T", "request"));
    producer.send(message("T", "send")).value();
    producer.send({.topic = "T", .body = "own", .properties = {{"trace", "of own"}}}).value();
    producer.send({.topic = "T", .body = "x", .properties = {{"trace", "kept"}}}).value();
    producer.send_batch(std::vector{message("T", "b1"), message("T", "b2")}).value();
    producer.async_send_ref({.topic = "T", .body = "ref"}, [](const auto&) {});
    auto consumer = PullConsumer::open(rig.client, member<PullConsumerOptions>()).value();
    int got = 0;
    CHECK(eventually([&] {
      for (const MessageView& m : consumer.poll(50ms)) {
        ++got;
        CHECK_FALSE(m.property("tracestate").has_value());
        CHECK(m.property("trace") == (m.body() == "x" ? "kept" : "of " + std::string(m.body())));
      }
      return got == 7;
    }));
    CHECK(calls.load() == 7);
  }

  TEST_CASE("every check sees the properties of all hooks, its own included") {
    Rig rig;
    std::map<std::string, std::string> seen;
    const SendHook both{.check =
                            [&](const Message& m) {
                              seen = m.properties;
                              return Result<void>();
                            },
                        .properties = [](const Message&, auto& add) { add["own"] = "1"; }};
    const SendHook later{.properties = [](const Message&, auto& add) { add["later"] = "2"; }};
    auto producer = Producer::open(rig.client, {.group = "p", .hooks = {both, later}}).value();
    producer.send(message("T")).value();
    CHECK(seen == std::map<std::string, std::string>{{"later", "2"}, {"own", "1"}});
  }

  TEST_CASE("a property hook cannot set a property of the system") {
    Rig rig;
    const SendHook hook = property_hook([](const Message&, auto& add) { add["UNIQ_KEY"] = "1"; });
    auto producer = Producer::open(rig.client, {.group = "p", .hooks = {hook}}).value();
    const auto sent = producer.send(message("T"));
    REQUIRE_FALSE(sent.has_value());
    CHECK(sent.error().is(Errc::kInvalidArgument));
  }

  TEST_CASE("hooks of a POP consumer see each message, and may leave one out") {
    Rig rig;
    rig.producer.send(message("T", "unwanted")).value();
    rig.producer.send(message("T", "wanted")).value();
    std::vector<std::string> seen;
    const ConsumeHook hook{
        .wants = [](const MessageView& m) { return m.body() == "wanted"; },
        .before =
            [&](const ConsumeCall& call) {
              seen.push_back(std::string(call.group) + ' ' + call.queue.topic + ' ' +
                             std::string(call.messages[0].body()));
            },
        .after = [&](const ConsumeCall&,
                     const ConsumeResult& r) { seen.push_back(std::to_string(r.done)); }};
    auto options = member<PopConsumerOptions>();
    options.hooks = {hook};
    auto consumer = PopConsumer::open(rig.client, options).value();
    CHECK(consumer.receive().value().size() == 1);
    CHECK(seen == std::vector<std::string>{"c T wanted", "1"});
  }
}

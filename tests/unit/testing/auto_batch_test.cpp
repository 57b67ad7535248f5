// Automatic batching, as an application sees it.
#include "fixture.h"

#include "tenon/client.h"

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <stop_token>
#include <string>
#include <thread>
#include <utility>
#include <vector>

using namespace tenon::sdk;
using namespace std::chrono_literals;
using fixture::eventually;
using fixture::message;
using tenon::testing::Broker;
using tenon::testing::Call;
using tenon::testing::FaultKind;

namespace {

/// Longer than any test: only a full batch or a flush ends it.
constexpr AutoBatchOptions kLingering{.linger = 200s};

/// Topic T has one queue, Four has four.
struct Site {
  Broker broker = Broker::start({.topics = {{"T", 1}, {"Four", 4}, {"%RETRY%c", 1}}}).value();
  Client client;
  std::mutex mutex{};
  std::map<std::size_t, Result<Receipt>> results{};  ///< by the number of the send
  std::size_t begun = 0;
  std::optional<Producer> producer{};

  explicit Site(AutoBatchOptions batching, ProducerOptions options = {}, Executor executor = {})
      : client(connect(std::move(executor))) {
    options.send_timeout = 600s;
    producer.emplace(Producer::open(client, std::move(options), batching).value());
  }
  Client connect(Executor executor) const {
    ClientOptions options;
    options.name_servers = broker.name_servers();
    options.executor = std::move(executor);
    return Client::connect(options).value();
  }
  void send(Message m, SendOptions how = {}) {
    producer->async_send(
        std::move(m),
        [this, number = begun++](Result<Receipt> result) {
          const std::scoped_lock lock(mutex);
          CHECK(results.emplace(number, std::move(result)).second);
        },
        how);
  }
  void send_numbers(int count, SendOptions how = {}) {
    for (int i = 0; i < count; ++i) {
      send(message("T", std::to_string(begun)), how);
    }
  }
  void flush() {
    REQUIRE(producer->flush(60s));
    REQUIRE(ended() == begun);
  }
  /// One message to T, after which the route is known.
  void warm_up() {
    send_numbers(1);
    flush();
  }
  std::size_t ended() {
    const std::scoped_lock lock(mutex);
    return results.size();
  }
  std::uint64_t requests() const { return broker.requests(Call::kSend); }
  std::vector<MessageView> stored(const std::string& topic = "T", int queue = 0) {
    auto reader = PullConsumer::open(client, {.group = "reader"}).value();
    std::vector<MessageView> all;
    for (;;) {
      const auto offset = static_cast<std::int64_t>(all.size());
      const PullResult got = reader.pull({topic, "broker-a", queue}, offset, 1024).value();
      if (got.messages.empty()) {
        return all;
      }
      all.insert(all.end(), got.messages.begin(), got.messages.end());
    }
  }
  /// T holds the successful sends in their order, each where its receipt says.
  void check_receipts() {
    const std::vector<MessageView> all = stored();
    std::size_t at = 0;
    for (const auto& [number, result] : results) {
      if (!result) {
        continue;
      }
      REQUIRE(at < all.size());
      const MessageView& m = all[at++];
      REQUIRE(m.body().starts_with(std::to_string(number)));
      REQUIRE(result->id == m.id());
      REQUIRE(result->offset_id == m.offset_id());
      REQUIRE(result->queue_offset == m.queue_offset());
      REQUIRE(result->queue == m.queue());
    }
    CHECK(at == all.size());
  }
  std::set<std::size_t> failed() const {
    std::set<std::size_t> out;
    for (const auto& [number, result] : results) {
      if (!result) {
        out.insert(number);
      }
    }
    return out;
  }
};

using Numbers = std::set<std::size_t>;

}  // namespace

TEST_CASE("sends share a request and keep their own receipts, tags, keys and flags") {
  Site site(kLingering);
  for (int i = 0; i < 200; ++i) {  // the first ones wait for the route
    const std::string n = std::to_string(i);
    site.send({.topic = "T",
               .body = n,
               .tag = "t" + n,
               .keys = {"k" + n},
               .properties = {{"p", n}},
               .flag = i});
  }
  REQUIRE(site.producer->close(60s));
  CHECK(site.ended() == 200);
  CHECK(site.failed().empty());
  CHECK(site.requests() < 100);
  site.check_receipts();
  for (const MessageView& m : site.stored()) {
    const std::string n(m.body());
    CHECK((m.tag() == "t" + n && m.keys() == "k" + n && m.property("p") == n));
    CHECK(m.flag() == m.queue_offset());
  }
}

TEST_CASE("a borrowed message is stored and refused as an owned one, with and without hooks") {
  ProducerOptions options;
  SUBCASE("straight into a batch") {}
  SUBCASE("by way of a Message") {
    options.hooks.emplace_back();
  }
  Site site(kLingering, options);
  const auto send = [&site](const MessageRef& m) {
    site.producer->async_send_ref(m, [&site, number = site.begun++](const Result<ReceiptRef>& r) {
      Result<Receipt> kept = r ? Result<Receipt>(Receipt()) : Result<Receipt>(r.error());
      if (r) {
        r->copy_to(*kept);
      }
      const std::scoped_lock lock(site.mutex);
      CHECK(site.results.emplace(number, std::move(kept)).second);
    });
  };
  using Pair = std::pair<std::string_view, std::string_view>;
  for (int i = 0; i < 100; ++i) {
    const std::string n = std::to_string(i);
    const Pair property{"p", n};
    send({.topic = "T",
          .body = n,
          .tag = n,
          .keys = "k " + n,
          .properties = {&property, 1},
          .flag = i});
    if (i == 0) {
      site.flush();  // the route is known from here on
    }
  }
  const Pair reserved{"KEYS", "x"};
  send({.topic = "T"});
  send({.topic = "no topic", .body = "x"});
  send({.topic = "T", .body = "x", .tag = "a\x01z"});
  send({.topic = "T", .body = "x", .properties = {&reserved, 1}});
  site.flush();
  CHECK(site.failed() == Numbers{100, 101, 102, 103});
  CHECK(site.requests() == 2);
  site.check_receipts();
  for (const MessageView& m : site.stored()) {
    const std::string n(m.body());
    CHECK((m.tag() == n && m.keys() == "k " + n && m.property("p") == n));
    CHECK(m.flag() == m.queue_offset());
  }
}

TEST_CASE("without linger a lone send leaves at once, and others gather behind it") {
  Site site({});
  site.warm_up();
  site.broker.inject({.kind = FaultKind::kDelay, .by = 300ms});
  site.send_numbers(500);
  REQUIRE(eventually([&] { return site.ended() == 501; }));
  CHECK(site.requests() < 250);
  CHECK(site.failed().empty());
  site.check_receipts();
}

TEST_CASE("several requests are under way to a queue if that is asked for, but not with a key") {
  for (const std::string_view key : {"", "k"}) {
    CAPTURE(key);
    Site site({.max_bytes = 1'500, .requests_per_queue = 3});
    site.warm_up();
    site.broker.delay(300s);
    for (int i = 0; i < 10; ++i) {
      site.send(message("T", std::string(1'000, 'x')), {.timeout = 600s, .sharding_key = key});
    }
    static_cast<void>(site.producer->close(0ms));
    const auto sent = std::ranges::count_if(site.results, [](const auto& numbered) {
      return !numbered.second && numbered.second.error().outcome_unknown;
    });
    CHECK(sent == (key.empty() ? 3 : 1));
  }
}

TEST_CASE("a batch leaves when it is full or has lingered") {
  SUBCASE("bytes") {
    Site site({.max_bytes = 3'500, .linger = 200s});
    for (int i = 0; i < 10; ++i) {
      site.send(message("T", std::to_string(i) + std::string(1'000, 'x')));
    }
    REQUIRE(eventually([&] { return site.ended() == 9; }));
    CHECK(site.requests() == 3);
    site.flush();
    site.check_receipts();
  }
  SUBCASE("count") {
    Site site({.max_bytes = 1 << 20, .linger = 200s});
    site.send_numbers(1'025);
    REQUIRE(eventually([&] { return site.ended() == 1'024; }));
    CHECK(site.requests() == 1);
  }
  SUBCASE("time") {
    Site site({.linger = 50ms});
    for (int i = 0; i < 2; ++i) {
      const auto begin = std::chrono::steady_clock::now();
      CHECK(site.producer->send(message("T")));
      CHECK(std::chrono::steady_clock::now() - begin >= 50ms);
    }
  }
}

TEST_CASE("a refused batch fails only its bad messages") {
  Site site(kLingering);
  site.warm_up();
  // The halves of 1-8 are 1-4 and 5-8; so these meet 1-8, 1-4, 1-2 and 1.
  site.broker.fail_next(4, 13, "bad message");
  site.send_numbers(8);
  site.flush();
  REQUIRE(site.failed() == Numbers{1});
  CHECK(site.results.at(1).error().response == 13);
  CHECK_FALSE(site.results.at(1).error().outcome_unknown);
  site.check_receipts();
}

TEST_CASE("a busy broker fails each message of the batch and is not asked again") {
  Site site(kLingering);
  site.warm_up();
  site.broker.fail_next(1, 2);
  site.send_numbers(3);
  site.flush();
  REQUIRE(site.failed() == Numbers{1, 2, 3});
  CHECK(site.results.at(3).error().response == 2);
  CHECK(site.requests() == 2);
}

TEST_CASE("a batch that is not confirmed fails as a whole and is not sent again in halves") {
  Site site(kLingering);
  site.warm_up();
  site.broker.fail_next(2, 11);
  site.send_numbers(3);
  site.flush();
  REQUIRE(site.failed() == Numbers{1, 2, 3});
  CHECK(site.results.at(3).error().response == 11);
  CHECK(site.results.at(3).error().outcome_unknown);
  CHECK(site.requests() == 2);
  const std::vector<Message> two(2, message("T"));
  const auto by_hand = site.producer->send_batch(two);
  REQUIRE_FALSE(by_hand.has_value());
  CHECK(by_hand.error().outcome_unknown);
}

TEST_CASE("a rejection of the whole batch is the result of each message, after one request") {
  const std::vector<std::pair<int, std::string>> rejections{
      {16, "the broker[10.0.0.1] sending message is forbidden"},
      {1, "[PC_SYNCHRONIZED]broker busy, start flow control for a while"},
      {1, "org.apache.rocketmq.acl.common.AclException: No accessKey is configured"}};
  for (const auto& rejection : rejections) {
    Site site(kLingering);
    site.warm_up();
    site.broker.inject({.times = -1, .code = rejection.first, .remark = rejection.second});
    site.send_numbers(100);
    site.flush();
    REQUIRE(site.failed().size() == 100);
    CHECK(site.results.at(100).error().response == rejection.first);
    CHECK(site.results.at(100).error().remark.find(rejection.second) != std::string::npos);
    CHECK(site.requests() == 2);
  }
}

// One request at a time, each of these loads would need 200 s or more.
TEST_CASE("a queue that falls behind sends without waiting for responses") {
  constexpr int kCount = 2'000;
  const SendOptions how{.timeout = 16s};
  Site site({.max_bytes = 8'000});
  site.warm_up();
  site.broker.delay(100ms);
  const auto send_padded = [&](const auto& bytes_of) {
    for (int i = 0; i < kCount; ++i) {
      site.send(message("T", std::to_string(site.begun) + std::string(bytes_of(i), 'x')), how);
    }
    site.flush();
    CHECK(site.failed().empty());
    site.broker.delay(0ms);
    site.check_receipts();
  };
  SUBCASE("compressed and plain bodies take turns") {
    send_padded([](int i) { return i % 2 == 0 ? 3'000U : 5'000U; });
  }
  SUBCASE("each message fills a batch") {
    send_padded([](int) { return 4'000U; });
  }
}

TEST_CASE("a rejection that is split down to single messages reaches each of them in time") {
  Site site({});
  site.warm_up();
  site.broker.delay(100ms);
  const Queue missing{"T", "broker-a", 99};
  site.send_numbers(1'000, {.timeout = 16s, .queue = &missing});
  site.flush();
  REQUIRE(site.failed().size() == 1'000);
  for (const std::size_t number : site.failed()) {
    REQUIRE(site.results.at(number).error().response == 1);
  }
}

TEST_CASE("a batch that is retried stays ahead of later ones") {
  Site site({.max_bytes = 500, .linger = 200s});
  site.warm_up();
  site.broker.inject({.kind = FaultKind::kCut});
  site.send_numbers(50);
  site.flush();
  CHECK(site.failed().empty());
  site.check_receipts();
}

TEST_CASE("messages with a sharding key are tried once") {
  Site site(kLingering);
  site.warm_up();
  site.broker.inject({.kind = FaultKind::kCutAfter});
  site.send_numbers(3, {.sharding_key = "k"});
  site.flush();
  REQUIRE(site.failed() == Numbers{1, 2, 3});
  CHECK(site.results.at(2).error().outcome_unknown);
  CHECK(site.stored().size() == 4);
}

TEST_CASE("compressed, large and stoppable messages keep their place") {
  Site site({.max_bytes = 2'000, .linger = 200s});
  const std::stop_source source;
  const std::stop_token token = source.get_token();
  const auto padded = [&](std::size_t bytes) {
    return message("T", std::to_string(site.begun) + std::string(bytes, 'x'));
  };
  site.warm_up();
  site.send_numbers(2);
  site.send(padded(10'000));  // these two are compressed and share a request
  site.send(padded(10'000));
  site.send(padded(3'000));
  site.send_numbers(2);
  site.send_numbers(1, {.stop = &token});
  site.send_numbers(2);
  site.flush();
  CHECK(site.failed().empty());
  CHECK(site.requests() == 7);
  site.check_receipts();
  const MessageView compressed = site.stored().at(4);
  CHECK(compressed.raw_body().size() < 1'000);
  CHECK(compressed.body() == "4" + std::string(10'000, 'x'));
}

TEST_CASE("delayed messages and those to a retry topic go alone") {
  Site site(kLingering);
  for (int i = 0; i < 2; ++i) {
    site.send({.topic = "T", .body = "later", .delay_level = 18});
    site.send(message("%RETRY%c"));
  }
  REQUIRE(eventually([&] { return site.ended() == 4; }));
  CHECK(site.failed().empty());
  CHECK(site.requests() == 4);
  CHECK(site.stored().empty());
}

TEST_CASE("messages with a priority or a lite topic go alone") {
  Site site(kLingering);
  for (const char* name : {"_SYS_MSG_PRIORITY_", "__LITE_TOPIC"}) {
    site.send({.topic = "T", .body = "a", .properties = {{name, "1"}}});
    site.send({.topic = "T", .body = "b", .properties = {{name, "2"}}});
  }
  REQUIRE(eventually([&] { return site.ended() == 4; }));
  CHECK(site.failed().empty());
  CHECK(site.requests() == 4);
}

TEST_CASE("keys, queues and selectors place messages, in the order of each thread") {
  Site site({});
  const Queue third{"Four", "broker-a", 2};
  const Selector last = [](auto queues, const Message&) {
    return static_cast<int>(queues.size()) - 1;
  };
  REQUIRE(hash_queue("a", 4) == 1);
  const std::vector<SendOptions> ways{{.sharding_key = "a"}, {.queue = &third}, {.select = &last}};
  std::atomic<int> good{0};
  {
    std::vector<std::jthread> threads;
    for (const SendOptions& how : ways) {
      threads.emplace_back([&site, &good, how] {
        for (int i = 0; i < 1'000; ++i) {
          site.producer->async_send(
              message("Four", std::to_string(i)),
              [&good](const Result<Receipt>& r) { good += r ? 1 : 0; },
              how);
        }
      });
    }
  }
  site.flush();
  CHECK(good == 3'000);
  for (int queue = 1; queue < 4; ++queue) {
    const auto all = site.stored("Four", queue);
    REQUIRE(all.size() == 1'000);
    for (const MessageView& m : all) {
      REQUIRE(m.body() == std::to_string(m.queue_offset()));
    }
  }
}

TEST_CASE("other messages spread over the queues") {
  Site site({.max_bytes = 500});
  for (int i = 0; i < 100; ++i) {
    CHECK(site.producer->send(message("Four")));
  }
  for (int queue = 0; queue < 4; ++queue) {
    CHECK_FALSE(site.stored("Four", queue).empty());
  }
}

TEST_CASE("hooks see each message in each attempt") {
  std::vector<std::string> before;
  std::map<std::string, std::int64_t> after;
  SendHook hook;
  hook.before = [&](const SendAttempt& a) {
    before.push_back(std::string(a.tag) + std::string(a.body) + std::to_string(a.number));
  };
  hook.after = [&](const SendAttempt& a, const Result<Receipt>& r) {
    after[std::string(a.id)] = r ? r->queue_offset : -1;
  };
  Site site(kLingering, {.hooks = {hook}});
  site.warm_up();
  site.broker.fail_next(1, 13);
  site.send({.topic = "T", .body = "a", .tag = "A"});
  site.send({.topic = "T", .body = "b", .tag = "B"});
  site.flush();
  CHECK(before == std::vector<std::string>{"01", "Aa1", "Bb1", "Aa2", "Bb2"});
  REQUIRE(site.results.size() >= 2);
  for (const auto& [number, result] : site.results) {
    CHECK(after.at(result.value().id) == result->queue_offset);
  }
}

TEST_CASE(
    "behind a request without an answer, sends time out, stop and are cancelled as not sent") {
  Site site({}, {.in_flight_max = 4});
  site.warm_up();
  site.broker.inject({.kind = FaultKind::kIgnore});
  site.send_numbers(1);
  REQUIRE(eventually([&] { return site.requests() == 2; }));
  site.send_numbers(1, {.timeout = 20ms});
  REQUIRE(eventually([&] { return site.ended() == 2; }));
  std::stop_source source;
  const std::stop_token token = source.get_token();
  site.send_numbers(1, {.stop = &token});
  site.send_numbers(3);
  source.request_stop();
  REQUIRE(eventually([&] { return site.ended() == 4; }));
  CHECK(site.producer->flush(10ms).error().is(Errc::kTimeout));
  site.producer.reset();
  REQUIRE(site.failed() == Numbers{1, 2, 3, 4, 5, 6});
  const std::vector<Errc> codes{Errc::kCancelled,
                                Errc::kTimeout,
                                Errc::kCancelled,
                                Errc::kCancelled,
                                Errc::kCancelled,
                                Errc::kBusy};
  for (std::size_t number = 1; number <= codes.size(); ++number) {
    CAPTURE(number);
    CHECK(site.results.at(number).error().is(codes[number - 1]));
    CHECK(site.results.at(number).error().outcome_unknown == (number == 1));
  }
  CHECK(site.requests() == 2);
}

TEST_CASE("a callback that ends the producer returns after the others of its batch") {
  Site site(kLingering);
  site.warm_up();
  std::atomic<std::size_t> ended_then{0};
  std::atomic<bool> sending{true};
  site.producer->async_send(message("T"), [&](const Result<Receipt>&) {
    while (sending) {
      std::this_thread::yield();
    }
    site.producer.reset();
    ended_then = site.ended();
  });
  site.send_numbers(3);
  site.send_numbers(1, {.sharding_key = "another kind, which closes the batch"});
  sending = false;
  REQUIRE(eventually([&] { return ended_then != 0; }));
  CHECK(ended_then == 5);
  CHECK(site.failed() == Numbers{4});
}

TEST_CASE("callbacks run on the executor") {
  std::mutex mutex;
  std::vector<std::function<void()>> tasks;
  Site site({}, {}, [&](std::function<void()> task) {
    const std::scoped_lock lock(mutex);
    tasks.push_back(std::move(task));
  });
  site.send_numbers(20);
  CHECK(site.producer->send(message("T")).value().queue_offset == 20);
  CHECK(site.ended() == 0);
  const std::scoped_lock lock(mutex);
  for (const auto& task : tasks) {
    task();
  }
  CHECK(site.ended() == 20);
}

TEST_CASE("options out of range are named") {
  Site site({});
  const auto remark = [&](AutoBatchOptions batching) {
    const auto opened = Producer::open(site.client, {.group = "other"}, batching);
    return opened ? std::string() : opened.error().remark;
  };
  CHECK(remark({.max_bytes = 0}).starts_with("max_bytes"));
  CHECK(remark({.max_bytes = (1 << 20) + 1}).starts_with("max_bytes"));
  CHECK(remark({.linger = -1ms}).starts_with("linger"));
  CHECK(remark({.linger = 3s}).starts_with("linger"));
  CHECK(remark({.codec = BatchCodec{3}}).starts_with("codec"));
  CHECK(remark({.requests_per_queue = 0}).starts_with("requests_per_queue"));
  CHECK(remark({.requests_per_queue = 65}).starts_with("requests_per_queue"));
}

TEST_CASE("the C interface batches and flushes") {
  const Broker broker = Broker::start({.topics = {{"T", 1}}}).value();
  const std::string address = broker.name_servers();
  tenon_client_options client_options{};
  client_options.size = sizeof client_options;
  client_options.name_servers = address.c_str();
  tenon_client* client = nullptr;
  REQUIRE(tenon_client_connect(&client_options, &client) == TENON_CLIENT_OK);
  tenon_producer_options options{};
  options.size = sizeof options;
  options.send_timeout_ms = 600'000;
  tenon_auto_batch_options batching{sizeof batching, 0, -1};
  tenon_producer* producer = nullptr;
  CHECK(tenon_producer_open_batching(client, &options, &batching, &producer) ==
        TENON_CLIENT_INVALID_ARGUMENT);
  batching.linger_ms = 200'000;
  REQUIRE(tenon_producer_open_batching(client, &options, &batching, &producer) == TENON_CLIENT_OK);
  tenon_message m{};
  m.size = sizeof m;
  m.topic = "T";
  m.body = "x";
  m.body_length = 1;
  std::vector<std::int64_t> offsets;
  const tenon_send_fn done = [](void* arg, std::int32_t code, const tenon_receipt* receipt) {
    const bool good = code == TENON_CLIENT_OK && receipt->message_count == 1;
    static_cast<std::vector<std::int64_t>*>(arg)->push_back(good ? receipt->queue_offset : -1);
  };
  std::uint64_t requests = 0;
  for (const int count : {1, 3}) {
    for (int i = 0; i < count; ++i) {
      CHECK(tenon_producer_send_async(producer, &m, done, &offsets) == TENON_CLIENT_OK);
    }
    CHECK(tenon_producer_flush(producer, 60'000) == TENON_CLIENT_OK);
    CHECK(broker.requests(Call::kSend) == ++requests);
  }
  CHECK(offsets == std::vector<std::int64_t>{0, 1, 2, 3});
  tenon_producer_destroy(producer);
  tenon_client_destroy(client);
}

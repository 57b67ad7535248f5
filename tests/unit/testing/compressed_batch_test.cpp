// Automatic batches for a topic with batch.compression, as an application sees them.
#include "fixture.h"

#include "tenon/client.h"

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

using namespace tenon::sdk;
using namespace std::chrono_literals;

namespace {

constexpr int kCreateTopic = 17;
constexpr int kSendBatch = 320;

/// Topic Packed has the attribute and Plain has not; both keep batches in one queue.
struct PackedSite {
  struct Request {
    std::string codec{};  ///< empty: the request names none
    std::size_t bytes = 0;
  };
  tenon::testing::Broker broker = tenon::testing::Broker::start({.keep_messages = true}).value();
  std::mutex mutex{};
  std::vector<Request> batches{};
  std::map<std::size_t, Result<Receipt>> results{};  ///< by the number of the send
  std::size_t begun = 0;
  Client client;
  Admin admin = Admin::open(client).value();
  Producer producer;

  explicit PackedSite(AutoBatchOptions batching, HeaderEncoding headers = HeaderEncoding::kBinary)
      : client(connect(headers)),
        producer(Producer::open(client, {.send_timeout = 600s}, batching).value()) {
    for (const char* topic : {"Packed", "Plain"}) {
      REQUIRE(admin.create_topic("DefaultCluster", topic, 1));
    }
  }
  Client connect(HeaderEncoding headers) {
    ClientOptions options;
    options.name_servers = broker.name_servers();
    options.header_encoding = headers;
    options.rpc_hooks.emplace_back().before = [this](const RpcRequest& request, auto& add) {
      if (request.code == kCreateTopic) {
        add["attributes"] = request.field("topic") == "Packed"
                                ? "+queue.type=BatchCQ,+batch.compression=true"
                                : "+queue.type=BatchCQ";
      } else if (request.code == kSendBatch) {
        const std::scoped_lock lock(mutex);
        batches.push_back({std::string(request.field("z").value_or("")), request.body.size()});
      }
    };
    return Client::connect(options).value();
  }
  static std::string body_of(std::size_t number) {
    return std::to_string(number) + std::string(100, 'x');
  }
  void send(const std::string& topic, int count) {
    for (int i = 0; i < count; ++i, ++begun) {
      producer.async_send(fixture::message(topic, body_of(begun)),
                          [this, number = begun](Result<Receipt> result) {
                            const std::scoped_lock lock(mutex);
                            results.emplace(number, std::move(result));
                          },
                          {.sharding_key = "one"});
    }
  }
  /// @return the batches since the last call
  std::vector<Request> flush() {
    REQUIRE(producer.flush(600s));
    const std::scoped_lock lock(mutex);
    return std::exchange(batches, {});
  }
  /// After these, the producer knows the route, and whatever the broker offers.
  void warm_up(const std::string& topic) {
    for (const int count : {1, 2}) {
      send(topic, count);
      flush();
    }
  }
  /// The topic holds all sends in their order, each where its receipt says.
  void check_stored(const std::string& topic) {
    auto reader = PullConsumer::open(client, {.group = "reader"}).value();
    REQUIRE(results.size() == begun);
    for (std::size_t number = 0; number < begun;) {
      const auto offset = static_cast<std::int64_t>(number);
      const PullResult got = reader.pull({topic, "broker-a", 0}, offset, 1024).value();
      REQUIRE_FALSE(got.messages.empty());
      for (const MessageView& m : got.messages) {
        const Receipt& receipt = results.at(number).value();
        REQUIRE(m.body() == body_of(number++));
        REQUIRE(receipt.id == m.id());
        REQUIRE(receipt.offset_id == m.offset_id());
        REQUIRE(receipt.queue_offset == m.queue_offset());
      }
    }
  }
};

}  // namespace

TEST_CASE("a compressed batch gives each message its receipt, and each is found by both ids") {
  for (const auto& [codec, name] : {std::pair{BatchCodec::kLz4, "lz4"},
                                    {BatchCodec::kZstd, "zstd"},
                                    {BatchCodec::kNone, "none"}}) {
    CAPTURE(name);
    PackedSite site({.linger = 200s, .codec = codec},
                    codec == BatchCodec::kLz4 ? HeaderEncoding::kJson : HeaderEncoding::kBinary);
    site.warm_up("Packed");
    site.client.statistics();
    site.send("Packed", 300);
    const auto sent = site.flush();
    REQUIRE(sent.size() == 1);
    const std::uint64_t counted = site.client.statistics().producers.at(0).bytes;
    CHECK((counted == sent[0].bytes) == (codec != BatchCodec::kNone));
    CHECK(sent[0].codec == name);
    CHECK((sent[0].bytes < 300 * 50) == (codec != BatchCodec::kNone));
    site.check_stored("Packed");
    for (const std::size_t number : {3U, 150U, 302U}) {
      const Receipt& receipt = site.results.at(number).value();
      CHECK(site.admin.message_by_id(receipt.offset_id).value().body() == site.body_of(number));
      REQUIRE(fixture::eventually(
          [&] { return site.admin.message_by_id(receipt.id, "Packed").has_value(); }));
      CHECK(site.admin.message_by_id(receipt.id, "Packed").value().body() == site.body_of(number));
    }
  }
}

TEST_CASE("batches stay plain without the broker's offer, and need automatic batching") {
  PackedSite site({.linger = 200s});
  REQUIRE(site.producer.compress_batches(BatchCodec::kZstd));
  site.warm_up("Plain");
  site.send("Plain", 300);
  CHECK(site.flush().at(0).codec.empty());
  site.check_stored("Plain");
  CHECK_FALSE(Producer::open(site.client, {.group = "other"})->compress_batches(BatchCodec::kLz4));
}

TEST_CASE("the C interface chooses the codec") {
  PackedSite site({});
  const std::string address = site.broker.name_servers();
  tenon_client_options client_options{};
  client_options.size = sizeof client_options;
  client_options.name_servers = address.c_str();
  tenon_client* client = nullptr;
  REQUIRE(tenon_client_connect(&client_options, &client) == TENON_CLIENT_OK);
  tenon_producer_options options{};
  options.size = sizeof options;
  options.send_timeout_ms = 600'000;
  tenon_producer* producer = nullptr;
  REQUIRE(tenon_producer_open(client, &options, &producer) == TENON_CLIENT_OK);
  CHECK(tenon_producer_compress_batches(producer, TENON_BATCH_CODEC_LZ4) ==
        TENON_CLIENT_INVALID_ARGUMENT);
  tenon_producer_destroy(producer);
  const tenon_auto_batch_options batching{sizeof batching, 0, 200'000};
  REQUIRE(tenon_producer_open_batching(client, &options, &batching, &producer) == TENON_CLIENT_OK);
  for (const int unknown : {-1, 3, 257}) {
    CHECK(tenon_producer_compress_batches(producer, unknown) == TENON_CLIENT_INVALID_ARGUMENT);
  }

  const std::string body(200, 'x');
  tenon_message m{};
  m.size = sizeof m;
  m.topic = "Packed";
  m.body = body.data();
  m.body_length = body.size();
  /// @return the position of the first of them
  const auto send = [&](int count) {
    std::vector<std::string> ids;
    const tenon_send_fn done = [](void* arg, std::int32_t code, const tenon_receipt* receipt) {
      if (code == TENON_CLIENT_OK) {
        static_cast<std::vector<std::string>*>(arg)->emplace_back(receipt->offset_id);
      }
    };
    for (int i = 0; i < count; ++i) {
      CHECK(tenon_producer_send_async(producer, &m, done, &ids) == TENON_CLIENT_OK);
    }
    REQUIRE(tenon_producer_flush(producer, 600'000) == TENON_CLIENT_OK);
    REQUIRE(std::ssize(ids) == count);
    return std::stoll(ids[0].substr(ids[0].size() - 16), nullptr, 16);
  };
  send(1);
  send(2);
  for (const auto codec : {TENON_BATCH_CODEC_LZ4, TENON_BATCH_CODEC_ZSTD, TENON_BATCH_CODEC_NONE}) {
    CAPTURE(codec);
    REQUIRE(tenon_producer_compress_batches(producer, codec) == TENON_CLIENT_OK);
    const auto begin = send(100);
    CHECK((send(2) - begin < 100 * 100) == (codec != TENON_BATCH_CODEC_NONE));
  }
  tenon_producer_destroy(producer);
  tenon_client_destroy(client);
}

TEST_CASE("a compressed batch that is refused comes again plain, and in its order") {
  for (const int code : {1, 13}) {  // as older brokers and Java's answer to such a body
    CAPTURE(code);
    PackedSite site({.linger = 200s});
    REQUIRE(site.producer.compress_batches(BatchCodec::kLz4));
    site.warm_up("Packed");
    site.broker.fail_next(1, code);
    site.send("Packed", 100);
    const auto sent = site.flush();
    REQUIRE(sent.size() >= 2);
    CHECK(sent[0].codec == "lz4");
    CHECK(sent[1].codec.empty());
    site.check_stored("Packed");
  }
}

TEST_CASE("a batch grows behind a slow request, if its topic packs batches") {
  constexpr std::size_t kDefaultBytes = AutoBatchOptions().max_bytes;
  struct Case {
    const char* topic;
    std::size_t max_bytes;
    bool grows;
  };
  for (const Case one : {Case{"Packed", kDefaultBytes, true},
                         Case{"Packed", kDefaultBytes / 2, false},
                         Case{"Plain", kDefaultBytes, false}}) {
    CAPTURE(one.topic);
    PackedSite site({.max_bytes = one.max_bytes, .linger = 200s});
    site.broker.delay(5ms);
    site.warm_up(one.topic);
    site.broker.clear_faults();
    site.broker.inject({.kind = tenon::testing::FaultKind::kDelay, .by = 1s});
    site.send(one.topic, 7'000);
    const std::size_t largest =
        std::ranges::max(site.flush(), {}, &PackedSite::Request::bytes).bytes;
    CHECK((largest > one.max_bytes) == one.grows);
    CHECK(largest <= 1U << 20);
    site.check_stored(one.topic);
  }
}

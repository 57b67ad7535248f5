// tenon.feature.dedup in a real broker, whose clock moves when told.
#include "broker_harness.h"
#include "txn_harness.h"
#include "wait_until.h"

#include "tenon/proto/codes.h"

#include <doctest/doctest.h>

#include <memory>
#include <string>
#include <utility>
#include <vector>

extern "C" const tenon_entry tenon_entry_feature_dedup;
extern "C" const tenon_entry tenon_entry_store_memory;

using namespace tenon;
using namespace tenon::broker;
using namespace tenon::broker::test;

namespace {

/// Call start() once the members are as the case wants them.
struct DedupBroker {
  DedupBroker() {
    REQUIRE(registry->add_static(&tenon_entry_feature_dedup).has_value());
    REQUIRE(registry->add_static(&tenon_entry_store_memory).has_value());
    store.set("commitlog_file", text_node("64KiB"));
    config.message_max_bytes = 16 << 10;
    config.recall_message = true;
    slots.storage = {"tenon.store.file", &store};
    slots.features.push_back({"tenon.feature.dedup", &options});
  }
  Result<> try_start() {
    client.reset();
    broker.reset();
    TENON_TRY(broker, Broker::start(config, *registry, slots, {.clock = &clock}));
    client = std::make_unique<Client>(broker->port());
    return ok();
  }
  void start() {
    const auto started = try_start();
    REQUIRE_MESSAGE(started.has_value(), (started.has_error() ? started.error().detail : ""));
  }

  /// All that the producer is told about where its message is.
  std::string call(proto::Command command) {
    const proto::Command r = client->call(std::move(command));
    REQUIRE_MESSAGE(r.code == 0, r.remark);
    std::string told;
    for (const auto& [name, value] : r.fields) {
      if (name != "transactionId") {  // It repeats the id that this send has.
        told += name + "=" + value + " ";
      }
    }
    last = r;
    return told;
  }
  std::string send(const std::string& properties, std::int32_t queue = 0, std::string topic = "T") {
    return call(
        send_command({.topic = std::move(topic), .queue_id = queue, .properties = properties}));
  }
  std::string send_batch(const std::vector<std::string>& properties,
                         std::int32_t queue = 0,
                         const std::string& shared = {}) {
    std::string body;
    for (const std::string& own : properties) {
      proto::append_batch_entry(body, 0, "of " + own, own);
    }
    proto::Command command = send_command({.queue_id = queue, .body = body, .properties = shared});
    command.code = proto::RequestCode::kSendBatchMessage;
    std::erase_if(command.fields, [](const auto& field) { return field.first == "m"; });
    command.set("m", "true");
    return call(std::move(command));
  }
  std::string send_half(const std::string& properties, std::int32_t queue = 0) {
    return call(send_command(
        {.queue_id = queue,
         .properties = properties + property("TRAN_MSG", "true") + property("PGROUP", "PG"),
         .sys_flag = proto::sys_flag::kTransactionPrepared}));
  }
  SentHalf last_half() const {
    return {long_field(last, "queueOffset"),
            proto::parse_offset_message_id(text_field(last, "msgId")).value().phys_offset};
  }
  std::int64_t stored(std::string_view topic = "T") const {
    return max_offset(*client, topic, 0) + max_offset(*client, topic, 1);
  }
  void wait_stored(std::int64_t count) const {
    REQUIRE(tenon::test::wait_until([&] { return stored() >= count; }));
  }

  TempFolder folder{};
  ManualClock clock{};
  std::unique_ptr<host::PluginRegistry> registry = test_registry();
  BrokerConfig config = test_config(folder.path());
  ConfigNode store = small_store_options();
  ConfigNode options{};
  PluginSlots slots{};
  std::unique_ptr<Broker> broker{};
  std::unique_ptr<Client> client{};
  proto::Command last{};
};

std::string id(const std::string& text) {
  return property("UNIQ_KEY", text);
}

std::string order(const std::string& key, const std::string& uniq_key) {
  return property("ORDER", key) + id(uniq_key);
}

/// Without the message id's host and port, which a new start changes.
std::string place(const DedupBroker& b) {
  const std::string ids = text_field(b.last, "msgId");
  return ids.substr(ids.size() - 16) + " " + text_field(b.last, "queueId") + " " +
         text_field(b.last, "queueOffset");
}

}  // namespace

TEST_SUITE("dedup") {
  TEST_CASE("a repeated send stores nothing and gets the first response, whatever its queue") {
    DedupBroker b;
    SUBCASE("file store") {}
    SUBCASE("memory store") {
      b.slots.storage = {"tenon.store.memory", nullptr};
    }
    b.start();
    b.send(id("other"), 1);
    const std::string first = b.send(id("A"), 1);
    CHECK(b.send(id("A"), 1) == first);
    CHECK(b.send(id("A"), 0) == first);
    CHECK(b.stored() == 2);
    CHECK(b.send(id("A"), 1, "U") != first);
    CHECK(b.stored("U") == 1);
    CHECK(b.send("") != b.send(""));
  }

  TEST_CASE("a send and its retry in one read are stored once") {
    DedupBroker b;
    b.start();
    b.send(id("creates the topic"));
    proto::Command command = send_command({.properties = id("A")});
    std::string frames;
    for (const std::int32_t opaque : {101, 102}) {
      command.opaque = opaque;
      command.encode(frames);
    }
    b.client->write_raw(frames);
    CHECK(long_field(b.client->receive(101), "queueOffset") == 1);
    CHECK(long_field(b.client->receive(102), "queueOffset") == 1);
    CHECK(b.stored() == 2);
  }

  TEST_CASE("the window starts when a message is stored, and a retry does not extend it") {
    DedupBroker b;
    b.options.set("window", text_node("10s"));
    b.start();
    const std::string first = b.send(id("A"));
    b.clock.advance_ms(9'999);
    CHECK(b.send(id("A")) == first);
    b.clock.advance_ms(1);
    const std::string second = b.send(id("A"));
    CHECK(second != first);
    CHECK(b.send(id("A")) == second);
  }

  TEST_CASE("the retry of a send that failed is stored") {
    DedupBroker b;
    b.config.message_max_bytes = 1 << 20;
    b.start();
    // Too large for a segment: the store rejects it, after the feature has let it pass.
    CHECK(b.client->call(send_command({.body = std::string(100'000, 'x'), .properties = id("A")}))
              .code == 13);
    b.send(id("A"));
    CHECK(b.stored() == 1);
  }

  TEST_CASE("the option key names the property") {
    DedupBroker b;
    b.options.set("key", text_node("ORDER"));
    b.start();
    const std::string first = b.send(order("7", "A"));
    CHECK(b.send(order("7", "B")) == first);
    CHECK(b.send(order("8", "A")) != first);
    CHECK(b.send(id("C")) != b.send(id("C")));
  }

  TEST_CASE("a repeated batch gets the ids of its messages") {
    DedupBroker b;
    b.start();
    const std::string first = b.send_batch({id("A"), id("B"), id("C")}, 1, id("as Java adds it"));
    CHECK(b.send_batch({id("A"), id("B"), id("C")}, 0, id("another")) == first);
    b.send(id("B"));
    CHECK(long_field(b.last, "queueOffset") == 1);
    const std::vector<std::string> unnamed(200, property("TAGS", "t"));
    const std::string shared = b.send_batch(unnamed, 0, id("one for all"));
    CHECK(b.send_batch(unnamed, 1, id("one for all")) == shared);
    CHECK(b.stored() == 203);
  }

  TEST_CASE("of a batch that is known in part, the other messages are stored") {
    DedupBroker b;
    b.start();
    b.send_batch({id("A"), id("C")}, 1);
    const std::string ids = text_field(b.last, "msgId");
    b.send_batch({id("A"), id("B"), id("C"), id("D")}, 0);
    const std::string all = text_field(b.last, "msgId");
    REQUIRE(all.size() == 4 * 33 - 1);
    CHECK(all.substr(0, 33) + all.substr(2 * 33, 32) == ids);
    const QueueContent added = read_all(*b.client, "T", 0);
    REQUIRE(added.messages.size() == 2);
    for (const auto& [i, key] : {std::pair(0U, "B"), std::pair(1U, "D")}) {
      const proto::MessageView& m = added.messages[i];
      CHECK(body_of(m) == "of " + id(key));
      CHECK(all.substr((2 * i + 1) * 33, 32) ==
            proto::offset_message_id(m.store_host, m.phys_offset));
    }
    b.send_batch({id("A"), id("B"), id("C"), id("D")}, 1);
    CHECK(text_field(b.last, "msgId") == all);
    CHECK(b.stored() == 4);
  }

  TEST_CASE("a delayed or scheduled message is delivered once, and its delivery is no send") {
    DedupBroker b;
    b.options.set("window", text_node("10s"));
    b.start();
    std::string properties = id("A");
    SUBCASE("delay level") {
      properties += property("DELAY", "2");
    }
    SUBCASE("a time that has passed when it is repeated") {
      properties += property("TIMER_DELIVER_MS", std::to_string(b.clock.wall_ms() + 5'000));
    }
    b.send(properties, 1);
    const std::string first = place(b);
    b.send(properties, 0);
    CHECK(place(b) == first);
    b.clock.advance_ms(7'000);
    b.wait_stored(1);
    b.send(properties, 0);
    CHECK(place(b) == first);
    CHECK(b.stored() == 1);
    b.clock.advance_ms(3'000);
    b.send(id("A"));
    CHECK(b.stored() == 2);
  }

  TEST_CASE("the retry of a scheduled message gets the handle that recalls the first") {
    DedupBroker b;
    b.start();
    const std::string properties = id("A") + property("TIMER_DELAY_SEC", "60");
    const std::string first = b.send(properties);
    CHECK_FALSE(text_field(b.last, "recallHandle").empty());
    b.clock.advance_ms(5'000);
    CHECK(b.send(properties, 1) == first);
  }

  TEST_CASE("a repeated half message is one transaction") {
    DedupBroker b;
    b.start();
    const std::string first = b.send_half(id("A"), 1);
    CHECK(b.send_half(id("A"), 0) == first);
    end(*b.client, b.last_half(), kCommitState);
    CHECK(b.send_half(id("A"), 0) == first);
    end(*b.client, b.last_half(), kCommitState);
    CHECK(b.stored() == 1);
    CHECK(max_offset(*b.client, kHalfTopicName) == 1);
  }

  TEST_CASE("another transaction with the same key is a duplicate only of a committed one") {
    DedupBroker b;
    b.options.set("key", text_node("ORDER"));
    b.start();
    const std::string rolled_back = b.send_half(order("7", "A"));
    end(*b.client, b.last_half(), kRollbackState);
    const std::string second = b.send_half(order("7", "B"));
    CHECK(second != rolled_back);
    CHECK(b.send_half(order("7", "B")) == second);
    end(*b.client, b.last_half(), kCommitState);
    CHECK(b.send_half(order("7", "C")) == second);
    CHECK(b.stored() == 1);
  }

  TEST_CASE("retries of consumers and resent dead letters are no duplicates") {
    DedupBroker b;
    b.start();
    b.send(id("A"));
    CHECK(b.send(id("A"), 0, "%RETRY%CG") != b.send(id("A"), 0, "%RETRY%CG"));
    const std::string delayed = id("A") + property("DELAY", "3");
    CHECK(b.send(delayed, 0, "%RETRY%CG") != b.send(delayed, 0, "%RETRY%CG"));
    b.send(id("A") + property("RETRY_TOPIC", "T"));
    CHECK(b.stored() == 2);
  }

  TEST_CASE("a message that a consumer has sent on does not count for the topic it came from") {
    DedupBroker b;
    b.start();
    b.send(id("A") + property("REAL_TOPIC", "T") + property("REAL_QID", "0"), 0, "U");
    b.send(id("A"));
    CHECK(b.stored() == 1);
  }

  TEST_CASE("the keys of a deleted topic go with its messages") {
    DedupBroker b;
    b.start();
    b.send(id("A"));
    proto::Command remove;
    remove.code = proto::RequestCode::kDeleteTopicInBroker;
    remove.set("topic", "T");
    b.call(remove);
    b.send(id("B"));
    b.send(id("A"));
    CHECK(b.stored() == 2);
  }

  TEST_CASE("a start reads the window from the log, across segments") {
    DedupBroker b;
    b.config.sync_flush = true;  // the response to a duplicate must not wait for a new flush
    b.start();
    b.send(id("expired"));
    b.clock.advance_ms(120'000);
    std::vector<std::string> places;
    for (int i = 0; i < 20; ++i) {
      b.send(id(std::to_string(i)) + property("padding", std::string(10'000, 'p')), 1);
      places.push_back(place(b));
    }
    b.start();
    for (std::size_t i = 0; i < places.size(); ++i) {
      b.send(id(std::to_string(i)));
      CHECK(place(b) == places[i]);
    }
    b.send(id("expired"));
    CHECK(b.stored() == 22);
  }

  TEST_CASE("beyond keys_max the oldest keys are forgotten") {
    DedupBroker b;
    b.options.set("keys_max", number_node(100));
    b.start();
    for (int i = 0; i <= 100; ++i) {
      b.send(id(std::to_string(i)));
    }
    SUBCASE("while it runs") {}
    SUBCASE("at a start") {
      b.start();
    }
    b.send(id("1"));
    CHECK(b.stored() == 101);
    b.send(id("0"));
    CHECK(b.stored() == 102);
  }

  TEST_CASE("a wrong option fails the start and is named") {
    for (const auto& [name, value] : {std::pair("window", text_node("0s")),
                                      std::pair("window", text_node("soon")),
                                      std::pair("key", text_node("")),
                                      std::pair("keys_max", number_node(-1)),
                                      std::pair("keys_max", number_node(99))}) {
      DedupBroker b;
      b.options.set(name, value);
      const auto started = b.try_start();
      REQUIRE(started.has_error());
      CHECK_MESSAGE(started.error().detail.find(name) != std::string::npos, started.error().detail);
    }
  }
}

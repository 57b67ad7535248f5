// Committed offsets, filters and statistics against topics that are deleted and queues that are short.
#include "meta_requests.h"
#include "stats/stats_items.h"

#include <doctest/doctest.h>

#include <memory>
#include <string>

namespace tenon::broker::test::meta {
namespace {

void send_messages(Client& c, int count) {
  for (int i = 0; i < count; ++i) {
    REQUIRE(c.call(send_command({})).code == 0);
  }
}

/// Topic T with five messages, which group CG has consumed.
void consume_five(Client& c) {
  send_messages(c, 5);
  REQUIRE(messages_of(c.call(pull_command({}))).size() == 5);
  REQUIRE(c.call(commit_offset(5)).code == 0);
}

}  // namespace

TEST_SUITE("broker/deletion") {
  TEST_CASE("a group gets all messages of a topic that is created again") {
    TestBroker b;
    Client c(b.port());
    consume_five(c);
    REQUIRE(c.call(delete_topic("T")).code == 0);
    CHECK_FALSE(mentions(read_text(b.folder()->path() / "config/consumerOffset.json"), "T@CG"));
    send_messages(c, 7);
    CHECK(query_offset(c) == -1);
    CHECK(messages_of(c.call(pull_command({}))).size() == 7);
    CHECK(c.call(commit_offset(7)).code == 0);
    CHECK(query_offset(c) == 7);
  }

  TEST_CASE(
      "a consumer that runs through the deletion neither commits nor pulls at its old position") {
    TestBroker b;
    Client c(b.port());
    consume_five(c);
    REQUIRE(c.call(delete_topic("T")).code == 0);
    CHECK(c.call(commit_offset(5)).code == 1);
    send_messages(c, 7);
    CHECK(mentions(c.call(commit_offset(5)).remark, "before the topic was deleted"));
    const auto moved = c.call(pull_command({.offset = 5, .sys_flag = 5, .commit = 5}));
    CHECK(moved.code == 21);
    CHECK(long_field(moved, "nextBeginOffset") == 0);
    CHECK_FALSE(
        mentions(c.call(command_of(proto::RequestCode::kGetAllConsumerOffset)).body, "T@CG"));
    CHECK(c.call(pull_command({.group = "Other", .offset = 5})).code == 21);
    CHECK(c.call(pull_command({.group = "TOOLS_CONSUMER", .offset = 5})).code == 0);
    CHECK(messages_of(c.call(pull_command({.max = 5}))).size() == 5);
    CHECK(messages_of(c.call(pull_command({.offset = 5, .sys_flag = 5, .commit = 5}))).size() == 2);
    CHECK(query_offset(c) == 5);
  }

  TEST_CASE("a pull that waits through the deletion is sent back too") {
    TestBroker b;
    Client c(b.port());
    consume_five(c);
    const std::int32_t waiting =
        c.send(pull_command({.offset = 5, .sys_flag = 6, .suspend_ms = 3000}));
    REQUIRE(c.call(delete_topic("T")).code == 0);
    send_messages(c, 7);
    const auto response = c.receive(waiting);
    // On a slow machine its time ends before there is a topic again.
    CHECK((response.code == 17 ||
           (response.code == 21 && long_field(response, "nextBeginOffset") == 0)));
  }

  TEST_CASE("an offset that arrives while there is no topic does not pass to the next one") {
    TestBroker b;
    Client c(b.port());
    REQUIRE(c.call(commit_offset(5)).code == 0);
    send_messages(c, 7);
    CHECK(query_offset(c) == -1);
  }

  TEST_CASE("a client that insists on its position for a minute gets it") {
    Warnings warnings;
    ManualClock clock;
    TestBroker b(test_config(""), &clock);
    Client c(b.port());
    consume_five(c);
    REQUIRE(c.call(delete_topic("T")).code == 0);
    send_messages(c, 7);
    CHECK(c.call(pull_command({.offset = 6})).code == 21);
    clock.advance_ms(59'000);
    CHECK(c.call(pull_command({.offset = 6})).code == 21);
    clock.advance_ms(1000);
    SUBCASE("on its connection") {
      CHECK(c.call(pull_command({.offset = 6})).code == 0);
      CHECK(warnings.count("may skip messages", "from=0 to=6") == 1);
    }
    SUBCASE("not on another, since it may have missed the responses") {
      CHECK(Client(b.port()).call(pull_command({.offset = 6})).code == 21);
    }
  }

  TEST_CASE("a group that is deleted with its offsets cannot commit until it is there again") {
    TestBroker b;
    Client c(b.port());
    consume_five(c);
    REQUIRE(c.call(delete_group("CG")).code == 0);
    CHECK_FALSE(mentions(read_text(b.folder()->path() / "config/consumerOffset.json"), "T@CG"));
    CHECK(c.call(commit_offset(5)).code == 26);
    CHECK(query_offset(c) == -1);
    REQUIRE(c.call(heartbeat_command(consumer_beat("A", "CG", "T"))).code == 0);
    CHECK(c.call(commit_offset(2)).code == 0);
  }

  TEST_CASE("expressions go with their topic or group, and come back with a heartbeat") {
    const auto folder = std::make_shared<TempFolder>();
    BrokerConfig config = test_config(folder->path());
    config.property_filter = true;
    const auto file = folder->path() / "config/consumerFilter.json";
    auto beat = consumer_beat("A", "CG", "T");
    beat.consumers[0].subscriptions[0].expression_type = "SQL92";
    beat.consumers[0].subscriptions[0].sub_string = "price > 17";
    auto deletion = delete_topic("T");
    SUBCASE("topic") {}
    SUBCASE("group") {
      deletion = delete_group("CG");
    }
    TestBroker b(folder, config, TestBroker::WithSql{});
    {
      Client c(b.port());
      send_messages(c, 1);
      REQUIRE(c.call(heartbeat_command(beat)).code == 0);
      REQUIRE(c.call(deletion).code == 0);
      CHECK(mentions(read_text(file), "filterDataByTopic"));
      CHECK_FALSE(mentions(read_text(file), "price"));
      REQUIRE(c.call(heartbeat_command(beat)).code == 0);
    }
    b.stop();
    CHECK(mentions(read_text(file), "price > 17"));
  }

  TEST_CASE("statistics go with their topic or group, and begin at zero") {
    StatsItems items;
    StatsView view(items);
    view.put("T", 3, 300);
    view.put("U", 1, 100);
    view.got({"G", "T", 5, 2, 200, 7, true});
    view.got({"G", "U", 5, 2, 200, 7, true});
    view.got({"H", "U", 5, 2, 200, 7, true});
    items.remove_topic("T");
    CHECK_FALSE(items.data("TOPIC_PUT_NUMS", "T").has_value());
    CHECK_FALSE(items.data("GROUP_GET_LATENCY", "5@T@G").has_value());
    CHECK(items.data("GROUP_GET_NUMS", "U@G").has_value());
    items.remove_group("G");
    CHECK_FALSE(items.data("GROUP_GET_NUMS", "U@G").has_value());
    view.put("T", 4, 400);
    items.sample(1'700'000'000'000);
    CHECK(items.data("TOPIC_PUT_NUMS", "T")->minute.sum == 4);
    CHECK(items.data("GROUP_GET_NUMS", "U@H")->minute.sum == 2);

    TestBroker b;
    Client c(b.port());
    send_messages(c, 1);
    auto ask = command_of(proto::RequestCode::kViewBrokerStatsData);
    ask.set("statsName", "TOPIC_PUT_NUMS").set("statsKey", "T");
    CHECK(c.call(ask).code == 0);
    REQUIRE(c.call(delete_topic("T")).code == 0);
    CHECK(c.call(ask).code == 1);
  }

  TEST_CASE(
      "an offset beyond the end of its queue moves back at the start, so nothing is skipped") {
    const auto folder = std::make_shared<TempFolder>();
    {
      TestBroker b(folder);
      Client c(b.port());
      send_messages(c, 2);
    }
    const auto file = folder->path() / "config/consumerOffset.json";
    write_text(file, R"({"offsetTable":{"T@CG":{0:5},"T@Behind":{0:1}}})");
    const Warnings warnings;
    TestBroker b(folder);
    CHECK(warnings.count("group=\"CG\" topic=T queue=0 offset=5 end=2") == 1);
    CHECK(mentions(read_text(file), "\"T@CG\":{0:2"));
    CHECK(mentions(read_text(file), "\"T@Behind\":{0:1"));
    Client c(b.port());
    send_messages(c, 5);
    const auto moved = c.call(pull_command({.offset = 5}));  // it has outlived the broker
    CHECK(moved.code == 21);
    CHECK(long_field(moved, "nextBeginOffset") == 2);
    CHECK(messages_of(c.call(pull_command({.offset = query_offset(c)}))).size() == 5);
  }

  TEST_CASE("a commit of -1 leaves the offset as it is") {
    TestBroker b;
    Client c(b.port());
    send_messages(c, 8);
    REQUIRE(c.call(commit_offset(8)).code == 0);
    CHECK(c.call(commit_offset(-1)).code == 0);
    CHECK(query_offset(c) == 8);
    CHECK(c.call(pull_command({.sys_flag = 5, .commit = -1})).code == 0);
    CHECK(query_offset(c) == 8);
  }
}

}  // namespace tenon::broker::test::meta

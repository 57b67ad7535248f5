#include "paths.h"
#include "wait_until.h"

#include "tenon/client.h"
#include "tenon/sdk.h"
#include "tenon/testing.h"

#include <doctest/doctest.h>

#include <atomic>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <span>
#include <string>
#include <vector>

#include <unistd.h>

namespace {

using namespace std::chrono_literals;
namespace sdk = tenon::sdk;
using tenon::testing::Broker;
using Bodies = std::vector<std::string>;

std::string bundled(const std::string& id) {
  return tenon::test::plugin_dir() + "/" + id + ".tenon.so";
}

/// A broker with the example filter, and a topic of one queue.
struct JsonBroker {
  void send(const std::string& body) {
    REQUIRE(producer.send({.topic = "Orders", .body = body}).has_value());
  }
  sdk::Result<sdk::PullConsumer> subscribe(const sdk::Subscription& wanted) {
    return sdk::PullConsumer::open(
        client,
        {.group = "Billing", .subscriptions = {{"Orders", wanted}}, .start = sdk::FromFirst{}});
  }
  static Bodies poll(sdk::PullConsumer& consumer, std::size_t count) {
    Bodies bodies;
    while (bodies.size() < count) {
      const auto messages = consumer.poll(60s);
      REQUIRE(!messages.empty());
      for (const sdk::MessageView& message : messages) {
        bodies.emplace_back(message.body());
      }
    }
    return bodies;
  }

  Broker broker =
      Broker::start(
          {.topics = {{"Orders", 1}, {"Wide", 4}},
           .groups = {"Billing"},
           .delay_levels = "1s 1s 1s"},
          {{tenon::test::plugin_dir() + "/../tests/plugins/org.example.json-filter.tenon.so"}})
          .value();
  sdk::Client client =
      sdk::Client::connect({.name_servers = broker.name_servers(), .api_timeout = 60s}).value();
  sdk::Producer producer = sdk::Producer::open(client, {.send_timeout = 60s}).value();
};

/// The same broker, and a client of the C interface that a TOML file configures.
struct CClient : JsonBroker {
  CClient() {
    std::ofstream(file) << "name_servers = \"" << broker.name_servers()
                        << "\"\ninstance_name = \"from-file\"\n"
                        << "client_ip = \"192.0.2.1\"\napi_timeout_ms = 60000\n";
    options.size = sizeof options;
    options.config_file = file.c_str();
    options.client_ip = "192.0.2.2";
    REQUIRE_MESSAGE(tenon_client_connect(&options, &c_client) == 0,
                    std::string(tenon_client_error_text()));
    pull_options.size = sizeof pull_options;
    pull_options.group = "Billing";
    pull_options.subscriptions = &wanted;
    pull_options.subscription_count = 1;
    pull_options.start = TENON_START_FIRST;
  }
  ~CClient() {
    tenon_pull_destroy(pull);
    tenon_client_destroy(c_client);
    std::filesystem::remove(file);
  }
  std::string first_polled() {
    REQUIRE_MESSAGE(tenon_pull_open(c_client, &pull_options, &pull) == 0,
                    std::string(tenon_client_error_text()));
    const tenon_delivery* const* messages = nullptr;
    std::size_t n = 0;
    REQUIRE(tenon_pull_poll(pull, 60'000, &messages, &n) == 0);
    REQUIRE(n > 0);
    const void* body = tenon_delivery_body(messages[0], &n);
    return {static_cast<const char*>(body), n};
  }
  static bool error_has(const char* text) {
    return std::string(tenon_client_error_text()).find(text) != std::string::npos;
  }

  std::filesystem::path file = std::filesystem::temp_directory_path() /
                               ("tenon-client-" + std::to_string(::getpid()) + ".toml");
  tenon_client_options options{};
  tenon_client* c_client = nullptr;
  tenon_subscription wanted{"Orders", "JSON:/at=12:30", TENON_EXPRESSION_TYPED, 0};
  tenon_pull_options pull_options{};
  tenon_pull* pull = nullptr;
};

}  // namespace

TEST_SUITE("own plug-ins") {
  TEST_CASE_FIXTURE(JsonBroker, "a filter sees bodies, compressed or not, stored or arriving") {
    const std::string padding(10'000, ' ');
    const Bodies stored{R"({"to":{"zip":1}})", R"({"to":{"zip":1}})" + padding};
    for (const std::string& body : {std::string("not JSON"),
                                    stored[0],
                                    R"({"to":{"zip":2}})" + padding,
                                    std::string(R"({"to":{"zip":"1"}})"),
                                    stored[1]}) {
      send(body);
    }
    auto consumer = subscribe(sdk::Subscription::of_type("JSON", "/to/zip=1")).value();
    CHECK(poll(consumer, 2) == stored);
    send(R"({"to":3})");
    send(stored[0]);
    CHECK(poll(consumer, 1) == Bodies{stored[0]});
  }

  TEST_CASE_FIXTURE(JsonBroker, "a message that a filter chose by its body is retried") {
    send(R"({"n":0})");
    send(R"({"n":1})");
    std::atomic<int> retried = 0;
    std::atomic<int> unwanted = 0;
    const auto listener = [&](std::span<const sdk::MessageView> batch) {
      unwanted += batch[0].body() == R"({"n":1})" ? 0 : 1;
      retried += batch[0].reconsume_times();
      return batch[0].reconsume_times() == 0 ? sdk::Ack::retry() : sdk::Ack::success();
    };
    const auto consumer = sdk::PushConsumer::concurrent(
        client,
        {.group = "Billing",
         .subscriptions = {{"Orders", sdk::Subscription::of_type("JSON", "/n=1")}},
         .start = sdk::FromFirst{}},
        listener);
    REQUIRE(consumer.has_value());
    CHECK(tenon::test::wait_until([&] { return retried > 0; }, 120s));
    CHECK(unwanted == 0);
  }

  TEST_CASE_FIXTURE(JsonBroker, "a wrong expression or type is refused with the reason") {
    const auto reason = [&](const sdk::Subscription& wanted) {
      const auto consumer = subscribe(wanted);
      return consumer ? std::string("accepted") : consumer.error().text();
    };
    CHECK(reason(sdk::Subscription::of_type("JSON", "zip")).find("expected /path/to/field=value") !=
          std::string::npos);
    CHECK(reason(sdk::Subscription::of_type("XPATH", "/a")).find("of type XPATH") !=
          std::string::npos);
    CHECK(reason({.expression = "/a", .kind = ""}).find("must not be empty") != std::string::npos);
    CHECK(reason(sdk::Subscription::of_type("SQL92", "a > 1")) == "accepted");
  }

  TEST_CASE("tenon::testing says why it cannot use a plug-in") {
    const auto error = [](const tenon::testing::Plugin& plugin) {
      auto broker = Broker::start({}, {plugin});
      REQUIRE(!broker.has_value());
      return broker.error();
    };
    CHECK(error({"org.example.absent"}).is(sdk::Errc::kNotFound));
    CHECK(error({bundled("tenon.selector.hash")}).remark.find("options of the client") !=
          std::string::npos);
    CHECK(
        error({"tenon.txn.default", "timeout = "}).remark.find("options of tenon.txn.default:1") !=
        std::string::npos);
    CHECK(error({"tenon.txn.default", "timeuot = \"1s\""}).remark.find("timeuot") !=
          std::string::npos);
  }

  TEST_CASE_FIXTURE(CClient, "C: members win over the TOML file, and a wrong file is named") {
    CHECK(std::string(tenon_client_id(c_client)) == "192.0.2.2@from-file");
    std::ofstream(file) << "name_srevers = \"x\"\n";
    tenon_client* other = nullptr;
    CHECK(tenon_client_connect(&options, &other) == TENON_CLIENT_INVALID_ARGUMENT);
    CHECK(error_has("name_srevers"));
  }

  TEST_CASE_FIXTURE(CClient, "C: a subscription names its type") {
    send(R"({"at":"12"})");
    send(R"({"at":"12:30"})");
    CHECK(first_polled() == R"({"at":"12:30"})");
  }

  TEST_CASE_FIXTURE(CClient, "C: a typed expression without a type is rejected") {
    for (const char* expression : {"no type", ":/a"}) {
      wanted.expression = expression;
      CHECK(tenon_pull_open(c_client, &pull_options, &pull) == TENON_CLIENT_INVALID_ARGUMENT);
      CHECK(error_has("TYPE:text"));
    }
  }

  TEST_CASE_FIXTURE(CClient, "C: allocator and selector get their options") {
    for (int id = 0; id < 4; ++id) {
      const sdk::Queue queue{"Wide", "broker-a", id};
      REQUIRE(producer.send({.topic = "Wide", .body = std::to_string(id)}, {.queue = &queue})
                  .has_value());
    }
    wanted = {"Wide", nullptr, TENON_EXPRESSION_TAG, 0};
    const std::string allocator = bundled("tenon.allocator.config");
    pull_options.allocator = allocator.c_str();
    pull_options.allocator_options =
        R"(queues = [{topic = "Wide", broker = "broker-a", queue_id = 2}])";
    CHECK(first_polled() == "2");

    const std::string selector = bundled("tenon.selector.hash");
    tenon_producer_options sending{};
    sending.size = sizeof sending;
    sending.selector = selector.c_str();
    sending.selector_options = "unheard_of = 1";
    tenon_producer* refused = nullptr;
    CHECK(tenon_producer_open(c_client, &sending, &refused) == TENON_CLIENT_INVALID_ARGUMENT);
    CHECK(error_has("unheard_of"));
  }
}

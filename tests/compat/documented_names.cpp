// Names of the SDK that the last release's manual shows and none of its examples uses. It needs
// libtenon_testing, and no server.
#include <chrono>
#include <cstdio>

#include <tenon/sdk.h>
#include <tenon/testing.h>

namespace {

int failures = 0;

void check(bool holds, const char* what) {
  if (!holds) {
    std::fprintf(stderr, "failed: %s\n", what);
    ++failures;
  }
}

}  // namespace

int main() {
  const auto missing =
      tenon::testing::Broker::start({.topics = {{"Orders", 1}}}, {{"no.such", "limit = 10"}});
  check(!missing && missing.error().is(tenon::Errc::kNotFound), "the second argument is plug-ins");

  auto broker = tenon::testing::Broker::start({.topics = {{"Orders", 1}}}).value();
  auto client = tenon::Client::connect({.name_servers = broker.name_servers()}).value();

  auto producer = tenon::Producer::open(client, {.group = "g"}, {}).value();
  check(producer.compress_batches(tenon::sdk::BatchCodec::kLz4).has_value(), "{} means batching");
  auto named = tenon::Producer::open(client,
                                     {.group = "h", .compression = tenon::Compression::kNone},
                                     tenon::AutoBatchOptions{})
                   .value();
  check(named.compress_batches(tenon::sdk::BatchCodec::kZstd).has_value(), "kZstd");
  check(producer.set_selector("", "").has_value(), "set_selector");

  const auto when = std::chrono::system_clock::now() - std::chrono::hours(1);
  producer.send({.topic = "Orders", .body = "small", .properties = {{"amount", "1"}}}).value();
  producer.send({.topic = "Orders", .body = "large", .properties = {{"amount", "200"}}}).value();
  const auto reads_large =
      [&](const char* group, const tenon::Subscription& wanted, tenon::StartPosition start) {
        auto consumer =
            tenon::PullConsumer::open(
                client, {.group = group, .subscriptions = {{"Orders", wanted}}, .start = start})
                .value();
        const auto messages = consumer.poll(std::chrono::seconds(60));
        check(consumer.set_allocator("", "").has_value(), "set_allocator");
        return messages.size() == 1 && messages[0].body() == "large";
      };
  check(reads_large(
            "a", tenon::Subscription::of_type("SQL92", "amount > 100"), tenon::FromTime{when}),
        "of_type and FromTime");
  check(reads_large("b",
                    {.expression = "amount > 100", .kind = tenon::FilterKind::kSql92},
                    tenon::FromLast{}),
        "kSql92 and FromLast");
  return failures == 0 ? 0 : 1;
}

// Tries the plug-in with a broker and a client inside this program. The argument is its file.
#include <cstdio>

#include <tenon/sdk.h>
#include <tenon/testing.h>

using namespace std::chrono_literals;

int main(int argc, char** argv) {
  if (argc != 2) {
    std::puts("usage: give the file of the plug-in");
    return 2;
  }
  auto broker =
      tenon::testing::Broker::start({.topics = {{"Orders", 1}}}, {{argv[1], "segment = \"64KiB\""}})
          .value();
  auto client =
      tenon::Client::connect({.name_servers = broker.name_servers(), .api_timeout = 60s}).value();
  auto producer = tenon::Producer::open(client, {.send_timeout = 60s}).value();
  producer.send({.topic = "Orders", .body = "unwanted", .tag = "new"}).value();
  producer.send({.topic = "Orders", .body = "wanted", .tag = "payé"}).value();
  broker.restart().value();

  auto consumer = tenon::PullConsumer::open(client,
                                            {.group = "Billing",
                                             .subscriptions = {{"Orders", {"payé"}}},
                                             .start = tenon::FromFirst{}})
                      .value();
  const auto messages = consumer.poll(60s);
  std::printf("%zu of 2 messages have the tag after a restart\n", messages.size());
  return messages.size() == 1 && messages[0].body() == "wanted" ? 0 : 1;
}

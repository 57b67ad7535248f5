// The POP consumer of the SDK, in C++ and C, against a cluster of one or more brokers with SQL92.
#include "sdk_check.h"

#include "tenon/client.h"

#include <algorithm>
#include <array>
#include <future>
#include <set>

namespace {

using namespace check;
using Deliveries = std::vector<sdk::Delivery>;
using Bodies = std::multiset<std::string>;

/// A topic with two queues on each broker, and a group.
struct Scene {
  Scene(const Setup& s, const std::string& name)
      : topic(s.name(name)),
        group(s.name(name + "Group")),
        client(s.client()),
        admin(sdk::Admin::open(client).value()),
        producer(sdk::Producer::open(client, {.group = group, .send_timeout = 60s}).value()) {
    REQUIRE_OK(admin.create_topic(s.cluster, topic, 2));
    const std::size_t brokers = admin.brokers().value().size();
    CHECK_THAT(eventually([&] {
      const auto route = admin.route(topic);
      return route && route->queues.size() == brokers;
    }));
    queues = producer.queues(topic).value();
  }

  sdk::PopConsumerOptions options(const sdk::Subscription& wanted = {}) const {
    return {.group = group,
            .subscriptions = {{topic, wanted}},
            .start = sdk::FromFirst{},
            .invisible = 1h};
  }
  sdk::PopConsumer open() { return sdk::PopConsumer::open(client, options()).value(); }
  void send(const std::string& body, std::size_t queue, const std::string& tag = {}) {
    REQUIRE_OK(
        producer.send({.topic = topic, .body = body, .tag = tag, .properties = {{"number", body}}},
                      {.queue = &queues[queue % queues.size()]}));
  }
  Bodies fill(std::size_t count) {
    Bodies sent;
    for (std::size_t i = 0; i < count; ++i) {
      send(*sent.insert(std::to_string(i)), i);
    }
    return sent;
  }
  bool all_settled() {
    return eventually([this] {
      const auto progress = admin.progress(group);
      return progress && !progress->empty() &&
             std::ranges::all_of(*progress, [](const auto& queue) {
               return queue.consumer_offset == queue.broker_offset;
             });
    });
  }

  std::string topic;
  std::string group;
  sdk::Client client;
  sdk::Admin admin;
  sdk::Producer producer;
  std::vector<sdk::Queue> queues{};
};

Deliveries take(sdk::PopConsumer& consumer, std::size_t count, std::size_t max = 32) {
  Deliveries all;
  while (all.size() < count) {
    auto more = consumer.receive({.max = max, .wait = 60s});
    REQUIRE_OK(more);
    if (more->empty()) {
      throw std::runtime_error(std::to_string(all.size()) + " of " + std::to_string(count));
    }
    CHECK_THAT(more->size() <= max);
    all.insert(all.end(), more->begin(), more->end());
  }
  return all;
}

Bodies bodies_of(const Deliveries& deliveries) {
  Bodies bodies;
  for (const sdk::Delivery& delivery : deliveries) {
    bodies.emplace(delivery.message.body());
  }
  return bodies;
}

bool stays_empty(sdk::PopConsumer& consumer) {
  return consumer.receive({.wait = 300ms}).value().empty();
}

void acknowledges(const Setup& s) {
  Scene scene(s, "PopAck");
  const Bodies sent = scene.fill(100);
  auto consumer = scene.open();
  Deliveries got = take(consumer, sent.size(), 7);
  CHECK_THAT(bodies_of(got) == sent);
  CHECK_THAT(got[0].message.topic() == scene.topic && stays_empty(consumer));
  CHECK_THAT(eventually([&] {
    const auto info = scene.admin.group(scene.group);
    return info && info->kind == "CONSUME_POP" && info->members.size() == 1;
  }));
  CHECK_OK(consumer.ack(got[0]));
  CHECK_OK(consumer.ack(got[0]));
  CHECK_OK(consumer.set_invisible(got[1], 2h));
  CHECK_OK(consumer.ack(std::span(got).subspan(1, 97)));

  CHECK_OK(consumer.set_invisible(got[98], 0s));
  const Deliveries again = take(consumer, 1);
  CHECK_THAT(again.size() == 1 && again[0].message.id() == got[98].message.id());
  CHECK_THAT(again[0].message.reconsume_times() == 1 && again[0].message.topic() == scene.topic);
  CHECK_OK(consumer.close());

  auto other_client = s.client();
  auto other = sdk::PopConsumer::open(other_client, {.group = scene.group}).value();
  CHECK_OK(other.ack(std::array{sdk::Delivery{.handle = got[99].handle}, again[0]}));
  CHECK_THAT(scene.all_settled());
}

void redelivers(const Setup& s) {
  Scene scene(s, "PopAgain");
  scene.fill(1);
  auto consumer = scene.open();
  const auto begin = std::chrono::steady_clock::now();
  const Deliveries first = consumer.receive({.wait = 60s, .invisible = 1500ms}).value();
  const Deliveries second = take(consumer, 1);
  CHECK_THAT(std::chrono::steady_clock::now() - begin >= 1s);
  CHECK_THAT(first.size() == 1 && bodies_of(first) == bodies_of(second));
  CHECK_OK(consumer.ack(second));
}

void tells_stale_handles(const Setup& s) {
  Scene scene(s, "PopStale");
  scene.fill(2);
  auto consumer = scene.open();
  Deliveries got = take(consumer, 2);
  sdk::Delivery changed = got[0];
  CHECK_OK(consumer.set_invisible(changed, 2h));
  for (const auto& refused : {consumer.ack(got[0]), consumer.ack(got)}) {
    CHECK_THAT(!refused && refused.error().response == 208);
  }
  CHECK_OK(consumer.ack(changed));
  CHECK_THAT(scene.all_settled());
}

/// One call waits at every broker; what arrives after it has returned is left to the others.
void waits(const Setup& s) {
  Scene scene(s, "PopWait");
  auto idle_client = s.client();
  auto idle = sdk::PopConsumer::open(idle_client, scene.options()).value();
  auto consumer = scene.open();
  for (std::size_t queue = 0; queue < scene.queues.size(); ++queue) {
    CHECK_THAT(idle.receive({.wait = 50ms}).value().empty());
    auto waiting = std::async(std::launch::async, [&] { return take(consumer, 1); });
    std::this_thread::sleep_for(100ms);
    scene.send("0", queue);
    const Deliveries got = waiting.get();
    CHECK_THAT(got[0].message.queue() == scene.queues[queue]);
    CHECK_THAT(got[0].message.reconsume_times() == 0);
  }
  scene.send("1", 0);
  CHECK_THAT(eventually([&] { return !consumer.receive({.wait = 0s}).value().empty(); }));

  std::stop_source stop;
  auto stopped = std::async(std::launch::async, [&] {
    return consumer.receive({.wait = std::chrono::milliseconds::max(), .stop = stop.get_token()});
  });
  auto closed = std::async(std::launch::async, [&] { return consumer.receive({.wait = 1h}); });
  std::this_thread::sleep_for(100ms);
  stop.request_stop();
  CHECK_THAT(stopped.get().value().empty());
  CHECK_OK(consumer.close());
  const auto end = closed.get();
  CHECK_THAT(!end && end.error().is(sdk::Errc::kCancelled));
}

void keeps_order(const Setup& s) {
  Scene scene(s, "PopFifo");
  for (int i = 0; i < 4; ++i) {
    scene.send(std::to_string(i), 0);
  }
  auto options = scene.options();
  options.fifo = true;
  auto consumer = sdk::PopConsumer::open(scene.client, options).value();
  for (int i = 0; i < 4; ++i) {
    Deliveries got = take(consumer, 1, 1);
    if (i == 1) {
      CHECK_THAT(stays_empty(consumer));
      CHECK_OK(consumer.set_invisible(got[0], 100ms));
      got = take(consumer, 1, 1);
    }
    CHECK_THAT(got[0].message.body() == std::to_string(i));
    CHECK_OK(consumer.ack(got));
  }
  CHECK_THAT(scene.all_settled());
}

void filters(const Setup& s) {
  Scene scene(s, "PopFilter");
  const std::array tags{"Aa", "BB", "other"};  // the first two have one hash
  for (std::size_t i = 0; i < 9; ++i) {
    scene.send(std::to_string(i), i, tags[i % 3]);
  }
  const auto expect = [&](const char* name, const sdk::Subscription& wanted, const Bodies& bodies) {
    auto consumer = sdk::PopConsumer::open(scene.client,
                                           {.group = scene.group + name, .start = sdk::FromFirst{}})
                        .value();
    CHECK_OK(consumer.subscribe(scene.topic, wanted));
    const Deliveries got = take(consumer, bodies.size());
    CHECK_THAT(bodies_of(got) == bodies);
    CHECK_OK(consumer.ack(got));
    CHECK_THAT(stays_empty(consumer));
    CHECK_OK(consumer.unsubscribe(scene.topic));
    CHECK_THAT(!consumer.unsubscribe(scene.topic));
  };
  expect("Tag", {"Aa"}, {"0", "3", "6"});
  expect("Sql", {"number > 6", sdk::FilterKind::kSql92}, {"7", "8"});
  auto wrong =
      sdk::PopConsumer::open(scene.client, scene.options({"number >", sdk::FilterKind::kSql92}));
  const auto refused = wrong.value().receive({.wait = 60s});
  CHECK_THAT(!refused && refused.error().response == 23);
}

void shares_between_threads(const Setup& s) {
  Scene scene(s, "PopThreads");
  auto consumer = scene.open();
  Inbox inbox;
  std::vector<std::jthread> threads;
  for (int i = 0; i < 6; ++i) {
    threads.emplace_back([&](const std::stop_token& stop) {
      while (!stop.stop_requested()) {
        const auto got = consumer.receive({.max = 3, .stop = stop});
        CHECK_OK(got);
        for (const sdk::Delivery& delivery : got ? *got : Deliveries()) {
          CHECK_OK(consumer.ack(delivery));
          inbox.add(delivery.message);
        }
      }
    });
  }
  scene.fill(200);
  CHECK_THAT(eventually([&] { return inbox.size() == 200; }));
  threads.clear();
  CHECK_THAT(inbox.deliveries() == 200);
}

void rejects_mistakes(const Setup& s) {
  Scene scene(s, "PopWrong");
  const auto invalid = [](const auto& r) {
    return !r && r.error().is(sdk::Errc::kInvalidArgument);
  };
  using Consumer = sdk::PopConsumer;
  CHECK_THAT(invalid(Consumer::open(scene.client, {})));
  CHECK_THAT(invalid(Consumer::open(scene.client, {.group = "g", .invisible = 13h})));
  CHECK_THAT(invalid(Consumer::open(scene.client, {.group = "g", .start = sdk::FromTime{}})));
  CHECK_THAT(invalid(Consumer::open(scene.client, {.group = "g", .start = sdk::FromEnd{}})));
  CHECK_THAT(invalid(Consumer::open(scene.client, {.group = "g", .subscriptions = {{"a b", {}}}})));
  auto consumer = scene.open();
  const auto twice = Consumer::open(scene.client, scene.options());
  CHECK_THAT(!twice && twice.error().is(sdk::Errc::kConflict));
  CHECK_THAT(invalid(consumer.receive({.max = 33})) && invalid(consumer.receive({.max = 0})));
  CHECK_THAT(invalid(consumer.ack(sdk::Delivery{.handle = "T 1 2"})));
}

void from_c(const Setup& s) {
  Scene scene(s, "PopC");
  const Bodies sent = scene.fill(6);
  tenon_client_options client_options{};
  client_options.size = sizeof client_options;
  client_options.name_servers = s.namesrv.c_str();
  client_options.config_file = s.config.empty() ? nullptr : s.config.c_str();
  const tenon_subscription wanted{scene.topic.c_str(), nullptr, 0, 0};
  const tenon_pop_options options{
      sizeof options, scene.group.c_str(), &wanted, 1, 3'600'000, TENON_START_FIRST, 0, nullptr};
  tenon_client* client = nullptr;
  tenon_pop* pop = nullptr;
  if (tenon_client_connect(&client_options, &client) != 0 ||
      tenon_pop_open(client, &options, &pop) != 0) {
    throw std::runtime_error(tenon_client_error_text());
  }
  tenon_client_destroy(client);
  std::array<tenon_popped*, 40> got{};
  std::size_t have = 0;
  const auto receive = [&](std::size_t wanted_count) {
    for (std::size_t count = 1; have < wanted_count && count > 0; have += count) {
      CHECK_THAT(tenon_pop_receive(pop, 60'000, &got[have], got.size() - have, &count) == 0);
    }
  };
  receive(6);
  Bodies bodies;
  for (const tenon_popped* message : std::span(got).first(have)) {
    std::size_t length = 0;
    const void* body = tenon_delivery_body(tenon_popped_delivery(message), &length);
    bodies.emplace(static_cast<const char*>(body), length);
  }
  CHECK_THAT(bodies == sent && tenon_pop_set_invisible(pop, got[0], 0) == 0);
  receive(7);
  CHECK_THAT(have == 7 && tenon_delivery_reconsume_times(tenon_popped_delivery(got[6])) == 1);
  CHECK_THAT(tenon_pop_ack(pop, &got[1], 6) == 0 && scene.all_settled());
  std::size_t count = 0;
  CHECK_THAT(tenon_pop_close(pop) == 0);
  CHECK_THAT(tenon_pop_receive(pop, 0, &got[7], 1, &count) == TENON_CLIENT_CANCELLED);
  std::ranges::for_each(got, tenon_popped_free);
  tenon_pop_destroy(pop);
}

}  // namespace

int main(int argc, char** argv) {
  const Part parts[] = {{"acknowledges", acknowledges},
                        {"redelivers", redelivers},
                        {"stale-handles", tells_stale_handles},
                        {"waits", waits},
                        {"order", keeps_order},
                        {"filters", filters},
                        {"threads", shares_between_threads},
                        {"mistakes", rejects_mistakes},
                        {"c", from_c}};
  return run_parts(parts, argc, argv);
}

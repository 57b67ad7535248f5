#include "sdk_consuming.h"

#include <algorithm>

namespace check {
namespace {

/// Messages "from" to "to", all in one queue.
void send_numbers(sdk::Producer& producer, const sdk::Queue& queue, int from, int to) {
  sdk::SendOptions there;
  there.queue = &queue;
  for (int i = from; i < to; ++i) {
    sdk::Message m = text_message(queue.topic, std::to_string(i));
    m.properties["number"] = std::to_string(i);
    REQUIRE_OK(producer.send(std::move(m), there));
  }
}

/// A client with a topic of one queue.
struct Bench {
  Bench(const Setup& s, const std::string& what)
      : client(s.client(what)),
        admin(sdk::Admin::open(client).value()),
        topic(s.name(what)),
        group(s.name("cg_" + what)) {
    REQUIRE_OK(admin.create_topic(s.cluster, topic, 1));
    producer.emplace(sdk::Producer::open(client, {.group = s.name("pg_" + what)}).value());
    const auto queues = producer->queues(topic);
    REQUIRE_OK(queues);
    queue = queues->front();
  }

  sdk::Client client;
  sdk::Admin admin;
  std::string topic;
  std::string group;
  std::optional<sdk::Producer> producer{};
  sdk::Queue queue{};
};

std::vector<std::string> bodies(Inbox& inbox) {
  const std::scoped_lock lock(inbox.mutex);
  std::vector<std::string> out;
  for (const auto& m : inbox.messages) {
    out.emplace_back(m.body());
  }
  std::sort(out.begin(), out.end());
  return out;
}

}  // namespace

void broadcast(const Setup& s) {
  Bench b(s, "broadcast");
  auto other_client = s.client("broadcast_too");
  auto options = consumer_options(b.group, b.topic);
  options.mode = sdk::GroupMode::kBroadcasting;
  Inbox mine;
  Inbox others;
  send_numbers(*b.producer, b.queue, 0, 10);
  {
    auto a = sdk::PushConsumer::concurrent(b.client, options, into(mine)).value();
    auto c = sdk::PushConsumer::concurrent(other_client, options, into(others)).value();
    CHECK_THAT(eventually([&] { return mine.size() == 10 && others.size() == 10; }));
    CHECK_OK(a.close());
    CHECK_OK(c.close());
  }
  send_numbers(*b.producer, b.queue, 10, 13);
  auto again = sdk::PushConsumer::concurrent(b.client, options, into(mine)).value();
  CHECK_THAT(eventually([&] { return mine.size() == 13; }));
  CHECK_OK(again.close());
  CHECK_THAT(mine.deliveries() == 13);  // what its file says is done does not come again
  CHECK_THAT(others.deliveries() == 10);
}

void from_time(const Setup& s) {
  Bench b(s, "from_time");
  send_numbers(*b.producer, b.queue, 0, 5);
  // Brokers up to 4.9 name the message whose time is the nearest, not the first at or after it.
  std::this_thread::sleep_for(1s);
  auto options = consumer_options(b.group, b.topic);
  // Members that keep their offsets themselves: of a topic that is all in memory a broker tells a
  // new group to begin at 0, wherever it wants to (spec: broker §11).
  options.mode = sdk::GroupMode::kBroadcasting;
  options.start = sdk::FromTime{std::chrono::system_clock::now()};
  std::this_thread::sleep_for(5ms);
  send_numbers(*b.producer, b.queue, 5, 8);
  // A Java broker searches the consume queue, which it writes after it has acknowledged.
  CHECK_THAT(eventually([&] { return b.admin.max_offset(b.queue).value() == 8; }));
  Inbox inbox;
  auto consumer = sdk::PushConsumer::concurrent(b.client, options, into(inbox)).value();
  CHECK_THAT(eventually([&] { return inbox.size() == 3; }));
  CHECK_OK(consumer.close());
  CHECK_THAT((bodies(inbox) == std::vector<std::string>{"5", "6", "7"}));
}

void select_sql(const Setup& s) {
  Bench b(s, "sql");
  auto options = consumer_options(b.group, b.topic);
  options.subscriptions[b.topic] = {"number BETWEEN 3 AND 5 OR number = 9",
                                    sdk::FilterKind::kSql92};
  Inbox inbox;
  auto consumer = sdk::PushConsumer::concurrent(b.client, options, into(inbox)).value();
  send_numbers(*b.producer, b.queue, 0, 10);
  CHECK_THAT(eventually([&] { return inbox.size() == 4; }));
  CHECK_OK(consumer.close());
  CHECK_THAT((bodies(inbox) == std::vector<std::string>{"3", "4", "5", "9"}));
}

void held(const Setup& s) {
  Bench b(s, "held");
  send_numbers(*b.producer, b.queue, 0, 5);
  std::mutex mutex;
  std::string seen;
  const auto listener = [&](std::span<const sdk::MessageView> batch) {
    const std::scoped_lock lock(mutex);
    const char n = batch.front().body().front();
    const bool first = seen.find(n) == std::string::npos;
    seen += n;
    return n != '2' ? sdk::OrderAck::hold()
           : first  ? sdk::OrderAck::rollback(10ms)
                    : sdk::OrderAck::commit();
  };
  const auto seen_so_far = [&] {
    const std::scoped_lock lock(mutex);
    return seen;
  };
  const auto options = consumer_options(b.group, b.topic);
  {
    auto consumer = sdk::PushConsumer::orderly(b.client, options, listener).value();
    CHECK_THAT(eventually([&] { return seen_so_far() == "01201234"; }));
    CHECK_OK(consumer.close());
  }
  const auto committed = b.admin.committed_offset(b.group, b.queue);
  CHECK_OK(committed);
  CHECK_THAT(committed && *committed == 3);
  auto consumer = sdk::PushConsumer::orderly(b.client, options, listener).value();
  CHECK_THAT(eventually([&] { return seen_so_far() == "0120123434"; }));
  CHECK_OK(consumer.close());
}

void groups(const Setup& s) {
  Bench b(s, "groups");
  REQUIRE_OK(b.admin.set_group(s.cluster, {.name = b.group, .retry_max = 3}));
  const auto listed = [&] {
    const auto all = b.admin.groups(s.cluster);
    REQUIRE_OK(all);
    return std::any_of(all->begin(), all->end(), [&](const sdk::GroupSettings& g) {
      return g.name == b.group && g.retry_max == 3;
    });
  };
  CHECK_THAT(listed());
  send_numbers(*b.producer, b.queue, 0, 4);
  Inbox inbox;
  auto consumer =
      sdk::PushConsumer::concurrent(b.client, consumer_options(b.group, b.topic), into(inbox))
          .value();
  CHECK_THAT(eventually([&] { return inbox.size() == 4; }));
  const auto group = b.admin.group(b.group);
  REQUIRE_OK(group);
  CHECK_THAT(group->online && group->mode == "CLUSTERING" && group->members.size() == 1);
  CHECK_THAT(std::any_of(group->subscriptions.begin(),
                         group->subscriptions.end(),
                         [&](const sdk::SubscriptionInfo& i) { return i.topic == b.topic; }));
  const auto producers = b.admin.producers(s.name("pg_groups"));
  CHECK_OK(producers);
  CHECK_THAT(producers && producers->size() == 1);
  // Brokers reset only what is committed.
  CHECK_THAT(eventually([&] {
    const auto committed = b.admin.committed_offset(b.group, b.queue);
    return committed && *committed == 4;
  }));
  const auto reset = b.admin.reset_offset(b.group, b.topic, {});
  CHECK_OK(reset);
  CHECK_THAT(reset && reset->size() == 1 && reset->begin()->second == 0);
  CHECK_THAT(eventually([&] { return inbox.deliveries() == 8; }));
  CHECK_OK(consumer.close());
  CHECK_OK(b.admin.delete_group(s.cluster, b.group, true));
  CHECK_THAT(!listed());
}

}  // namespace check

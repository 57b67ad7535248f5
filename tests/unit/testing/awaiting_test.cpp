// Receiving, settling and closing in coroutines.
#include "recorder.h"

#include <deque>
#include <functional>
#include <optional>

using namespace tenon::sdk;
using namespace std::chrono_literals;
using namespace fixture;

namespace {

/// Without an executor, it goes on from an I/O thread after the send.
Task<std::string> send_then_settle(Producer& producer, PopConsumer& consumer) {
  auto first = (co_await consumer.async_receive()).value();
  (co_await consumer.async_set_invisible(first.at(0), 0ms)).value();
  auto again = (co_await consumer.async_receive()).value();
  Message answer = message("Answers");
  (co_await producer.async_send(std::move(answer))).value();
  (co_await consumer.async_ack(again)).value();
  (co_await consumer.async_close()).value();
  (co_await producer.async_close(30s)).value();
  co_return std::string(again.at(0).message.body());
}

Task<void> poll_and_commit(PullConsumer& consumer, std::vector<std::thread::id>& threads) {
  const auto messages = co_await consumer.async_poll(30s);
  threads.push_back(std::this_thread::get_id());
  CHECK(messages.size() == 1);
  (co_await consumer.async_commit()).value();
  threads.push_back(std::this_thread::get_id());
  (co_await consumer.async_close()).value();
  threads.push_back(std::this_thread::get_id());
}

}  // namespace

TEST_SUITE("sdk/awaiting") {
  TEST_CASE("a message is acknowledged after an awaited send") {
    Rig rig({.topics = {{"Answers", 1}}});
    rig.producer.send(message("T", "order")).value();
    auto consumer = PopConsumer::open(rig.client, member<PopConsumerOptions>()).value();
    CHECK(send_then_settle(rig.producer, consumer).get() == "order");
    CHECK(consumer.receive().error().is(Errc::kCancelled));
    CHECK(rig.producer.send(message("T")).error().is(Errc::kCancelled));
  }

  TEST_CASE("poll, commit and close resume on the executor") {
    Rig rig;
    const auto posted = std::make_shared<Recorder<std::function<void()>>>();
    ClientOptions options{.name_servers = rig.broker.name_servers()};
    options.executor = [posted](std::function<void()> work) { posted->add(std::move(work)); };
    auto client = Client::connect(options).value();
    auto consumer = PullConsumer::open(client, member<PullConsumerOptions>()).value();
    std::vector<std::thread::id> threads;
    auto task = poll_and_commit(consumer, threads);
    rig.producer.send(message("T")).value();
    std::size_t next = 0;
    REQUIRE(eventually([&] {
      for (const auto all = posted->all(); next < all.size(); ++next) {
        all[next]();
      }
      return task.ready();
    }));
    task.get();
    CHECK(threads == std::vector(3, std::this_thread::get_id()));
    CHECK(Admin::open(client)->committed_offset("c", {"T", "broker-a", 0}).value() == 1);
  }

  TEST_CASE("waiting receives do not hold up a close, and end with their consumer and client") {
    Rig rig;
    std::optional client(Client::connect({.name_servers = rig.broker.name_servers()}).value());
    std::optional consumer(PopConsumer::open(*client, member<PopConsumerOptions>()).value());
    std::deque<Task<Result<std::vector<Delivery>>>> waiting;
    for (int i = 0; i < 8; ++i) {
      waiting.push_back(consumer->async_receive(1, 1h));
    }
    auto options = member<PushConsumerOptions>();
    options.group = "push";
    CHECK(PushConsumer::concurrent(*client, options, [](auto) { return Ack::success(); })
              ->async_close()
              .get()
              .has_value());
    client.reset();
    consumer.reset();
    for (auto& task : waiting) {
      CHECK(task.get().error().is(Errc::kCancelled));
    }
  }
}

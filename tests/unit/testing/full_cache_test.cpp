// A consumer whose cache is full pulls again as soon as there is room.
#include "fixture.h"

#include <atomic>
#include <chrono>
#include <deque>
#include <optional>
#include <span>
#include <thread>
#include <vector>

using namespace tenon::sdk;
using namespace std::chrono_literals;

namespace {

constexpr std::size_t kPerPull = 4;

/// Looks for ten pulls in a row that have taken much less than a pause of 50 ms each. A loaded machine
/// has many tries. Thread: one at a time.
class Pace {
 public:
  void consume() {
    std::this_thread::sleep_for(1ms);  // so that each pull finds the cache full
    times_.push_back(std::chrono::steady_clock::now());
    if (times_.size() > 10 * kPerPull) {
      seen_ = seen_ || times_.back() - times_.front() < 300ms;
      times_.pop_front();
    }
  }
  bool seen() const { return seen_; }

 private:
  std::deque<std::chrono::steady_clock::time_point> times_{};
  std::atomic<bool> seen_{false};
};

}  // namespace

TEST_CASE("a full cache holds a queue's pulls up only until there is room") {
  fixture::Rig rig;
  REQUIRE(rig.producer.send_batch(std::vector(4'000, fixture::message("T"))));
  Pace pace;
  PushConsumerOptions push{.group = "c",
                           .subscriptions = {{"T", Subscription()}},
                           .start = FromFirst{},
                           .threads = 1,
                           .pull_batch = kPerPull,
                           .cached_max_messages = 1};
  const auto concurrently = [&](std::span<const MessageView>) {
    pace.consume();
    return Ack::success();
  };
  const auto in_order = [&](std::span<const MessageView>) {
    pace.consume();
    return OrderAck::success();
  };
  std::optional<PushConsumer> listener;
  std::optional<PullConsumer> poller;
  SUBCASE("concurrent") {
    listener = PushConsumer::concurrent(rig.client, push, concurrently).value();
  }
  SUBCASE("by the span of its offsets") {
    push.cached_max_messages = 1'000;
    push.cached_max_span = 1;
    listener = PushConsumer::concurrent(rig.client, push, concurrently).value();
  }
  SUBCASE("orderly") {
    listener = PushConsumer::orderly(rig.client, push, in_order).value();
  }
  SUBCASE("polled") {
    poller = PullConsumer::open(rig.client,
                                {.group = "c",
                                 .subscriptions = push.subscriptions,
                                 .start = FromFirst{},
                                 .poll_max = 1,
                                 .pull_batch = kPerPull,
                                 .cached_max_messages = 1})
                 .value();
  }
  CHECK(fixture::eventually([&] {
    for (std::size_t i = 0; poller && i < 100 && !poller->poll(1s).empty(); ++i) {
      pace.consume();
    }
    return pace.seen();
  }));
}

#include "commands/bench_listener.h"

#include "tenon/ops/changes.h"

#include <fmt/format.h>

#include <cstring>
#include <random>
#include <string_view>
#include <utility>

namespace tenon::app {
namespace {

constexpr std::chrono::seconds kListenerPatience{60};
constexpr std::string_view kMarkerTag = "marker";

struct Stamp {
  std::uint64_t token = 0;
  std::int64_t start_ns = 0;  ///< of the steady clock
};
static_assert(sizeof(Stamp) == BenchListener::kStampBytes);

std::uint64_t random_token() {
  std::random_device device;
  return std::uniform_int_distribution<std::uint64_t>()(device);
}

}  // namespace

BenchListener::BenchListener(std::string topic)
    : topic_(std::move(topic)),
      token_(random_token()) {}

sdk::Result<void> BenchListener::open(const Context& context,
                                      const sdk::ClientOptions& client_options) {
  auto client = connect(context, client_options);
  if (!client) {
    return std::move(client).error();
  }
  client_.emplace(*std::move(client));
  sdk::PushConsumerOptions options;
  options.group = fmt::format("tenon_bench_{:x}", token_);
  options.subscriptions[topic_] = {};
  options.threads = 1;
  options.batch_max = 1024;
  options.pull_batch = 1024;
  options.cached_max_messages = 20'000;
  options.cached_max_span = 65'535;
  options.drain_on_close = std::chrono::milliseconds(0);
  auto consumer = sdk::PushConsumer::concurrent(
      *client_, options, [this](std::span<const sdk::MessageView> batch) {
        receive(batch);
        return sdk::Ack::success();
      });
  if (!consumer) {
    return std::move(consumer).error();
  }
  consumer_.emplace(*std::move(consumer));
  return {};
}

void BenchListener::stamp(std::string& body,
                          std::chrono::steady_clock::time_point start) const noexcept {
  const Stamp value{token_, start.time_since_epoch().count()};
  std::memcpy(body.data(), &value, sizeof value);
}

void BenchListener::receive(std::span<const sdk::MessageView> batch) {
  const std::int64_t now_ns = std::chrono::steady_clock::now().time_since_epoch().count();
  std::uint64_t stamped = 0;
  for (const sdk::MessageView& message : batch) {
    const std::string_view body = message.raw_body();
    Stamp value;
    if (body.size() >= sizeof value) {
      std::memcpy(static_cast<void*>(&value), body.data(), sizeof value);
    }
    if (value.token == token_) {
      latency_ns_.record(static_cast<std::uint64_t>(now_ns - value.start_ns));
      ++stamped;
    } else if (message.tag() == kMarkerTag) {
      const std::scoped_lock lock(mutex_);
      if (body == marker_) {
        behind_.erase(message.queue());
      }
    }
  }
  received_.fetch_add(stamped, std::memory_order_release);
}

std::string BenchListener::catch_up(Context& context, sdk::Producer& producer) {
  const auto queues = producer.queues(topic_);
  if (!queues) {
    return queues.error().text();
  }
  const sdk::Message marker{.topic = topic_,
                            .body = fmt::format("{:x} {}", token_, ++rounds_),
                            .tag = std::string(kMarkerTag)};
  std::set<sdk::Queue> behind(queues->begin(), queues->end());
  {
    const std::scoped_lock lock(mutex_);
    marker_ = marker.body;
    behind_ = behind;
  }
  const auto end = std::chrono::steady_clock::now() + kListenerPatience;
  while (!behind.empty()) {
    if (std::chrono::steady_clock::now() > end) {
      return fmt::format("the listener gets nothing new from {} of the queues", behind.size());
    }
    for (const sdk::Queue& queue : behind) {  // again: the group may have begun after the last one
      if (const auto sent = producer.send(marker, {.queue = &queue}); !sent) {
        return sent.error().text();
      }
    }
    if (context.stop.wait(std::chrono::milliseconds(100))) {
      return "interrupted";
    }
    const std::scoped_lock lock(mutex_);
    behind = behind_;
  }
  return {};
}

std::string BenchListener::wait_for(Context& context, std::uint64_t count) {
  std::uint64_t seen = 0;
  auto moved = std::chrono::steady_clock::now();
  for (;;) {
    const std::uint64_t received = received_.load(std::memory_order_acquire);
    if (received >= count) {
      return {};
    }
    if (std::exchange(seen, received) != received) {
      moved = std::chrono::steady_clock::now();
    } else if (std::chrono::steady_clock::now() - moved > kListenerPatience) {
      return fmt::format(
          "only {} of {} reached the listener", received, ops::counted(count, "message"));
    }
    if (context.stop.wait(std::chrono::milliseconds(5))) {
      return "interrupted";
    }
  }
}

}  // namespace tenon::app

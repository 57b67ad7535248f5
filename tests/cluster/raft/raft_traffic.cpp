// Our SDK under the Raft tests; interop/clients/java/Traffic.java is its counterpart. Sends until the
// file STOP exists, consumes until it is killed, and prints a JSON line for everything that happens.
//
//   raft_traffic plain NAMESRV TOPIC STOP   one plain message after another, with default options
//   raft_traffic mixed NAMESRV TOPIC STOP   all kinds of messages, also to TOPIC + "Ordered"
#include "tenon/sdk.h"

#include <chrono>
#include <cstdio>
#include <filesystem>
#include <span>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

namespace {

using namespace std::chrono_literals;

long long now_us() {
  return std::chrono::duration_cast<std::chrono::microseconds>(
             std::chrono::steady_clock::now().time_since_epoch())
      .count();
}

template <class Send>
void report(const std::string& body, Send send) {
  const long long began = now_us();
  const auto result = send();
  std::printf("{\"sent\":\"%s\",\"ok\":%s,\"began_us\":%lld,\"ended_us\":%lld}\n",
              body.c_str(),
              result ? "true" : "false",
              began,
              now_us());
  if (!result) {
    std::fprintf(stderr, "%s: %s\n", body.c_str(), result.error().text().c_str());
  }
}

void report_received(const tenon::MessageView& m) {
  std::printf("{\"got\":\"%s\",\"queue\":%d,\"offset\":%lld}\n",
              std::string(m.body()).c_str(),
              m.queue_id(),
              static_cast<long long>(m.queue_offset()));
}

/// Leaves the first delivery of a retried message unacknowledged.
[[noreturn]] void pop_for_ever(tenon::PopConsumer consumer) {
  for (;;) {
    const auto received = consumer.receive();
    for (const tenon::Delivery& delivery : received ? *received : std::vector<tenon::Delivery>()) {
      const std::string body(delivery.message.body());
      if (!body.starts_with("retried") || delivery.message.reconsume_times() > 0) {
        const bool done = consumer.ack(delivery).has_value();
        std::printf("{\"popped\":\"%s\",\"ok\":%s}\n", body.c_str(), done ? "true" : "false");
      }
    }
  }
}

/// The outcome of a transaction follows from its name.
struct Outcomes {
  static tenon::TxState execute(const tenon::Message& message, const tenon::Receipt&) {
    return message.body.starts_with("checked") ? tenon::TxState::kUnknown : of(message.body);
  }
  static tenon::TxState check(const tenon::MessageView& message) { return of(message.body()); }
  static tenon::TxState of(std::string_view body) {
    return body.starts_with("rollback") ? tenon::TxState::kRollback : tenon::TxState::kCommit;
  }
};

void send_plain(tenon::Client& client,
                const std::string& topic,
                const std::filesystem::path& stop) {
  auto producer = tenon::Producer::open(client, {.group = topic}).value();
  for (int n = 0; !std::filesystem::exists(stop); ++n) {
    const std::string body = "plain-" + std::to_string(n);
    report(body, [&] { return producer.send({.topic = topic, .body = body}); });
    std::this_thread::sleep_for(5ms);
  }
}

[[noreturn]] void send_mixed(tenon::Client& client,
                             const std::string& topic,
                             const std::filesystem::path& stop) {
  const std::string ordered = topic + "Ordered";
  const auto concurrent =
      tenon::PushConsumer::concurrent(
          client,
          {.group = topic,
           .subscriptions = {{topic, {}}},
           .start = tenon::FromFirst{},
           .threads = 2,
           .rebalance_interval = 2s},
          [](std::span<const tenon::MessageView> batch) {
            if (batch[0].body().starts_with("retried") && batch[0].reconsume_times() == 0) {
              return tenon::Ack::retry(1);
            }
            report_received(batch[0]);
            return tenon::Ack::success();
          })
          .value();
  const auto orderly = tenon::PushConsumer::orderly(client,
                                                    {.group = ordered,
                                                     .subscriptions = {{ordered, {}}},
                                                     .start = tenon::FromFirst{},
                                                     .threads = 2,
                                                     .rebalance_interval = 2s},
                                                    [](std::span<const tenon::MessageView> batch) {
                                                      report_received(batch[0]);
                                                      return tenon::OrderAck::success();
                                                    })
                           .value();
  std::thread(pop_for_ever,
              tenon::PopConsumer::open(client,
                                       {.group = topic + "Pop",
                                        .subscriptions = {{topic, {}}},
                                        .start = tenon::FromFirst{},
                                        .invisible = 4s})
                  .value())
      .detach();
  // Without retries, so that a message that is stored twice is the broker's fault.
  auto producer = tenon::Producer::open(client, {.group = topic + "Senders", .retries = 0}).value();
  auto transactions =
      tenon::TransactionProducer::open(
          client, {.producer = {.group = topic + "Transactions", .retries = 0}}, Outcomes{})
          .value();
  for (int n = 0; !std::filesystem::exists(stop); ++n) {
    const auto name = [n](const char* kind) { return kind + ("-" + std::to_string(n)); };
    const std::vector<tenon::Message> singles{
        {.topic = topic, .body = name("plain")},
        {.topic = topic, .body = name("retried")},
        {.topic = topic, .body = name("delayed"), .delay_level = 1 + n % 2},
        {.topic = topic, .body = name("scheduled"), .delay = 1500ms}};
    for (const tenon::Message& message : singles) {
      report(message.body, [&] { return producer.send(message); });
    }
    const std::vector<tenon::Message> batch{{.topic = topic, .body = name("batch")},
                                            {.topic = topic, .body = name("batchmate")}};
    report(batch[0].body, [&] { return producer.send_batch(batch); });
    const std::string key = std::to_string(n % 4);
    report(name("ordered"), [&] {
      return producer.send({.topic = ordered, .body = name("ordered")}, {.sharding_key = key});
    });
    for (const char* kind : {"commit", "rollback", "checked"}) {
      report(name(kind), [&] { return transactions.send({.topic = topic, .body = name(kind)}); });
    }
    std::this_thread::sleep_for(100ms);
  }
  std::puts("{\"event\":\"stopped\"}");
  for (;;) {
    std::this_thread::sleep_for(1h);
  }
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 5) {
    std::fputs("usage: raft_traffic plain|mixed NAMESRV TOPIC STOP\n", stderr);
    return 2;
  }
  std::setvbuf(stdout, nullptr, _IOLBF, 0);
  auto client = tenon::Client::connect({.name_servers = argv[2]}).value();
  if (std::string_view(argv[1]) == "mixed") {
    send_mixed(client, argv[3], argv[4]);
  }
  send_plain(client, argv[3], argv[4]);
  std::puts("{\"event\":\"stopped\"}");
  return 0;
}

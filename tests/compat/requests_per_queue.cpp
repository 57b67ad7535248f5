// Sends batches with several requests under way to one queue, which the SDK can since release 1.2.0.
#include <atomic>
#include <chrono>
#include <cstdlib>

#include <tenon/sdk.h>

int main() {
  constexpr int kMessages = 200;
  auto client = tenon::Client::connect({.name_servers = std::getenv("NAMESRV_ADDR")}).value();
  auto producer =
      tenon::Producer::open(client, {.group = "batches"}, tenon::AutoBatchOptions{}).value();
  if (producer.set_requests_per_queue(0) || !producer.set_requests_per_queue(4)) {
    return 1;
  }
  std::atomic<int> stored{0};
  for (int i = 0; i < kMessages; ++i) {
    producer.async_send({.topic = "Batched", .body = "x"},
                        [&](tenon::Result<tenon::Receipt> sent) { stored += sent ? 1 : 0; },
                        {.timeout = std::chrono::minutes(1)});
  }
  return producer.close(std::chrono::minutes(1)) && stored == kMessages ? 0 : 1;
}

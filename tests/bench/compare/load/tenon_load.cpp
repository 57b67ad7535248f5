// The load of load.h from Tenon's SDK. SERVERS are name servers.
#include "load.h"

#include "tenon/sdk.h"

namespace {

namespace sdk = tenon::sdk;
using namespace std::chrono_literals;

template <class T>
T must(sdk::Result<T> result) {
  if (!result) {
    load::fail(result.error().text());
  }
  return std::move(result).value();
}

sdk::AutoBatchOptions batching_of(const load::Job& job) {
  sdk::AutoBatchOptions batching{.max_bytes = job.batch_bytes,
                                 .linger = std::chrono::milliseconds(job.linger_ms)};
  if (job.codec != "none") {
    batching.codec = job.codec == "lz4" ? sdk::BatchCodec::kLz4 : sdk::BatchCodec::kZstd;
  }
  if (const char* requests = std::getenv("REQUESTS_PER_QUEUE")) {
    batching.requests_per_queue = std::stoul(requests);
  }
  return batching;
}

class Producer {
 public:
  Producer(const load::Job& job, load::Acks& acks)
      : topic_(job.topic),
        acks_(acks),
        client_(must(sdk::Client::connect({.name_servers = job.servers}))),
        producer_(
            must(sdk::Producer::open(client_,
                                     {.send_timeout = load::kTimeout, .in_flight_max = SIZE_MAX},
                                     batching_of(job)))) {}

  void send(std::string_view key, std::string_view body, std::uint64_t number) {
    producer_.async_send_ref({.topic = topic_, .body = body, .keys = key},
                             [this, number](const sdk::Result<sdk::ReceiptRef>& receipt) {
                               if (!receipt) {
                                 load::fail(receipt.error().text());
                               }
                               acks_.add(number);
                             },
                             {.sharding_key = key});
  }

  void flush() { must(producer_.flush(load::kTimeout)); }
  static void wait() { std::this_thread::sleep_for(200us); }

 private:
  std::string topic_;
  load::Acks& acks_;
  sdk::Client client_;
  sdk::Producer producer_;
};

class Consumer {
 public:
  explicit Consumer(const load::Job& job)
      : client_(must(sdk::Client::connect({.name_servers = job.servers}))),
        consumer_(must(sdk::PullConsumer::open(client_,
                                               {.group = "load",
                                                .start = sdk::FromFirst{},
                                                .poll_max = 1024,
                                                .pull_batch = 1024,
                                                .cached_max_messages = 2048}))) {
    const std::vector<sdk::Queue> queues = must(consumer_.queues(job.topic));
    must(consumer_.assign(queues));
    if (job.kind != "consume") {  // FromLast would start a young queue at its beginning
      for (const sdk::Queue& queue : queues) {
        must(consumer_.seek_to_end(queue));
      }
    }
  }

  std::size_t poll() {
    const std::vector<sdk::MessageView> messages = consumer_.poll(1ms);
    for (const sdk::MessageView& message : messages) {
      load::check(message.body());
    }
    return messages.size();
  }

 private:
  sdk::Client client_;
  sdk::PullConsumer consumer_;
};

}  // namespace

int main(int argc, char** argv) {
  return load::run<Producer, Consumer>(argc, argv);
}

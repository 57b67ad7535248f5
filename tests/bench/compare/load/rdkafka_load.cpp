// The load of load.h from librdkafka. kafka.py compiles it, so that no build needs that library.
#if __has_include(<librdkafka/rdkafka.h>)  // the linter reads this file without it

#include "load.h"

#include <map>

#include <librdkafka/rdkafka.h>

namespace {

using Settings = std::map<std::string, std::string>;
constexpr int kTimeoutMs = std::chrono::milliseconds(load::kTimeout).count();

void must(rd_kafka_resp_err_t error) {
  if (error != RD_KAFKA_RESP_ERR_NO_ERROR) {
    load::fail(rd_kafka_err2str(error));
  }
}

/// The handle lasts as long as the process.
rd_kafka_t* open(rd_kafka_type_t type, rd_kafka_conf_t* conf, const Settings& settings) {
  char error[512];
  for (const auto& [name, value] : settings) {
    if (rd_kafka_conf_set(conf, name.c_str(), value.c_str(), error, sizeof error) !=
        RD_KAFKA_CONF_OK) {
      load::fail(error);
    }
  }
  rd_kafka_t* const handle = rd_kafka_new(type, conf, error, sizeof error);
  if (handle == nullptr) {
    load::fail(error);
  }
  return handle;
}

class Producer {
 public:
  Producer(const load::Job& job, load::Acks& acks) {
    rd_kafka_conf_t* const conf = rd_kafka_conf_new();
    rd_kafka_conf_set_opaque(conf, &acks);
    rd_kafka_conf_set_dr_msg_cb(conf, [](rd_kafka_t*, const rd_kafka_message_t* message, void* to) {
      must(message->err);
      static_cast<load::Acks*>(to)->add(reinterpret_cast<std::uintptr_t>(message->_private));
    });
    handle_ =
        open(RD_KAFKA_PRODUCER,
             conf,
             {{"bootstrap.servers", job.servers},
              {"socket.nagle.disable", "true"},
              {"acks", "all"},
              {"compression.type", job.codec},
              {"compression.level", job.codec == "zstd" ? "1" : "-1"},  // as in Tenon's SDK
              // Without lingering or this bound, each message would be a request.
              {"max.in.flight", job.linger_ms == 0 ? "5" : "1000000"},
              {"batch.size", std::to_string(job.batch_bytes)},
              {"linger.ms", std::to_string(job.linger_ms)},
              {"sticky.partitioning.linger.ms", std::to_string(std::max(1, 2 * job.linger_ms))},
              {"queue.buffering.max.messages", "10000000"}});
    topic_ = rd_kafka_topic_new(handle_, job.topic.c_str(), nullptr);
    if (job.rate != 0) {  // acknowledgements must not wait while the sender sleeps
      poller_ = std::jthread([this](const std::stop_token& stop) {
        while (!stop.stop_requested()) {
          rd_kafka_poll(handle_, 100);
        }
      });
    }
  }

  void send(std::string_view key, std::string_view body, std::uint64_t number) {
    if (rd_kafka_produce(topic_,
                         RD_KAFKA_PARTITION_UA,
                         0,  // borrows the body
                         const_cast<char*>(body.data()),
                         body.size(),
                         key.empty() ? nullptr : key.data(),
                         key.size(),
                         reinterpret_cast<void*>(number)) != 0) {
      must(rd_kafka_last_error());
    }
  }

  void flush() { must(rd_kafka_flush(handle_, kTimeoutMs)); }
  void wait() { rd_kafka_poll(handle_, 1); }

 private:
  rd_kafka_t* handle_ = nullptr;
  rd_kafka_topic_t* topic_ = nullptr;
  std::jthread poller_{};
};

class Consumer {
 public:
  explicit Consumer(const load::Job& job) {
    // A full queue would stop the fetching for up to a second.
    rd_kafka_t* const handle = open(RD_KAFKA_CONSUMER,
                                    rd_kafka_conf_new(),
                                    {{"bootstrap.servers", job.servers},
                                     {"socket.nagle.disable", "true"},
                                     {"check.crcs", "false"},
                                     {"fetch.wait.max.ms", "10"},
                                     {"queued.min.messages", "10000000"},
                                     {"queued.max.messages.kbytes", "2097151"}});
    rd_kafka_topic_t* const topic = rd_kafka_topic_new(handle, job.topic.c_str(), nullptr);
    queue_ = rd_kafka_queue_new(handle);
    const rd_kafka_metadata_t* metadata = nullptr;
    must(rd_kafka_metadata(handle, 0, topic, &metadata, kTimeoutMs));
    std::vector<std::int64_t> starts;  // all first, or each query would wait behind a fetch
    for (int i = 0; i < metadata->topics[0].partition_cnt; ++i) {
      std::int64_t first = 0;
      std::int64_t end = 0;
      must(
          rd_kafka_query_watermark_offsets(handle, job.topic.c_str(), i, &first, &end, kTimeoutMs));
      starts.push_back(job.kind == "consume" ? first : end);
    }
    rd_kafka_metadata_destroy(metadata);
    for (int i = 0; const std::int64_t start : starts) {
      if (rd_kafka_consume_start_queue(topic, i++, start, queue_) != 0) {
        must(rd_kafka_last_error());
      }
    }
  }

  std::size_t poll() {
    const auto each = [](rd_kafka_message_t* message, void*) {
      must(message->err);
      load::check({static_cast<const char*>(message->payload), message->len});
    };
    return static_cast<std::size_t>(
        std::max(0, rd_kafka_consume_callback_queue(queue_, 1, each, nullptr)));
  }

 private:
  rd_kafka_queue_t* queue_ = nullptr;
};

}  // namespace

int main(int argc, char** argv) {
  return load::run<Producer, Consumer>(argc, argv);
}

#endif

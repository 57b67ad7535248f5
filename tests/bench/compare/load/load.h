// The load of the comparison, written once so that every client does the same work on a message.
// KafkaLoad.java repeats it for Kafka's Java client.
//
//   PROGRAM SERVERS KIND TOPIC BODIES BYTES CODEC COUNT SECONDS RATE WINDOW BATCH_BYTES LINGER_MS
//
//   send      to any queue, until COUNT or SECONDS; with a RATE above 0, at that rate and timed
//   keyed     the same with a key for each message, which chooses the queue
//   relay     keyed, while a consumer reads along; ends when that has every message
//   consume   COUNT messages from the start of the topic
//
// BODIES is a file of bodies.py, each of BYTES. CODEC is none, lz4 or zstd. At most WINDOW messages
// are unacknowledged. Prints one line of JSON: `count` messages took `seconds`, and `all` includes
// those before the time ran.
#pragma once

#include <algorithm>
#include <atomic>
#include <charconv>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <fstream>
#include <optional>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

namespace load {

using Clock = std::chrono::steady_clock;
constexpr std::chrono::seconds kTimeout{60};
constexpr std::uint64_t kFirstMessages = 64;  ///< bring routes and connections
constexpr double kLeadSeconds = 0.05;         ///< of the load, for buffers and TCP's windows

struct Job {
  std::string servers{};
  std::string kind{};
  std::string topic{};
  std::string bodies{};
  std::size_t bytes = 0;
  std::string codec{};
  std::uint64_t count = 0;
  double seconds = 0;
  std::uint64_t rate = 0;
  std::uint64_t window = 0;
  std::size_t batch_bytes = 0;
  int linger_ms = 0;
};

[[noreturn]] inline void fail(const std::string& what) {
  std::fprintf(stderr, "%s\n", what.c_str());
  std::_Exit(1);
}

inline double seconds_since(Clock::time_point begin) {
  return std::chrono::duration<double>(Clock::now() - begin).count();
}

/// What a consumer does with a message: it reads all of the body. See is_sound() of bodies.py.
inline void check(std::string_view body) {
  std::uint64_t sum = 0;
  for (std::size_t at = 0; at + sizeof sum <= body.size(); at += sizeof sum) {
    std::uint64_t word = 0;
    std::memcpy(&word, body.data() + at, sizeof word);
    sum += word;
  }
  if ((sum >> 1) % 7 != 0 || body.empty()) {
    fail("a body is damaged");
  }
}

class Bodies {
 public:
  explicit Bodies(const Job& job)
      : bytes_(job.bytes) {
    std::ifstream file(job.bodies, std::ios::binary | std::ios::ate);
    all_.resize(file ? static_cast<std::size_t>(file.tellg()) : 0);
    count_ = all_.size() / bytes_;
    if (count_ == 0 || !file.seekg(0).read(all_.data(), std::ssize(all_))) {
      fail("cannot read " + job.bodies);
    }
  }

  std::string_view of(std::uint64_t number) const {
    return {&all_[number % count_ * bytes_], bytes_};
  }

 private:
  std::size_t bytes_;
  std::size_t count_ = 0;
  std::string all_{};
};

/// Counts acknowledgements, and with a rate times each message from when it was due.
struct Acks {
  Clock::time_point begin{};
  std::uint64_t rate = 0;
  std::vector<double> took_us{};  ///< by message; empty without a rate
  alignas(64) std::atomic<std::uint64_t> count{0};

  Clock::time_point due(std::uint64_t number) const {
    return begin + std::chrono::nanoseconds((number + 1) * 1'000'000'000 / rate);
  }

  void add(std::uint64_t number) {
    if (rate != 0) {
      took_us[number] =
          std::chrono::duration<double, std::micro>(Clock::now() - due(number)).count();
    }
    count.fetch_add(1, std::memory_order_release);
  }
};

/// Returns when every message is acknowledged. `Producer` has send(key, body, number), which later
/// calls Acks::add(number); flush(), which ends the lingering; and wait(), which pauses briefly.
template <class Producer>
std::uint64_t produce(Producer& producer, Acks& acks, const Job& job, const Bodies& bodies) {
  const bool keyed = job.kind != "send";
  acks.count = 0;
  acks.rate = job.rate;
  acks.took_us.resize(job.rate != 0 ? job.count : 0);
  acks.begin = Clock::now();
  std::uint64_t sent = 0;
  std::uint64_t allowed = 0;
  for (char key[24] = "k"; sent < job.count; ++sent) {
    if (job.rate != 0) {
      std::this_thread::sleep_until(acks.due(sent));
    } else if (sent % 256 == 0 && seconds_since(acks.begin) > job.seconds) {
      break;
    }
    while (sent == allowed && sent == (allowed = acks.count + job.window)) {
      producer.wait();
    }
    char* const key_end = keyed ? std::to_chars(key + 1, std::end(key), sent).ptr : key;
    producer.send(std::string_view(key, key_end), bodies.of(sent), sent);
  }
  producer.flush();
  while (acks.count < sent) {
    producer.wait();
  }
  return sent;
}

/// Reads until it has `wanted` messages. `Consumer` has poll(), which calls check() for each message
/// and returns their number, or 0 after a millisecond.
template <class Consumer>
std::uint64_t drain(Consumer& consumer, const std::atomic<std::uint64_t>& wanted) {
  std::uint64_t got = 0;
  for (Clock::time_point last = Clock::now(); got < wanted;) {
    if (const std::size_t more = consumer.poll(); more > 0) {
      got += more;
      last = Clock::now();
    } else if (Clock::now() - last > kTimeout) {
      fail("no more messages after " + std::to_string(got));
    }
  }
  return got;
}

inline void print(std::uint64_t all,
                  std::uint64_t count,
                  double seconds,
                  std::vector<double> took_us = {}) {
  std::printf(R"({"all":%s,"count":%s,"seconds":%f)",
              std::to_string(all).c_str(),
              std::to_string(count).c_str(),
              seconds);
  if (!took_us.empty()) {
    std::sort(took_us.begin(), took_us.end());
    std::printf(R"(,"p50_us":%.0f,"p99_us":%.0f)", took_us[count / 2], took_us[count * 99 / 100]);
  }
  std::puts("}");
}

/// The time runs from the first messages, which do not count.
template <class Consumer>
void consume(const Job& job) {
  Consumer consumer(job);
  const std::uint64_t first = drain(consumer, 1);
  const Clock::time_point begin = Clock::now();
  const std::uint64_t rest = drain(consumer, job.count - first);
  print(first + rest, rest, seconds_since(begin));
}

/// Returns when every message is acknowledged, and the consumer, if there is one, has read it.
template <class Producer, class Consumer>
std::uint64_t pass(Producer& producer,
                   std::optional<Consumer>& consumer,
                   Acks& acks,
                   const Job& job,
                   const Bodies& bodies) {
  std::atomic<std::uint64_t> sent{UINT64_MAX};
  std::jthread reader;
  if (consumer) {
    reader = std::jthread([&] {
      if (const std::uint64_t got = drain(*consumer, sent); got > sent + kFirstMessages) {
        fail("the consumer has read messages of an earlier run");
      }
    });
  }
  return sent = produce(producer, acks, job, bodies);
}

template <class Producer, class Consumer>
void send(const Job& job) {
  const Bodies bodies(job);
  Acks acks;
  Producer producer(job, acks);
  const std::uint64_t first =
      produce(producer,
              acks,
              {.kind = "keyed", .count = kFirstMessages, .seconds = 1, .window = kFirstMessages},
              bodies);
  std::optional<Consumer> consumer;
  if (job.kind == "relay") {
    consumer.emplace(job);
  }
  Job lead = job;
  lead.seconds = kLeadSeconds;
  lead.count = job.rate == 0
                   ? job.count
                   : static_cast<std::uint64_t>(kLeadSeconds * static_cast<double>(job.rate));
  const std::uint64_t led = pass(producer, consumer, acks, lead, bodies);
  const std::uint64_t sent = pass(producer, consumer, acks, job, bodies);
  const double seconds = seconds_since(acks.begin);
  print(first + led + sent, sent, seconds, acks.took_us);
}

/// A `Consumer` starts at the beginning of the topic for the kind "consume", otherwise at its end.
template <class Producer, class Consumer>
int run(int argc, char** argv) {
  if (argc != 13) {
    fail("usage: see the top of load.h");
  }
  const Job job{.servers = argv[1],
                .kind = argv[2],
                .topic = argv[3],
                .bodies = argv[4],
                .bytes = std::stoull(argv[5]),
                .codec = argv[6],
                .count = std::stoull(argv[7]),
                .seconds = std::stod(argv[8]),
                .rate = std::stoull(argv[9]),
                .window = std::stoull(argv[10]),
                .batch_bytes = std::stoull(argv[11]),
                .linger_ms = std::stoi(argv[12])};
  if (job.kind == "consume") {
    consume<Consumer>(job);
  } else {
    send<Producer, Consumer>(job);
  }
  return 0;
}

}  // namespace load

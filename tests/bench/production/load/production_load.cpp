// Sends single messages to many queues of a broker on 127.0.0.1, or reads them back and audits them.
//
//   production_load send|read port=PORT [NAME=VALUE...]
//
//   prefix=T first=0 topics=1 queues=8   The topics are T0, T1 and so on, and must exist.
//   window=64 connections=4              So many requests are in flight, on so many connections.
//   kafka=0                              1 selects Kafka's protocol.
//   ledger=FILE                          A send appends what was acknowledged; a read expects it.
//
// These are for a send:
//
//   count=N ms=N size=128                It ends after so many messages or milliseconds.
//   rate=0                               Above 0, latency runs from when a message was due.
//   sweep=0                              1 takes the queues in turn instead of at random.
//   property=NAME value=TEXT every=1     Every so many messages get this property.
//
// A body has its id, its due time and its queue, and then bytes that follow from those. The id is
// also the message's unique key. The program prints one line of JSON.
#include "wire.h"

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cinttypes>
#include <cstring>
#include <fstream>
#include <map>
#include <random>

#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>

namespace production {
namespace {

constexpr Int kMs = 1'000'000;
constexpr Int kSecond = 1000 * kMs;
constexpr Int kTimeout = 120 * kSecond;

template <class Clock = std::chrono::steady_clock>
Int now_ns() {
  return std::chrono::nanoseconds(Clock::now().time_since_epoch()).count();
}

struct Job {
  Int port = 0, first = 0, topics = 1, queues = 8, window = 64, connections = 4, kafka = 0;
  Int count = INT32_MAX, ms = INT32_MAX, size = 128, rate = 0, sweep = 0, every = 1;
  std::string prefix = "T", ledger = "/dev/null", property{}, value{};

  void set(const std::string& word) {
    const std::map<std::string, Int*> numbers{{"port", &port},
                                              {"first", &first},
                                              {"topics", &topics},
                                              {"queues", &queues},
                                              {"window", &window},
                                              {"connections", &connections},
                                              {"kafka", &kafka},
                                              {"count", &count},
                                              {"ms", &ms},
                                              {"size", &size},
                                              {"rate", &rate},
                                              {"sweep", &sweep},
                                              {"every", &every}};
    const std::map<std::string, std::string*> texts{
        {"prefix", &prefix}, {"ledger", &ledger}, {"property", &property}, {"value", &value}};
    const std::string name = word.substr(0, word.find('='));
    const std::string text = word.substr(std::min(word.size(), name.size() + 1));
    if (texts.contains(name)) {
      *texts.at(name) = text;
    } else if (numbers.contains(name) && !text.empty() && text.size() < 10 &&
               text.find_first_not_of("0123456789") == std::string::npos) {
      *numbers.at(name) = std::stoll(text);
    } else {
      fail("unknown option or bad number: " + word);
    }
  }

  /// A slot is the number of a queue among those of all topics with the prefix.
  Int first_slot() const { return first * queues; }
  Int slots() const { return topics * queues; }
  Request request(Int id, Int slot) const {
    return {.id = id, .topic = prefix + std::to_string(slot / queues), .queue = slot % queues};
  }
};

/// Begins a body, and is an entry of the ledger.
struct Stamp {
  Int id = 0;
  Int due_ns = 0;
  Int slot = 0;
  Int size = 0;
  auto operator<=>(const Stamp&) const = default;
};

std::string body_of(const Stamp& stamp) {
  const auto size = static_cast<std::size_t>(stamp.size);
  auto word = static_cast<std::uint64_t>(stamp.id ^ stamp.due_ns);
  std::string body(size + sizeof word, 0);
  std::memcpy(body.data(), &stamp, sizeof stamp);
  for (std::size_t at = sizeof stamp; at < size; at += sizeof word) {
    word = (word ^ word >> 29) * 0x9E3779B97F4A7C15U + 1;
    std::memcpy(&body[at], &word, sizeof word);
  }
  body.resize(size);
  return body;
}

/// The connections, which take requests in turn. They last as long as the process.
class Links {
 public:
  explicit Links(const Job& job)
      : in_(static_cast<std::size_t>(job.connections)),
        out_(in_.size()) {
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(static_cast<std::uint16_t>(job.port));
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    while (fds_.size() < in_.size()) {
      const int fd = socket(AF_INET, SOCK_STREAM, 0);
      const int on = 1;
      if (connect(fd, reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0 ||
          setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) != 0) {
        fail(std::string("cannot connect: ") + std::strerror(errno));
      }
      fds_.push_back({fd, 0, 0});
    }
  }

  Int in_flight() const { return in_flight_; }

  void post(std::string_view frame) {
    out_[turn_++ % out_.size()].sized(4, frame);
    ++in_flight_;
  }

  /// Writes what was posted, waits for at most `wait_ns`, and passes on the responses that came.
  template <class OnResponse>
  void exchange(Int wait_ns, const OnResponse& on_response) {
    for (std::size_t i = 0; i < fds_.size(); ++i) {
      std::string& out = out_[i].bytes;
      if (!out.empty()) {
        out.erase(0, moved(send(fds_[i].fd, out.data(), out.size(), MSG_DONTWAIT | MSG_NOSIGNAL)));
      }
      fds_[i].events = out.empty() ? POLLIN : POLLIN | POLLOUT;
    }
    const timespec wait{wait_ns / kSecond, wait_ns % kSecond};
    if (ppoll(fds_.data(), fds_.size(), &wait, nullptr) == 0 && wait_ns == kTimeout) {
      fail("the broker does not respond");
    }
    for (std::size_t i = 0; i < fds_.size(); ++i) {
      if ((fds_[i].revents & ~POLLOUT) == 0) {
        continue;
      }
      in_[i].append(room_.data(),
                    moved(recv(fds_[i].fd, room_.data(), room_.size(), MSG_DONTWAIT)));
      Reader in{in_[i]};
      while (in.rest.size() >= 4 && Reader(in).number(4) + 4 <= std::ssize(in.rest)) {
        --in_flight_;
        on_response(Reader{in.sized(4)});
      }
      in_[i].erase(0, in_[i].size() - in.rest.size());
    }
  }

 private:
  static std::size_t moved(ssize_t result) {
    if (result == 0 || (result < 0 && errno != EAGAIN)) {
      fail("the broker has closed the connection");
    }
    return static_cast<std::size_t>(std::max<ssize_t>(result, 0));
  }

  std::vector<std::string> in_;
  std::vector<Writer> out_;
  std::vector<pollfd> fds_{};
  std::vector<char> room_ = std::vector<char>(1 << 20);
  std::size_t turn_ = 0;
  Int in_flight_ = 0;
};

void print(std::initializer_list<std::pair<const char*, Int>> figures) {
  for (char before = '{'; const auto& [name, value] : figures) {
    std::printf("%c\"%s\":%" PRId64, std::exchange(before, ','), name, value);
  }
  std::puts("}");
}

template <class Protocol>
std::string send_frame(const Job& job, Int number, const Stamp& stamp) {
  char key[48];
  std::snprintf(
      key, sizeof key, "UNIQ_KEY\1%032" PRIX64 "\2", static_cast<std::uint64_t>(stamp.id));
  std::string properties = key;
  if (!job.property.empty() && number % job.every == 0) {
    properties += job.property + '\1' + job.value + '\2';
  }
  return Protocol::send(job.request(number, stamp.slot),
                        {.body = body_of(stamp),
                         .properties = properties,
                         .born_ms = now_ns<std::chrono::system_clock>() / kMs});
}

template <class Protocol>
void send_all(const Job& job) {
  Links links(job);
  std::ofstream ledger(job.ledger, std::ios::binary | std::ios::app);
  std::mt19937 random(1);
  std::vector<Stamp> stamps;
  std::vector<Int> took;
  std::string error;
  const Int begin = now_ns();  // It is also the first id, so the next run has higher ones.
  Int last_ack = begin;
  Int pause = 0;
  const auto on_response = [&](Reader frame) {
    const Response response = Protocol::sent(frame);
    if (!response.error.empty()) {
      error = response.error;
      return;
    }
    const Stamp& stamp = stamps.at(static_cast<std::size_t>(response.id));
    const Int now = now_ns();
    took.push_back(now - stamp.due_ns);
    pause = std::max(pause, now - std::exchange(last_ack, now));
    ledger.write(reinterpret_cast<const char*>(&stamp), sizeof stamp);
  };
  while (true) {
    const Int number = std::ssize(stamps);
    const Int now = now_ns();
    const Int due = job.rate > 0 ? begin + number * kSecond / job.rate : now;
    const bool is_over = number == job.count || due >= begin + job.ms * kMs;
    if (is_over && links.in_flight() == 0) {
      break;
    }
    if (is_over || links.in_flight() >= job.window) {
      links.exchange(kTimeout, on_response);
    } else if (due > now) {
      links.exchange(due - now, on_response);
    } else {
      const Int n = job.sweep != 0 ? number : static_cast<Int>(random());
      const Int slot = job.first_slot() + n % job.topics * job.queues + n / job.topics % job.queues;
      stamps.push_back({.id = begin + number, .due_ns = due, .slot = slot, .size = job.size});
      links.post(send_frame<Protocol>(job, number, stamps.back()));
    }
  }
  if (took.empty() || !ledger.flush()) {
    fail(took.empty() ? "no send was acknowledged: " + error : "cannot write " + job.ledger);
  }
  std::sort(took.begin(), took.end());
  print({{"count", std::ssize(took)},
         {"rejected", std::ssize(stamps) - std::ssize(took)},
         {"ns", last_ack - begin},
         {"p50_ns", took[took.size() / 2]},
         {"p99_ns", took[took.size() * 99 / 100]},
         {"pause_ns", pause},
         {"first_id", begin}});
}

Stamp checked_stamp(std::string_view body, Int slot) {
  Stamp stamp;
  std::memcpy(static_cast<void*>(&stamp), Reader{body}.raw(sizeof stamp).data(), sizeof stamp);
  if (stamp.slot != slot || stamp.size != std::ssize(body) || body != body_of(stamp)) {
    fail("queue " + std::to_string(slot) + " has a damaged message, or one of another queue");
  }
  return stamp;
}

void audit(const Job& job, std::vector<Stamp>& found, Int took_ns) {
  const Int count = std::ssize(found);
  std::sort(found.begin(), found.end());
  found.erase(std::unique(found.begin(), found.end()), found.end());
  std::ifstream ledger(job.ledger, std::ios::binary);
  if (!ledger) {
    fail("cannot read " + job.ledger);
  }
  Int kept = 0;
  Int missing = 0;
  for (Stamp stamp; ledger.read(reinterpret_cast<char*>(&stamp), sizeof stamp);) {
    if (stamp.slot >= job.first_slot() && stamp.slot < job.first_slot() + job.slots()) {
      ++(std::binary_search(found.begin(), found.end(), stamp) ? kept : missing);
    }
  }
  print({{"count", count},
         {"ns", took_ns},
         {"missing", missing},
         {"duplicates", count - std::ssize(found)},
         {"unacknowledged", std::ssize(found) - kept}});
}

template <class Protocol>
void read_all(const Job& job) {
  Links links(job);
  std::vector<Int> offsets(static_cast<std::size_t>(job.slots()));
  std::vector<Stamp> found;
  const auto pull = [&](Int id, Int offset) {
    links.post(Protocol::pull(job.request(id, job.first_slot() + id), offset));
  };
  const Int begin = now_ns();
  Int last_message = begin;
  const auto on_response = [&](Reader frame) {
    const Response response = Protocol::pulled(frame);
    if (!response.error.empty() || now_ns() - last_message > kTimeout) {
      fail("a pull brought no messages: " + response.error);
    }
    Int& next = offsets.at(static_cast<std::size_t>(response.id));
    for (const auto& [offset, body] : response.bodies) {
      if (offset != next++) {
        fail("the offsets of a queue jump to " + std::to_string(offset));
      }
      found.push_back(checked_stamp(body, job.first_slot() + response.id));
      last_message = now_ns();
    }
    if (next < response.end) {
      pull(response.id, next);
    }
  };
  for (Int begun = 0; begun < job.slots() || links.in_flight() > 0;) {
    if (begun < job.slots() && links.in_flight() < job.window) {
      pull(begun++, 0);
    } else {
      links.exchange(kTimeout, on_response);
    }
  }
  audit(job, found, now_ns() - begin);
}

void run(const std::string& mode, const Job& job) {
  if (std::min({job.port, job.topics, job.queues, job.window, job.connections, job.every}) < 1 ||
      job.port > UINT16_MAX || job.size < Int{sizeof(Stamp)} ||
      (mode != "send" && mode != "read")) {
    fail("usage: see the top of production_load.cpp");
  }
  if (mode == "send") {
    (job.kafka != 0 ? send_all<Kafka> : send_all<Remoting>)(job);
  } else {
    (job.kafka != 0 ? read_all<Kafka> : read_all<Remoting>)(job);
  }
}

}  // namespace
}  // namespace production

int main(int argc, char** argv) {
  production::Job job;
  for (int i = 2; i < argc; ++i) {
    job.set(argv[i]);
  }
  production::run(argc > 1 ? argv[1] : "", job);
}

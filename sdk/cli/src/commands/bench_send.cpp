// tenon bench send: connections with a constant number of sends in flight. A completed send starts
// the next one from its callback, on the I/O thread: no thread is woken up per message.
#include "commands/bench.h"
#include "commands/bench_listener.h"
#include "report/histogram.h"
#include "report/progress.h"

#include "tenon/ops/changes.h"
#include "tenon/sdk/admin.h"
#include "tenon/sdk/producer.h"

#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <deque>
#include <mutex>
#include <optional>
#include <thread>

#include <sys/prctl.h>

namespace tenon::app {
namespace {

using SteadyClock = std::chrono::steady_clock;

struct BenchSend {
  std::string topic{};  ///< empty: "TenonBench_<size>"
  std::size_t connections = 4;
  std::size_t window = 32;
  std::size_t size = 1024;
  std::uint64_t count = 200'000;
  std::uint64_t warmup = 20'000;
  std::uint64_t rate = 0;  ///< messages a second; 0: as fast as they are answered
  std::size_t io_threads = 1;
  int queues = 8;
  bool json_headers = false;
  bool auto_batch = false;
  std::size_t batch_bytes = sdk::AutoBatchOptions().max_bytes;
  std::string linger = "0ms";
  std::string batch_codec = "none";
  bool open_loop = false;  ///< times count from when a message was due
  bool end_to_end = false;
  pid_t broker_pid = 0;
};

/// After so many failed sends a run gives up.
constexpr std::uint64_t kErrorsMax = 100;

/// An open loop starts what is due at most this often, so that pacing does not take a core.
constexpr std::chrono::microseconds kPaceStep{50};

/// When the message with this number, from 0, is due.
SteadyClock::time_point due_time(SteadyClock::time_point begin,
                                 std::uint64_t number,
                                 std::uint64_t rate) {
  const std::chrono::duration<double> after(static_cast<double>(number + 1) /
                                            static_cast<double>(rate));
  return begin + std::chrono::duration_cast<SteadyClock::duration>(after);
}

/// What all lanes of a run share.
struct Run {
  SteadyClock::time_point begin{};
  const BenchListener* listener = nullptr;  ///< null: messages are not stamped
  std::atomic<std::size_t> lanes_left{0};
  std::atomic<std::uint64_t> done{0};
  std::atomic<std::uint64_t> errors{0};
  std::atomic<std::uint64_t> not_ok{0};  ///< of `errors`: not confirmed by the disk or a replica
  std::atomic<std::int64_t> end_ns{0};   ///< SteadyClock, when the last lane finished
  Histogram latency_ns{};
  std::mutex mutex{};
  std::string first_error{};  ///< guarded by mutex
};

/// One producer on one connection. Thread: start() and allow() on the main thread, the rest in callbacks.
class Lane {
 public:
  Lane(sdk::Producer producer, const BenchSend& options, std::size_t index)
      : options_(options),
        index_(index),
        producer_(std::move(producer)),
        body_(options.size, 'x') {}

  sdk::Producer& producer() noexcept { return producer_; }

  void start(Run& run, std::uint64_t quota, std::size_t window) {
    run_ = &run;
    quota_ = quota;
    begun_ = 0;
    finished_ = 0;
    due_ = 0;
    idle_ = window;
  }

  /// So many messages of the run may have been begun by now; the lanes take them in turn.
  void allow(std::uint64_t due) {
    due_ = std::min(quota_, share(due));
    std::size_t places = idle_.exchange(0);
    while (places > 0 && next(SteadyClock::now())) {
      --places;
    }
    idle_ += places;
  }

  std::uint64_t share(std::uint64_t messages) const noexcept {
    return (messages + options_.connections - 1 - index_) / options_.connections;
  }

 private:
  /// @return false: no message is due
  bool next(SteadyClock::time_point now) {
    std::uint64_t number = begun_.load();
    do {
      if (number >= due_) {
        return false;
      }
    } while (!begun_.compare_exchange_weak(number, number + 1));
    const SteadyClock::time_point begin =
        options_.open_loop
            ? due_time(run_->begin, number * options_.connections + index_, options_.rate)
            : now;
    std::string stamped;
    if (run_->listener != nullptr) {
      stamped = body_;
      run_->listener->stamp(stamped, begin);
    }
    producer_.async_send_ref(
        {.topic = options_.topic, .body = stamped.empty() ? body_ : stamped},
        [this, begin](const sdk::Result<sdk::ReceiptRef>& r) { finish(begin, r); });
    return true;
  }

  void finish(SteadyClock::time_point begin, const sdk::Result<sdk::ReceiptRef>& result) {
    const SteadyClock::time_point now = SteadyClock::now();
    if (result) {
      run_->latency_ns.record(static_cast<std::uint64_t>((now - begin).count()));
      run_->done.fetch_add(1, std::memory_order_relaxed);
    } else if (note_error(result.error()) >= kErrorsMax) {
      // What is not begun yet is given up.
      const std::uint64_t begun = begun_.exchange(quota_);
      leave(begun < quota_ ? 1 + quota_ - begun : 1, now);
      return;
    }
    if (!next(now)) {
      ++idle_;
    }
    leave(1, now);
  }

  void leave(std::uint64_t n, SteadyClock::time_point now) {
    if (finished_.fetch_add(n, std::memory_order_acq_rel) + n == quota_) {
      const std::int64_t at = now.time_since_epoch().count();
      std::int64_t seen = run_->end_ns.load(std::memory_order_relaxed);
      while (at > seen && !run_->end_ns.compare_exchange_weak(seen, at)) {
      }
      run_->lanes_left.fetch_sub(1, std::memory_order_acq_rel);
    }
  }

  std::uint64_t note_error(const sdk::Error& error) {
    const std::scoped_lock lock(run_->mutex);
    if (run_->first_error.empty()) {
      run_->first_error = error.text();
    }
    run_->not_ok += error.is(sdk::Errc::kUnconfirmed) ? 1U : 0U;
    return run_->errors.fetch_add(1) + 1;
  }

  const BenchSend& options_;
  const std::size_t index_;
  sdk::Producer producer_;
  std::string body_;
  Run* run_ = nullptr;
  std::uint64_t quota_ = 0;
  std::atomic<std::uint64_t> begun_{0};
  std::atomic<std::uint64_t> finished_{0};
  std::atomic<std::uint64_t> due_{0};
  std::atomic<std::size_t> idle_{0};  ///< places of the window that wait for allow()
};

/// Sends `count` messages. @return seconds, or nothing if the user interrupted it
std::optional<double> run_lanes(Context& context,
                                std::deque<Lane>& lanes,
                                Run& run,
                                std::uint64_t count,
                                const BenchSend& o,
                                Progress& progress) {
  run.lanes_left = lanes.size();
  const SteadyClock::time_point begin = SteadyClock::now();
  run.begin = begin;
  for (Lane& lane : lanes) {
    const std::uint64_t share = lane.share(count);
    if (share == 0) {
      run.lanes_left.fetch_sub(1);
    }
    lane.start(run, share, o.window);
  }
  while (run.lanes_left.load(std::memory_order_acquire) != 0) {
    const std::chrono::duration<double> elapsed = SteadyClock::now() - begin;
    const auto due = static_cast<std::uint64_t>(elapsed.count() * static_cast<double>(o.rate));
    for (Lane& lane : lanes) {
      lane.allow(o.rate == 0 ? count : due);
    }
    std::chrono::milliseconds pause(o.rate == 0 ? 20 : 1);
    if (o.open_loop) {
      const SteadyClock::time_point now = SteadyClock::now();
      std::this_thread::sleep_until(std::clamp<SteadyClock::time_point>(
          due_time(begin, due, o.rate), now + kPaceStep, now + pause));
      pause = {};
    }
    if (context.stop.wait(pause)) {
      return std::nullopt;
    }
    progress.show(run.done.load(std::memory_order_relaxed));
  }
  progress.clear();
  return static_cast<double>(run.end_ns.load() - begin.time_since_epoch().count()) / 1e9;
}

double percentile_us(const Histogram& ns, double percent) {
  return static_cast<double>(ns.percentile(percent)) / 1e3;
}

void latency_to_json(const Histogram& ns, Json& json) {
  json.field("mean_us", ns.mean() / 1e3).field("p50_us", percentile_us(ns, 50));
  json.field("p90_us", percentile_us(ns, 90)).field("p99_us", percentile_us(ns, 99));
  json.field("p999_us", percentile_us(ns, 99.9));
  json.field("max_us", static_cast<double>(ns.max()) / 1e3);
}

std::string latency_text(const Histogram& ns) {
  return fmt::format("p50 {} us, p90 {} us, p99 {} us, p99.9 {} us, max {} us",
                     three_digits(percentile_us(ns, 50)),
                     three_digits(percentile_us(ns, 90)),
                     three_digits(percentile_us(ns, 99)),
                     three_digits(percentile_us(ns, 99.9)),
                     three_digits(static_cast<double>(ns.max()) / 1e3));
}

int report(const Context& context,
           const BenchSend& o,
           const Run& run,
           double seconds,
           const Usage& usage) {
  const auto done = run.done.load();
  const double rate = seconds > 0 ? static_cast<double>(done) / seconds : 0;
  const double mb = rate * static_cast<double>(o.size) / 1e6;
  if (context.json) {
    Json json;
    json.begin_object().field("connections", o.connections).field("window", o.window);
    json.field("size", o.size).field("messages", done).field("errors", run.errors.load());
    json.field("seconds", seconds).field("msg_per_s", rate).field("mb_per_s", mb);
    json.field("not_ok", run.not_ok.load());
    json.field("auto_batch", o.auto_batch).field("open_loop", o.open_loop);
    latency_to_json(run.latency_ns, json);
    if (run.listener != nullptr) {
      json.key("end_to_end").begin_object().field("messages", run.listener->latency_ns().count());
      latency_to_json(run.listener->latency_ns(), json);
      json.end_object();
    }
    usage.to_json(json);
    if (!run.first_error.empty()) {
      json.field("error", run.first_error);
    }
    print_line(json.end_object().text());
  } else {
    print_line(fmt::format("sent     {} of {} B on {}, {} in flight on each",
                           ops::counted(done, "message"),
                           o.size,
                           ops::counted(o.connections, "connection"),
                           o.window));
    print_line(fmt::format(
        "rate     {:.0f} msg/s, {} MB/s in {} s", rate, three_digits(mb), three_digits(seconds)));
    print_line("latency  " + latency_text(run.latency_ns));
    if (run.listener != nullptr) {
      print_line("listener " + latency_text(run.listener->latency_ns()));
    }
    print_line(usage.text(done));
    if (run.errors.load() != 0) {
      print_line(fmt::format("errors   {}, first: {}", run.errors.load(), run.first_error));
    }
  }
  return run.errors.load() == 0 ? kExitOk : kExitFailed;
}

/// Opens one producer for each connection; the client spreads them.
sdk::Result<void> open_lanes(sdk::Client& client, const BenchSend& o, std::deque<Lane>& lanes) {
  for (std::size_t i = 0; i < o.connections; ++i) {
    sdk::ProducerOptions options;
    options.group = fmt::format("tenon_bench_{}", i);
    options.send_timeout = std::chrono::seconds(10);
    options.retries_async = 0;
    options.compression = sdk::Compression::kNone;
    sdk::AutoBatchOptions batching{.max_bytes = o.batch_bytes, .linger = duration_of(o.linger)};
    if (o.batch_codec != "none") {
      batching.codec = o.batch_codec == "lz4" ? sdk::BatchCodec::kLz4 : sdk::BatchCodec::kZstd;
    }
    auto producer = o.auto_batch ? sdk::Producer::open(client, options, batching)
                                 : sdk::Producer::open(client, options);
    if (!producer) {
      return std::move(producer).error();
    }
    lanes.emplace_back(*std::move(producer), o, i);
  }
  return {};
}

/// The topic with as many queues as wished, unless it exists.
sdk::Result<void> make_topic(sdk::Client& client, const BenchSend& o) {
  auto admin = sdk::Admin::open(client);
  if (!admin) {
    return std::move(admin).error();
  }
  if (admin->route(o.topic)) {
    return {};
  }
  auto brokers = admin->brokers();
  if (!brokers) {
    return std::move(brokers).error();
  }
  if (brokers->empty()) {
    sdk::Error none;
    none.code = make_error_code(sdk::Errc::kNotFound);
    none.remark = "no broker is registered at the name server";
    return none;
  }
  return admin->create_topic(brokers->front().cluster, o.topic, o.queues);
}

int bench_send(Context& context, BenchSend& o) {
  if (o.open_loop && o.rate == 0) {
    return failed(context, "--open-loop needs a --rate above 0", kExitUsage);
  }
  if (o.end_to_end && o.size < BenchListener::kStampBytes) {
    return failed(
        context,
        fmt::format("--end-to-end needs a --size of {} or more", BenchListener::kStampBytes),
        kExitUsage);
  }
  o.topic = o.topic.empty() ? bench_topic(o.size) : o.topic;
  sdk::ClientOptions client_options;
  client_options.connections_per_broker = o.connections;
  client_options.io_threads = o.io_threads;
  client_options.header_encoding =
      o.json_headers ? sdk::HeaderEncoding::kJson : sdk::HeaderEncoding::kBinary;
  auto client = connect(context, client_options);
  if (!client) {
    return failed(context, client.error());
  }
  if (const auto made = make_topic(*client, o); !made) {
    return failed(context, made.error());
  }
  std::unique_ptr<BenchListener> listener;
  std::deque<Lane> lanes;
  if (const auto opened = open_lanes(*client, o, lanes); !opened) {
    return failed(context, opened.error());
  }
  if (o.end_to_end) {
    listener = std::make_unique<BenchListener>(o.topic);
    if (const auto opened = listener->open(context, client_options); !opened) {
      return failed(context, opened.error());
    }
  }
  const auto catch_up = [&] {
    return listener ? listener->catch_up(context, lanes.front().producer()) : std::string();
  };
  if (const std::string problem = catch_up(); !problem.empty()) {
    return failed(context, problem);
  }
  if (o.open_loop) {
    ::prctl(PR_SET_TIMERSLACK, 1UL);  // a late wake-up of this thread counts as latency
  }
  {
    const auto warm = std::make_unique<Run>();
    Progress progress("warming up", o.warmup, !context.json);
    if (o.warmup != 0 && !run_lanes(context, lanes, *warm, o.warmup, o, progress)) {
      lanes.clear();
      return failed(context, "interrupted");
    }
    if (warm->errors != 0) {
      lanes.clear();
      return failed(context, warm->first_error);
    }
  }
  if (const std::string problem = catch_up(); !problem.empty()) {
    return failed(context, problem);
  }
  const auto run = std::make_unique<Run>();
  run->listener = listener.get();
  Usage usage(o.broker_pid);
  if (!usage.problem().empty()) {
    return failed(context, usage.problem());
  }
  Progress progress("sending", o.count, !context.json);
  const auto seconds = run_lanes(context, lanes, *run, o.count, o, progress);
  const std::string problem = !seconds   ? "interrupted"
                              : listener ? listener->wait_for(context, run->done)
                                         : "";
  usage.stop();
  lanes.clear();  // before the run, which callbacks look at
  if (!problem.empty()) {
    return failed(context, problem);
  }
  return report(context, o, *run, *seconds, usage);
}

}  // namespace

void add_bench_send(CLI::App& bench, Context& context) {
  const auto o = std::make_shared<BenchSend>();
  CLI::App* c = bench.add_subcommand("send", "Send messages with a constant number in flight");
  c->add_option("--topic,-t", o->topic, "Topic; made if it does not exist [TenonBench_<size>]");
  c->add_option("--queues", o->queues, "Queues of a topic that is made")
      ->capture_default_str()
      ->check(CLI::Range(1, 1024));
  c->add_option("--connections,-c", o->connections, "Connections to each broker")
      ->capture_default_str()
      ->check(CLI::Range(1, 64));
  c->add_option("--window,-w", o->window, "Sends in flight on each connection")
      ->capture_default_str()
      ->check(CLI::Range(1, 10'000));
  c->add_option("--size,-s", o->size, "Bytes of each body")
      ->capture_default_str()
      ->check(CLI::Range(1, 4 * 1024 * 1024));
  c->add_option("--count,-n", o->count, "Messages that are measured")
      ->capture_default_str()
      ->check(CLI::PositiveNumber);
  c->add_option("--rate", o->rate, "Messages a second at most; 0: as fast as they are answered");
  c->add_option("--warmup", o->warmup, "Messages to send before the measurement begins")
      ->capture_default_str();
  c->add_option("--io-threads", o->io_threads, "Threads of the client")
      ->capture_default_str()
      ->check(CLI::Range(1, 64));
  c->add_flag("--json-headers", o->json_headers, "Write request headers as JSON, as Java does");
  CLI::Option* batching =
      c->add_flag("--auto-batch", o->auto_batch, "Let sends to one queue share requests");
  c->add_option("--batch-bytes", o->batch_bytes, "Bytes of an automatic batch at most")
      ->capture_default_str()
      ->check(CLI::Range(1, 1024 * 1024))
      ->needs(batching);
  c->add_option("--linger", o->linger, "How long an automatic batch waits for more messages")
      ->capture_default_str()
      ->check(check_duration)
      ->needs(batching);
  c->add_option(
       "--batch-codec", o->batch_codec, "Compresses batches for a topic with batch.compression")
      ->capture_default_str()
      ->check(CLI::IsMember({"none", "lz4", "zstd"}))
      ->needs(batching);
  c->add_flag("--open-loop",
              o->open_loop,
              "Measure latency from each message's scheduled time under --rate");
  c->add_flag("--end-to-end", o->end_to_end, "Also time each message until a listener gets it");
  c->add_option("--broker-pid", o->broker_pid, "Also report this process's CPU time and memory");
  c->callback([&context, o] { context.run = [&context, o] { return bench_send(context, *o); }; });
}

}  // namespace tenon::app

// tenon consume
#include "commands/default_group.h"
#include "commands/filter_options.h"
#include "commands/messages.h"

#include "tenon/ops/changes.h"
#include "tenon/proto/codes.h"
#include "tenon/sdk/admin.h"
#include "tenon/sdk/pop_consumer.h"
#include "tenon/sdk/push_consumer.h"

#include <fmt/format.h>

#include <condition_variable>
#include <deque>
#include <functional>
#include <mutex>
#include <optional>
#include <span>
#include <utility>

namespace tenon::app {
namespace {

struct ConsumeCommand {
  std::string topic{};
  std::string group{};
  FilterOptions filter{};
  std::string from = "first";
  std::string allocator{};
  std::string timeout{};
  std::string invisible = "30s";
  std::uint64_t count = 0;
  bool pop = false;
  bool fifo = false;
  bool no_ack = false;
  bool broadcast = false;
  BodyFormat format{};
};

using Ended = std::function<bool()>;

/// The client's executor. Listener calls wait here for the main thread, which decides before each one
/// whether another message is wanted at all.
class ListenerCalls {
 public:
  void post(std::function<void()> call) {
    const std::scoped_lock lock(mutex_);
    calls_.push_back(std::move(call));
    posted_.notify_one();
  }

  /// Returns after one call, or after a moment without any.
  void run_one() {
    std::unique_lock lock(mutex_);
    if (posted_.wait_for(lock, std::chrono::milliseconds(50), [this] { return !calls_.empty(); })) {
      const std::function<void()> call = std::move(calls_.front());
      calls_.pop_front();
      lock.unlock();
      call();
    }
  }

 private:
  std::mutex mutex_;
  std::condition_variable posted_;
  std::deque<std::function<void()>> calls_;
};

/// A consumer retries rejected pulls for ever and in silence; a person wants to be told.
void check_may_consume(sdk::Client& client, const ConsumeCommand& o) {
  sdk::Admin admin = sdk::Admin::open(client).value();
  const auto route = admin.route(o.topic);
  if (!route && route.error().is(sdk::Errc::kNotFound)) {
    print_note(fmt::format("topic {} does not exist yet; waiting for it", o.topic));
  }
  if (!route || route->queues.empty() || route->queues.front().read_queues == 0) {
    return;
  }
  const sdk::Queue queue{o.topic, route->queues.front().broker, 0};
  const auto end = admin.max_offset(queue);
  const auto tried = admin.peek(queue, end ? *end : 0, {.max = 1, .group = o.group});
  using Code = proto::ResponseCode;
  const int code = tried ? Code::kSuccess : tried.error().response;
  if (code == Code::kSystemError || code == Code::kNoPermission ||
      code == Code::kSubscriptionGroupNotExist) {
    throw sdk::ResultError(tried.error());
  }
}

/// Another consumer group may have an application's members, with which all must agree.
sdk::ClientOptions member_options(const ConsumeCommand& o) {
  sdk::ClientOptions options;
  if (o.broadcast) {
    options.instance_name = kBroadcastInstance;
  } else if (is_default_group(o.group)) {
    options.instance_name = reader_instance(o.topic);
  }
  return options;
}

sdk::PushConsumerOptions consumer_options(const ConsumeCommand& o) {
  sdk::PushConsumerOptions options;
  options.group = o.group;
  options.subscriptions[o.topic] = {.expression = o.filter.expression, .kind = o.filter.type};
  if (o.filter.type == "TAG" && o.filter.expression.find(' ') != std::string::npos &&
      o.filter.expression.find_first_of("<=>'") != std::string::npos) {
    print_note(
        "the filter is taken as tags, and other messages are skipped; for an expression, add --sql "
        "or --filter-type JSON");
  }
  if (o.from == "first") {
    options.start = sdk::FromFirst{};
  }
  options.mode = o.broadcast ? sdk::GroupMode::kBroadcasting : sdk::GroupMode::kClustering;
  options.allocator = o.allocator;
  if (is_default_group(o.group) && o.allocator.empty()) {
    options.allocate = share_among_readers;
  }
  options.batch_max = 1;
  options.consume_timeout = std::chrono::hours(24);  // a pager is not a failed consumer
  return options;
}

/// @return how many messages were written
std::uint64_t consume_pushed(Context& context, const ConsumeCommand& o, const Ended& ended) {
  const auto calls = std::make_shared<ListenerCalls>();
  sdk::ClientOptions client_options = member_options(o);
  client_options.executor = [calls](std::function<void()> call) { calls->post(std::move(call)); };
  sdk::Client client = connect(context, client_options).value();
  check_may_consume(client, o);

  std::uint64_t written = 0;
  const PacedOutput output;
  std::optional<sdk::Error> problem;
  std::optional<sdk::PushConsumer> consumer;
  const auto listener = [&](std::span<const sdk::MessageView> one) {
    try {
      if (output.write(message_output(context, o.format, one.front()), ended)) {
        ++written;
        return sdk::Ack::success();
      }
    } catch (const sdk::ResultError& thrown) {
      problem = thrown.error();
    }
    // Any outcome would move the offset or fill the retry topic. That of a consumer which is gone
    // counts for nothing, so the message stays where it is.
    consumer.reset();
    return sdk::Ack::retry();
  };
  consumer = sdk::PushConsumer::concurrent(client, consumer_options(o), listener).value();
  while (consumer && (o.count == 0 || written < o.count) && !ended()) {
    calls->run_one();
  }
  consumer.reset();  // commits
  if (problem) {
    throw sdk::ResultError(*problem);
  }
  return written;
}

bool is_lasting(const sdk::Error& error) {
  using Code = proto::ResponseCode;
  return error.response > 0 && error.response != Code::kSystemBusy &&
         error.response != Code::kServiceNotAvailable && error.response != Code::kPollingFull &&
         error.response != Code::kTopicNotExist;
}

/// A message that cannot be written becomes visible at once.
bool write_or_return(const std::function<bool(const sdk::MessageView&)>& write,
                     sdk::PopConsumer& consumer,
                     sdk::Delivery& delivery) {
  const auto give_back = [&] { (void)consumer.set_invisible(delivery, {}).has_value(); };
  try {
    if (write(delivery.message)) {
      return true;
    }
  } catch (const sdk::ResultError&) {
    give_back();
    throw;
  }
  give_back();
  return false;
}

/// One message at a time: behind a slow reader of the output, others would become visible again.
std::uint64_t consume_popped(Context& context, const ConsumeCommand& o, const Ended& ended) {
  sdk::Client client = connect(context, member_options(o)).value();
  check_may_consume(client, o);
  sdk::PushConsumerOptions common = consumer_options(o);
  auto consumer = sdk::PopConsumer::open(client,
                                         {.group = o.group,
                                          .subscriptions = std::move(common.subscriptions),
                                          .start = common.start,
                                          .invisible = duration_of(o.invisible),
                                          .fifo = o.fifo})
                      .value();
  std::uint64_t written = 0;
  const PacedOutput output;
  const auto write = [&](const sdk::MessageView& message) {
    return output.write(message_output(context, o.format, message), ended);
  };
  std::string noted;
  const auto note = [&noted](const sdk::Error& error) {
    if (std::exchange(noted, error.text()) != error.text()) {
      print_note(noted);
    }
  };
  while ((o.count == 0 || written < o.count) && !ended()) {
    auto received = consumer.receive({.max = 1, .wait = std::chrono::milliseconds(200)});
    if (!received && is_lasting(received.error())) {
      throw sdk::ResultError(received.error());
    }
    if (!received) {
      note(received.error());
    } else if (!received->empty()) {
      sdk::Delivery& delivery = received->front();
      if (!write_or_return(write, consumer, delivery)) {
        break;
      }
      ++written;
      if (const auto done = o.no_ack ? sdk::Result<>() : consumer.ack(delivery); !done) {
        print_note("the message may come again: " + done.error().text());
      }
    }
  }
  return written;
}

int consume(Context& context, ConsumeCommand o) {
  if (o.group.empty()) {
    o.group = default_group(o.filter.type, o.filter.expression);
  }
  const auto begin = std::chrono::steady_clock::now();
  const auto timed_out = [&] {
    const auto spent = std::chrono::duration_cast<std::chrono::milliseconds>(
        std::chrono::steady_clock::now() - begin);
    return !o.timeout.empty() && spent >= duration_of(o.timeout);
  };
  const auto ended = [&] { return context.stop.wait(std::chrono::milliseconds(0)) || timed_out(); };
  const std::uint64_t written = (o.pop ? consume_popped : consume_pushed)(context, o, ended);
  if (written < o.count && timed_out()) {
    return failed(
        context,
        fmt::format("{} of {} within {}", written, ops::counted(o.count, "message"), o.timeout));
  }
  return kExitOk;
}

}  // namespace

void add_consume(CLI::App& app, Context& context) {
  const auto o = std::make_shared<ConsumeCommand>();
  CLI::App* c = app.add_subcommand(
      "consume", "Join a consumer group and print messages until Ctrl-C (JSON: one object a line)");
  c->add_option("--topic,-t", o->topic, "Topic")->required();
  c->add_option("--group,-g",
                o->group,
                "Consumer group; its members share the queues. Default: tenon_cli_consumer, or one "
                "for each filter")
      ->check(
          [](const std::string& name) { return std::string(name.empty() ? "it is empty" : ""); });
  add_filter_options(*c, o->filter);
  c->add_option("--from",
                o->from,
                "Where a new consumer group starts; last skips only what is older than the group, "
                "and only in a queue whose first message has expired")
      ->capture_default_str()
      ->check(CLI::IsMember({"first", "last"}));
  c->add_flag("--broadcast", o->broadcast, "Every member gets every message");
  c->add_option("--allocator",
                o->allocator,
                "Plug-in that shares out the queues; BROKER leaves that to the broker");
  c->add_flag("--pop", o->pop, "Acknowledge each message by itself; members share every queue")
      ->excludes("--broadcast", "--allocator");
  c->add_option(
       "--invisible", o->invisible, "An unacknowledged message comes again after this time")
      ->capture_default_str()
      ->check(check_duration)
      ->needs("--pop");
  c->add_flag("--fifo", o->fifo, "Keep the order of each queue")->needs("--pop");
  c->add_flag("--no-ack", o->no_ack, "Leave the messages unacknowledged")->needs("--pop");
  c->add_option("--count,-n", o->count, "End after so many messages");
  c->add_option("--timeout", o->timeout, "End after this time; failure if --count was not reached")
      ->check(check_duration);
  add_body_format(*c, context, o->format);
  set_run(*c, context, o, consume);
}

}  // namespace tenon::app

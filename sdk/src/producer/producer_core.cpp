// Options of a producer and the forms of sending; one attempt after another is in send_attempt.cpp,
// the end of sends and producers in producer_end.cpp.
#include "producer/producer_core.h"

#include "client/blocking.h"
#include "client/errors.h"
#include "client/trace.h"
#include "message/message_text.h"
#include "message/validate.h"

#include "tenon/base/endian.h"
#include "tenon/proto/properties.h"

#include <algorithm>
#include <future>
#include <random>
#include <thread>

#if defined(__x86_64__)
#include <immintrin.h>
#endif

namespace tenon::sdk::detail {
namespace {

/// Where a blocking caller waits. One per thread, so that a late notify touches living memory.
struct Waiter {
  std::atomic<int> ready{0};
  std::optional<Result<Receipt>> result{};
};
thread_local Waiter this_waiter;

void pause_briefly() noexcept {
#if defined(__x86_64__)
  _mm_pause();
#elif defined(__aarch64__)
  __asm__ __volatile__("isb");  // `yield` takes no time on most cores
#else
  std::this_thread::yield();
#endif
}

/// As wait_for(), without an allocation.
template <class Start>
Result<Receipt> wait_for_receipt(Start&& start_it) {
  if (auto r = may_wait(); !r) {
    return std::move(r).error();
  }
  Waiter& waiter = this_waiter;
  waiter.ready.store(0, std::memory_order_relaxed);
  start_it([&waiter](Result<Receipt>&& r) {
    waiter.result.emplace(std::move(r));
    // Not release only: notify_one() looks whether anybody waits, and that must not be before the
    // waiter can see the value. A wake-up would be lost and the caller hang.
    waiter.ready.store(1, std::memory_order_seq_cst);
    waiter.ready.notify_one();
  });
  constexpr int kSpins = 200;
  for (int i = 0; i < kSpins && waiter.ready.load(std::memory_order_acquire) == 0; ++i) {
    pause_briefly();
  }
  while (waiter.ready.load(std::memory_order_acquire) == 0) {
    waiter.ready.wait(0, std::memory_order_acquire);
  }
  Result<Receipt> result = std::move(*waiter.result);
  waiter.result.reset();
  waiter.ready.store(0, std::memory_order_relaxed);  // this may be a send from a hook of another
  return result;
}

/// Producers of the SDK itself are not seen by anybody.
bool is_internal_group(std::string_view group) noexcept {
  return group == "CLIENT_INNER_PRODUCER" || group == TraceLog::kGroup;
}

const NameSpace& names_of(const ClientCore& client, std::string_view group) noexcept {
  static const NameSpace none;
  return is_internal_group(group) ? none : client.names();
}

Result<void> check(const ProducerOptions& o) {
  if (auto r = check_group(o.group); !r) {
    return r;
  }
  if (o.group == "DEFAULT_PRODUCER") {
    return make_error(Errc::kInvalidArgument,
                      "producerGroup can not equal DEFAULT_PRODUCER, please specify another one.");
  }
  if (o.send_timeout.count() <= 0) {
    return make_error(Errc::kInvalidArgument, "send_timeout must be positive");
  }
  if (o.retries < 0 || o.retries_async < 0) {
    return make_error(Errc::kInvalidArgument, "retries and retries_async must not be negative");
  }
  if (o.max_body_bytes == 0 || o.default_topic_queues < 1) {
    return make_error(Errc::kInvalidArgument,
                      "max_body_bytes and default_topic_queues must be positive");
  }
  if (o.in_flight_max == 0 || o.in_flight_max_bytes == 0) {
    return make_error(Errc::kInvalidArgument,
                      "in_flight_max and in_flight_max_bytes must be positive");
  }
  if (o.selector.empty() && !o.selector_options.empty()) {
    return make_error(Errc::kInvalidArgument, "selector_options are given, but no selector");
  }
  return check_topic(o.create_topic_key);
}

}  // namespace

Result<std::shared_ptr<ProducerCore>> ProducerCore::create(ClientCore& client,
                                                           ProducerOptions options,
                                                           const AutoBatchOptions* batching) {
  if (options.group.empty()) {
    options.group = "tenon_producer";
  }
  options.group = names_of(client, options.group).wrap(options.group);
  if (options.selector.empty() && options.selector_options.empty() &&
      options.fault_tolerance == FaultTolerance::kOff) {
    options.selector = client.options().selector;
    options.selector_options = client.options().selector_options;
  }
  if (auto r = check(options); !r) {
    return std::move(r).error();
  }
  std::shared_ptr<ProducerCore> made(new ProducerCore(client, std::move(options)));
  if (batching != nullptr) {
    if (auto r = Batcher::check(*batching, made->options_); !r) {
      return std::move(r).error();
    }
    made->batcher_ = std::make_unique<Batcher>(*made, *batching);
  }
  if (!made->options_.selector.empty()) {
    auto selector =
        client.plugins().selector(made->options_.selector, made->options_.selector_options);
    if (!selector) {
      return std::move(selector).error();
    }
    made->selector_ = std::move(*selector);
    made->has_selector_.store(true);
  } else if (made->options_.fault_tolerance != FaultTolerance::kOff) {
    made->faults_ = std::make_unique<LatencyFaults>(made->options_.fault_tolerance);
  }
  return made;
}

ProducerCore::ProducerCore(ClientCore& client, ProducerOptions options)
    : client_(client),
      names_(names_of(client, options.group)),
      options_(std::move(options)),
      shown_group_(names_.unwrap(options_.group)),
      lane_(client.next_lane()),
      tracer_(is_internal_group(options_.group) ? nullptr : client.tracer()),
      observed_(tracer_ != nullptr || !options_.hooks.empty()) {}

bool ProducerCore::is_internal() const noexcept {
  return is_internal_group(options_.group);
}

TopicSlotPtr ProducerCore::find_slot(std::string_view topic) const {
  const std::shared_lock lock(slots_mutex_);
  const auto it = slots_.find(topic);
  return it == slots_.end() ? nullptr : it->second;
}

Result<void> ProducerCore::set_selector(const std::string& name, const std::string& options) {
  std::shared_ptr<SelectorPlugin> other;
  if (!name.empty()) {
    auto made = client_.plugins().selector(name, options, Plugins::Files::kLookAgain);
    if (!made) {
      return std::move(made).error();
    }
    other = std::move(*made);
  } else if (!options.empty()) {
    return make_error(Errc::kInvalidArgument, "selector_options are given, but no selector");
  }
  const std::scoped_lock lock(selector_mutex_);
  selector_.swap(other);
  has_selector_.store(selector_ != nullptr);
  std::set<std::string> topics;
  collect_topics(topics);
  for (const std::string& topic : topics) {
    make_slot_locked(find_slot(topic)->info);
  }
  return {};
}

TopicSlotPtr ProducerCore::make_slot(const TopicInfoPtr& info) {
  const std::scoped_lock lock(selector_mutex_);
  return make_slot_locked(info);
}

TopicSlotPtr ProducerCore::make_slot_locked(const TopicInfoPtr& info) {
  auto slot = std::make_shared<TopicSlot>();
  slot->info = info;
  slot->heads.reserve(info->brokers.size());
  for (const TopicInfo::Broker& b : info->brokers) {
    slot->heads.emplace_back(client_.options().header_encoding,
                             options_.group,
                             info->topic,
                             options_.create_topic_key,
                             options_.default_topic_queues,
                             b.name);
  }
  slot->queues.reserve(info->keyed.size());
  for (const TopicInfo::PublishQueue& queue : info->keyed) {
    slot->queues.push_back(names_.unwrap(info->queue_of(queue)));
  }
  slot->several_brokers =
      std::any_of(info->publish.begin(), info->publish.end(), [&](const auto& queue) {
        return queue.broker != info->publish.front().broker;
      });
  if (selector_) {
    const auto set_of = [&](const std::vector<TopicInfo::PublishQueue>& queues) {
      return std::make_shared<SelectorPlugin::QueueSet>(
          selector_, info, queues, generation_.fetch_add(1, std::memory_order_relaxed) + 1);
    };
    slot->plugin_set = set_of(info->publish);
    slot->keyed_set = info->keyed == info->publish ? slot->plugin_set : set_of(info->keyed);
  }
  const std::unique_lock lock(slots_mutex_);
  TopicSlotPtr& known = slots_[info->topic];
  slot->counter.store(known ? known->counter.load() : std::random_device()() & 0x7fff'ffffu);
  known = slot;
  if (batcher_) {
    batcher_->on_slot(slot);
  }
  return slot;
}

void ProducerCore::on_route(const TopicInfoPtr& info) {
  if (find_slot(info->topic)) {
    make_slot(info);
  }
}

void ProducerCore::collect_topics(std::set<std::string>& out) const {
  const std::shared_lock lock(slots_mutex_);
  for (const auto& [topic, slot] : slots_) {
    out.insert(topic);
  }
}

Result<void> ProducerCore::check_options(const Message& m, const SendOptions& how) const {
  if (how.queue != nullptr && how.queue->topic != m.topic &&
      names_.wrap(how.queue->topic) != names_.wrap(m.topic)) {
    return make_error(Errc::kInvalidArgument, "message's topic not equal mq's topic");
  }
  if (how.timeout.count() < 0) {
    return make_error(Errc::kInvalidArgument, "timeout must not be negative");
  }
  return {};
}

/// Trap: the limits hold for the name with the namespace (client §1.3).
Result<std::string> ProducerCore::wire_topic(std::string_view topic) const {
  std::string wire = names_.wrap(topic);
  if (auto r = check_topic(wire); !r) {
    return std::move(r).error();
  }
  return wire;
}

SendOp* ProducerCore::begin(SendForm form,
                            std::string_view topic,
                            Callback&& done,
                            const SendOptions& how,
                            std::size_t body_bytes) {
  SendOp* op = pool_.acquire();
  in_flight_.fetch_add(1, std::memory_order_acq_rel);
  bytes_in_flight_.fetch_add(body_bytes, std::memory_order_relaxed);
  op->counted_bytes = body_bytes;
  op->producer = this;
  op->keep = shared_from_this();
  op->done = std::move(done);
  op->topic = topic;
  if (!names_.empty()) {
    op->shown_topic = names_.unwrap(topic);
  }
  op->form = form;
  op->begin_ns = client_.clock().mono_ns();
  op->deadline_ns = op->begin_ns + static_cast<std::uint64_t>(how.timeout.count() > 0
                                                                  ? how.timeout.count()
                                                                  : options_.send_timeout.count()) *
                                       1'000'000;
  op->header.oneway = form == SendForm::kOneway;
  op->header.born_ms = client_.now_ms();
  op->state.store(SendOp::kActive);
  if (how.stop != nullptr) {
    op->on_stop.emplace(*how.stop, SendOp::Cancel{op});  // may cancel it at once
  }
  return op;
}

Result<void> ProducerCore::check_room(std::size_t body_bytes) const {
  if (in_flight_.load(std::memory_order_relaxed) >= options_.in_flight_max) {
    return make_error(Errc::kBusy,
                      "in_flight_max (" + std::to_string(options_.in_flight_max) +
                          ") messages wait for their answers");
  }
  const std::size_t bytes = bytes_in_flight_.load(std::memory_order_relaxed);
  if (bytes > 0 && bytes + body_bytes > options_.in_flight_max_bytes) {
    return make_error(Errc::kBusy,
                      "in_flight_max_bytes (" + std::to_string(options_.in_flight_max_bytes) +
                          "): messages of " + std::to_string(bytes) +
                          " bytes wait for their answers");
  }
  return {};
}

Result<void> ProducerCore::fill(SendOp& op, Message&& message) {
  op.id.resize(kMessageIdChars);
  client_.message_ids().next(op.header.born_ms, op.id.data());
  put_properties(op.properties, message, op.id);
  put_property(op.properties, proto::prop::kInstanceId, names_.name());
  if (auto r = check_properties_size(op.properties.size()); !r) {
    return r;
  }
  op.header.flag = message.flag;
  if (!op.extra_properties.empty()) {
    op.properties += proto::kPropertySeparator;
    op.properties += op.extra_properties;
    if (auto r = check_properties_size(op.properties.size()); !r) {
      return r;
    }
  }
  op.header.properties = op.properties;
  op.body = std::move(message.body);
  // Trap: compressed once, from the original body; attempts send the same bytes (client §4.4).
  op.header.sys_flag = compress_body(op.body, options_) | op.extra_flags;
  return {};
}

void ProducerCore::start(Message&& message,
                         Callback&& done,
                         const SendOptions& how,
                         SendForm form,
                         const SendExtras* extras) {
  Result<void> checked = check_message(message, options_.max_body_bytes);
  if (checked) {
    checked = check_options(message, how);
  }
  if (checked && stopped_.load()) {
    checked = make_error(Errc::kCancelled, "the producer is closed");
  }
  if (checked && !options_.hooks.empty()) {
    checked = run_hooks(message, extras != nullptr && extras->prepared);
  }
  if (checked && form == SendForm::kAsync) {
    checked = check_room(message.body.size());
  }
  std::string_view topic = message.topic;
  Result<std::string> wire = std::string();
  // Trap: a reply goes to a topic of the broker, which is in no namespace.
  if (checked && !names_.empty() && (extras == nullptr || !extras->reply)) {
    wire = wire_topic(message.topic);
    if (wire) {
      topic = *wire;
    } else {
      checked = std::move(wire).error();
    }
  }
  if (!checked) {
    count_failed(1);
    done(std::move(checked).error());
    return;
  }
  const bool delayed = message.delay_level > 0 || message.delay.count() > 0 || message.deliver_at;
  const bool batchable = batcher_ && !delayed && !travels_alone(message) && extras == nullptr &&
                         form != SendForm::kOneway && how.stop == nullptr &&
                         !topic.starts_with("%RETRY%");
  if (batchable && batcher_->add(topic, message, done, how, form)) {
    return;
  }
  SendOp* op = begin(form, topic, std::move(done), how, message.body.size());
  op->batchable = batchable;
  place(*op, how);
  if (extras != nullptr) {
    op->extra_properties = extras->properties;
    op->extra_flags = extras->sys_flag;
    op->header.reply = extras->reply;
    op->unconfirmed = extras->unconfirmed;
  }
  if (how.queue == nullptr && how.select != nullptr) {
    op->deferred =
        std::make_unique<SendOp::Deferred>(SendOp::Deferred{std::move(message), *how.select});
  } else if (auto r = fill(*op, std::move(message)); !r) {
    complete(op, std::move(r).error());
    return;
  }
  if (delayed) {
    launch(op);  // it has no place in the order of its queue
  } else {
    submit(op);
  }
}

void ProducerCore::submit(SendOp* op) {
  if (batcher_) {
    batcher_->submit(op);
  } else {
    launch(op);
  }
}

void ProducerCore::place(SendOp& op, const SendOptions& how) {
  op.slot = find_slot(op.topic);
  // Trap: another queue on a retry would break the order that both are for (client §4.7).
  op.fixed_queue = how.queue != nullptr || how.select != nullptr;
  op.by_key = !op.fixed_queue && !how.sharding_key.empty();
  op.sharding_key = how.sharding_key;
  if (how.queue != nullptr) {
    op.fixed_broker = how.queue->broker;
    op.header.queue_id = how.queue->id;
  }
}

void ProducerCore::launch(SendOp* op) {
  const Inside inside(*this);
  if (op->state.load() != SendOp::kActive) {
    release(op);
    return;
  }
  if (stopped_.load()) {
    // stop() may have looked before this one was active.
    complete(op, make_error(Errc::kCancelled, "the producer is closed"));
    return;
  }
  if (!op->slot) {
    resolve(op);
  } else if (op->deferred) {
    choose_by_callable(op);
  } else {
    attempt(op);
  }
}

void ProducerCore::choose_by_callable(SendOp* op) {
  const auto deferred = std::move(op->deferred);
  int index = -1;
  std::string reason = "select message queue return null";
  try {
    index = deferred->select(op->slot->queues, deferred->message);
  } catch (const std::exception& e) {
    reason = std::string("select message queue threw exception: ") + e.what();
  } catch (...) {
    reason = "select message queue threw exception";
  }
  if (index < 0 || static_cast<std::size_t>(index) >= op->slot->queues.size()) {
    complete(op, make_error(Errc::kInvalidArgument, std::move(reason)));
    return;
  }
  const Queue& queue = op->slot->queues[static_cast<std::size_t>(index)];
  op->fixed_broker = queue.broker;
  op->header.queue_id = queue.id;
  if (!op->header.batch) {  // the entries of a batch are written already
    if (auto r = fill(*op, std::move(deferred->message)); !r) {
      complete(op, std::move(r).error());
      return;
    }
  }
  attempt(op);
}

Result<Receipt> ProducerCore::send(Message&& message,
                                   const SendOptions& how,
                                   const SendExtras* extras) {
  return wait_for_receipt([&](Callback done) {
    start(std::move(message), std::move(done), how, SendForm::kBlocking, extras);
  });
}

Result<void> ProducerCore::send_oneway(Message message, const SendOptions& how) {
  const auto start_it = [&](Callback done) {
    start(std::move(message), std::move(done), how, SendForm::kOneway);
  };
  Result<Receipt> r = Receipt();
  if (!may_wait()) {
    // It may need a route, which cannot be waited for here: only what fails at once is told.
    auto told = std::make_shared<std::promise<Result<Receipt>>>();
    auto future = told->get_future();
    start_it([told](Result<Receipt> result) { told->set_value(std::move(result)); });
    if (future.wait_for(std::chrono::seconds(0)) == std::future_status::ready) {
      r = future.get();
    }
  } else {
    r = wait_for_receipt(start_it);
  }
  if (!r) {
    return std::move(r).error();
  }
  return {};
}

Result<Receipt> ProducerCore::send_raw(RawMessage raw) {
  return wait_for_receipt([&](Callback done) {
    if (stopped_.load()) {
      done(make_error(Errc::kCancelled, "the producer is closed"));
      return;
    }
    SendOp* op = begin(SendForm::kBlocking, raw.topic, std::move(done), {}, raw.body.size());
    op->slot = find_slot(op->topic);
    op->id = std::move(raw.id);
    op->properties = std::move(raw.properties);
    op->body = std::move(raw.body);
    op->header.properties = op->properties;
    op->header.sys_flag = raw.sys_flag;
    op->header.flag = raw.flag;
    op->header.reconsume_times = raw.reconsume_times;
    op->header.max_reconsume_times = raw.max_reconsume_times;
    launch(op);
  });
}

Result<std::vector<Queue>> ProducerCore::queues(std::string_view topic) {
  auto wire = wire_topic(topic);
  if (!wire) {
    return std::move(wire).error();
  }
  auto info = client_.routes().resolve_blocking(
      *wire, options_.create_topic_key, options_.default_topic_queues);
  if (!info) {
    return std::move(info).error();
  }
  std::vector<Queue> out;
  for (std::size_t i = 0; i < (*info)->publish.size(); ++i) {
    out.push_back(names_.unwrap((*info)->queue_at(i)));
  }
  return out;
}

}  // namespace tenon::sdk::detail

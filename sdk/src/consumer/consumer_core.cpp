// Life of a consumer; its parts are in rebalance.cpp, offsets.cpp, pull_loop.cpp and consume.cpp.
#include "consumer/consumer_core.h"

#include "client/errors.h"
#include "consumer/orderly.h"
#include "consumer/poller.h"
#include "message/validate.h"

#include "tenon/base/log.h"
#include "tenon/proto/bodies_admin.h"

#include <algorithm>
#include <cstdlib>

namespace tenon::sdk::detail {
namespace {

constexpr std::int64_t kDenialSlackMs = 2'000;

/// Any other failure of a route query leaves the topic to be found later.
bool ends_subscribing(const Result<TopicInfoPtr>& route) {
  return !route && (route.error().is(Errc::kNoNameServer) || is_access_denied(route.error()));
}

template <class T>
Result<void> in_range(const char* name, T value, T low, T high) {
  if (value < low || value > high) {
    return make_error(
        Errc::kInvalidArgument,
        std::string(name) + " must be " + std::to_string(low) + " to " + std::to_string(high));
  }
  return {};
}

/// Such a consumer has nowhere to set a failed message aside without losing it or its order.
bool retries_in_place(const PushConsumerOptions& o, bool orderly) {
  return orderly || o.mode == GroupMode::kBroadcasting;
}

int attempts_of(const PushConsumerOptions& o, bool orderly) {
  constexpr int kDefaultAttempts = 16;
  if (o.max_attempts != 0) {
    return o.max_attempts;
  }
  return retries_in_place(o, orderly) ? -1 : kDefaultAttempts;
}

Result<void> check(const PushConsumerOptions& o, bool orderly) {
  if (!retries_in_place(o, orderly) || o.max_attempts != -1) {
    if (auto r = in_range<int>("max_attempts", o.max_attempts, 1, 1'000'000); !r) {
      return r;
    }
  }
  if (auto r = check_group(o.group); !r) {
    return r;
  }
  if (o.group == "DEFAULT_CONSUMER") {
    return make_error(Errc::kInvalidArgument,
                      "consumerGroup can not equal DEFAULT_CONSUMER, please specify another one.");
  }
  if (o.subscriptions.empty()) {
    return make_error(Errc::kInvalidArgument, "subscriptions must name at least one topic");
  }
  for (const auto& [topic, subscription] : o.subscriptions) {
    if (auto r = check_topic(topic); !r) {
      return r;
    }
  }
  for (auto&& r :
       {in_range<std::size_t>("threads", o.threads, 1, 1000),
        in_range<std::size_t>("batch_max", o.batch_max, 1, 1024),
        in_range<std::size_t>("pull_batch", o.pull_batch, 1, 1024),
        in_range<std::size_t>("cached_max_messages", o.cached_max_messages, 1, 65535),
        in_range<std::size_t>("cached_max_mib", o.cached_max_mib, 1, 1024),
        in_range<std::int64_t>("cached_max_span", o.cached_max_span, 1, 65535),
        in_range<std::int64_t>("pull_interval", o.pull_interval.count(), 0, 65535),
        in_range<std::int64_t>("offset_interval", o.offset_interval.count(), 10, 24 * 3600 * 1000),
        in_range<std::int64_t>(
            "rebalance_interval", o.rebalance_interval.count(), 10, 24 * 3600 * 1000),
        in_range<std::int64_t>(
            "consume_timeout", o.consume_timeout.count(), 1000, std::int64_t{24} * 3600 * 1000)}) {
    if (!r) {
      return r;
    }
  }
  return {};
}

/// From here on everything has the names that servers use.
void wrap(const NameSpace& names, PushConsumerOptions& o) {
  if (names.empty()) {
    return;
  }
  o.group = names.wrap(o.group);
  std::map<std::string, Subscription> wrapped;
  for (auto& [topic, what] : o.subscriptions) {
    wrapped.emplace(names.wrap(topic), std::move(what));
  }
  o.subscriptions = std::move(wrapped);
}

std::string offset_root(const PushConsumerOptions& o) {
  if (!o.local_offset_dir.empty()) {
    return o.local_offset_dir;
  }
  // NOLINTNEXTLINE(concurrency-mt-unsafe) nobody changes the environment of a running program
  const char* home = std::getenv("HOME");
  return std::string(home == nullptr ? "." : home) + "/.rocketmq_offsets";
}

}  // namespace

void QueueState::advance(std::int64_t offset) noexcept {
  std::int64_t now = memory_offset.load(std::memory_order_relaxed);
  while (offset > now && !memory_offset.compare_exchange_weak(now, offset)) {
  }
}

tenon::Result<proto::SubscriptionData> subscription_data(std::string_view topic,
                                                         const Subscription& what) {
  if (what.kind.empty()) {
    return tenon::Error{tenon::Errc::kInvalid, "the kind of a subscription must not be empty"};
  }
  return proto::build_subscription(topic, what.expression, what.kind);
}

void filter_by_tag(const std::vector<std::string>& tags, std::vector<MessageView>& messages) {
  if (tags.empty()) {
    return;
  }
  std::erase_if(messages, [&](const MessageView& m) {
    return std::find(tags.begin(), tags.end(), m.tag()) == tags.end();
  });
}

Result<std::shared_ptr<ConsumerCore>> ConsumerCore::create(ClientCore& client,
                                                           PushConsumerOptions options,
                                                           Listeners listeners) {
  const bool orderly = static_cast<bool>(listeners.orderly);
  options.max_attempts = attempts_of(options, orderly);
  wrap(client.names(), options);
  if (auto r = check(options, orderly); !r) {
    return std::move(r).error();
  }
  std::shared_ptr<ConsumerCore> made(
      new ConsumerCore(client, std::move(options), std::move(listeners)));
  if (orderly) {
    made->orderly_ = std::make_unique<Orderly>(*made);
  }
  if (auto r = made->set_up(); !r) {
    return std::move(r).error();
  }
  return made;
}

Result<std::shared_ptr<ConsumerCore>> ConsumerCore::create_pull(ClientCore& client,
                                                                PullConsumerOptions options) {
  PushConsumerOptions o;
  o.group = std::move(options.group);
  o.subscriptions = std::move(options.subscriptions);
  o.start = options.start;
  o.mode = options.mode;
  o.allocator = std::move(options.allocator);
  o.allocator_options = std::move(options.allocator_options);
  o.allocate = std::move(options.allocate);
  o.pull_batch = options.pull_batch;
  o.batch_max = options.poll_max;
  o.cached_max_messages = options.cached_max_messages;
  o.cached_max_mib = options.cached_max_mib;
  o.offset_interval = options.commit_interval;
  o.rebalance_interval = options.rebalance_interval;
  o.pull_error_delay = options.pull_error_delay;
  o.local_offset_dir = std::move(options.local_offset_dir);
  o.hooks = std::move(options.hooks);
  o.queues_changed = std::move(options.queues_changed);
  o.max_attempts = attempts_of(o, false);
  wrap(client.names(), o);
  PushConsumerOptions checked = o;
  checked.subscriptions.try_emplace("any");  // none is fine: queues may be assigned
  if (auto r = check(checked, false); !r) {
    return std::move(r).error();
  }
  std::shared_ptr<ConsumerCore> made(new ConsumerCore(client, std::move(o), Listeners()));
  Poller::Options how;
  how.poll_max = options.poll_max;
  how.auto_commit = options.auto_commit;
  how.commit_interval = options.commit_interval;
  made->poller_ = std::make_unique<Poller>(*made, how);
  if (auto r = made->set_up(); !r) {
    return std::move(r).error();
  }
  return made;
}

Result<void> ConsumerCore::set_allocator() {
  if (options_.allocate) {
    allocator_ = allocator_of(options_.allocate, client_.names());
    return {};
  }
  const bool own = !options_.allocator.empty() || !options_.allocator_options.empty();
  auto made = client_.plugins().allocator(
      own ? options_.allocator : client_.options().allocator,
      own ? options_.allocator_options : client_.options().allocator_options);
  if (!made) {
    return std::move(made).error();
  }
  allocator_ = std::move(*made);
  return {};
}

Result<void> ConsumerCore::replace_allocator(const std::string& name, const std::string& options) {
  auto made = client_.plugins().allocator(name, options, Plugins::Files::kLookAgain);
  if (!made) {
    return std::move(made).error();
  }
  std::shared_ptr<Allocator> other = std::move(*made);
  {
    const std::scoped_lock lock(allocator_mutex_);
    allocator_.swap(other);
  }
  client_.wake_rebalance();
  return {};
}

std::shared_ptr<Allocator> ConsumerCore::allocator() const {
  const std::scoped_lock lock(allocator_mutex_);
  return allocator_;
}

/// What all kinds of consumers need.
Result<void> ConsumerCore::set_up() {
  if (!clustering() && client_.options().instance_name.empty()) {
    // Trap: the offset file lies in a folder named after the client id; a new id at every start
    // would forget all offsets (client §1.2).
    return make_error(Errc::kInvalidArgument,
                      "a broadcasting consumer needs ClientOptions::instance_name, which names its "
                      "offset file");
  }
  if (auto r = set_allocator(); !r) {
    return r;
  }
  if (auto r = add_subscriptions(); !r) {
    return r;
  }
  if (!clustering()) {
    local_ = std::make_unique<LocalOffsets>(offset_root(options_), client_.id(), options_.group);
    if (auto r = local_->load(); !r) {
      return r;
    }
  }
  pool_ = std::make_shared<ListenerPool>(
      options_.threads,
      options_.batch_max,
      client_.options().executor,
      [this](const std::shared_ptr<void>& context, std::span<const MessageView> slice) {
        consume(std::static_pointer_cast<QueueState>(context), slice);
      },
      client_.timers());
  return {};
}

ConsumerCore::ConsumerCore(ClientCore& client, PushConsumerOptions options, Listeners listeners)
    : client_(client),
      options_(std::move(options)),
      shown_group_(client.names().unwrap(options_.group)),
      listeners_(std::move(listeners)),
      started_ms_(client.now_ms()) {}

ConsumerCore::~ConsumerCore() = default;

ConsumerCore::SubscriptionPtr ConsumerCore::subscription(std::string_view topic) const {
  const std::scoped_lock lock(mutex_);
  const auto it = subscriptions_.find(topic);
  return it == subscriptions_.end() ? nullptr : it->second;
}

std::vector<ConsumerCore::SubscriptionPtr> ConsumerCore::subscriptions() const {
  const std::scoped_lock lock(mutex_);
  std::vector<SubscriptionPtr> out;
  for (const auto& [topic, subscription] : subscriptions_) {
    out.push_back(subscription);
  }
  return out;
}

Result<void> ConsumerCore::add_subscription(const std::string& topic, const Subscription& what) {
  auto data = subscription_data(topic, what);
  if (data.has_error()) {
    return from_base(data.error(), Errc::kInvalidArgument);
  }
  auto state = std::make_shared<SubscriptionState>();
  state->data = std::move(data).value();
  state->tags.assign(state->data.tags.begin(), state->data.tags.end());
  const std::scoped_lock lock(mutex_);
  SubscriptionPtr& slot = subscriptions_[topic];
  // Trap: milliseconds, and increasing; a broker keeps the subscription with the higher version
  // (client §2.7).
  state->version.store(slot ? std::max(client_.now_ms(), slot->version.load() + 1)
                            : client_.now_ms());
  slot = std::move(state);
  return {};
}

Result<void> ConsumerCore::add_subscriptions() {
  for (const auto& [topic, what] : options_.subscriptions) {
    if (auto r = add_subscription(topic, what); !r) {
      return r;
    }
  }
  if (clustering() && !poller_) {
    return add_subscription("%RETRY%" + options_.group, Subscription());
  }
  return {};
}

/// A broker says whether it understands a SQL text, before anything is started (spec: client §2.7).
Result<void> ConsumerCore::check_sql(const SubscriptionState& subscription) {
  const TopicInfoPtr info = client_.routes().cached(subscription.data.topic);
  if (subscription.data.expression_type == "TAG" || !info || info->brokers.empty()) {
    return {};
  }
  proto::CheckClientBody body;
  body.client_id = client_.id();
  body.group = options_.group;
  body.subscription = subscription.data;
  proto::Command c = make_request(proto::RequestCode::kCheckClientConfig);
  c.body = proto::encode(body);
  const std::string address = client_.routes().address(info->brokers.front().name, 0, false);
  auto r = client_.calls().ask_ok(address, std::move(c), client_.options().api_timeout);
  if (!r) {
    return std::move(r).error();
  }
  return {};
}

/// After a heartbeat and a route query. A heartbeat names all groups of the client, so a broker that
/// has denied it is asked about this group and topic alone.
Result<void> ConsumerCore::check_access(const std::string& topic) {
  const TopicInfoPtr info = client_.routes().cached(topic);
  if (!info || info->from_template) {
    return {};
  }
  for (const TopicInfo::Broker& broker : info->brokers) {
    if (!client_.events().is_denied_by(broker.master)) {
      continue;
    }
    proto::Command c =
        queue_request(proto::RequestCode::kQueryConsumerOffset, {topic, broker.name, 0});
    c.set("consumerGroup", options_.group);
    auto r = client_.calls().ask_ok(broker.master, std::move(c), client_.options().api_timeout);
    if (!r && is_access_denied(r.error())) {
      return about(std::move(r).error(), shown_group_, client_.names().unwrap(topic));
    }
  }
  return {};
}

/// Tells the brokers of subscriptions whose routes were just looked up.
Result<void> ConsumerCore::join(const std::vector<std::string>& topics) {
  client_.heartbeat_blocking();
  for (const std::string& topic : topics) {
    if (auto r = check_access(topic); !r) {
      return r;
    }
    commit_ends(topic);
  }
  return {};
}

void ConsumerCore::report(EventKind kind, std::string_view topic, Error error) {
  std::string server = error.broker;
  client_.events().report({.kind = kind,
                           .group = shown_group_,
                           .topic = client_.names().unwrap(topic),
                           .server = std::move(server),
                           .error = std::move(error)});
}

bool ConsumerCore::note_denial(std::string_view topic, const Error& error) {
  const bool missing = error.response == proto::ResponseCode::kSubscriptionGroupNotExist;
  if (!missing && !is_access_denied(error)) {
    return false;
  }
  {
    const std::scoped_lock lock(mutex_);
    denial_ = about(error, shown_group_, client_.names().unwrap(topic));
    denied_until_ms_ = client_.steady_ms() + options_.pull_error_delay.count() + kDenialSlackMs;
  }
  report(missing ? EventKind::kGroupMissing : EventKind::kAccessDenied, topic, error);
  return true;
}

Result<void> ConsumerCore::recent_denial() const {
  const std::scoped_lock lock(mutex_);
  return client_.steady_ms() < denied_until_ms_ ? Result<void>(denial_) : Result<void>();
}

Result<void> ConsumerCore::start() {
  std::vector<std::string> topics;
  for (const SubscriptionPtr& s : subscriptions()) {
    topics.push_back(s->data.topic);
    // A topic that does not exist yet is no error: it is found when it does.
    auto r = client_.routes().fetch_blocking(s->data.topic);
    if (ends_subscribing(r)) {
      return std::move(r).error();
    }
    if (auto checked = check_sql(*s); !checked) {
      return checked;
    }
  }
  if (auto r = join(topics); !r) {
    return r;
  }
  start_timers();
  client_.wake_rebalance();
  return {};
}

Result<void> ConsumerCore::subscribe(std::string_view topic, const Subscription& what) {
  if (client_.on_own_thread()) {
    return make_error(Errc::kInvalidArgument, "subscribe() blocks: not on an I/O thread");
  }
  if (poller_ && poller_->assigns()) {
    return make_error(Errc::kConflict, "Subscribe and assign are mutually exclusive.");
  }
  const std::string name = client_.names().wrap(topic);
  if (auto r = check_topic(name); !r) {
    return r;
  }
  const SubscriptionPtr before = subscription(name);
  if (auto r = add_subscription(name, what); !r) {
    return r;
  }
  auto route = client_.routes().fetch_blocking(name);
  Result<void> checked = check_sql(*subscription(name));
  if (ends_subscribing(route)) {
    checked = std::move(route).error();
  }
  if (checked) {
    checked = join(before ? std::vector<std::string>() : std::vector{name});
  }
  if (!checked) {
    client_.heartbeat_soon();  // the last one may have named the subscription
    const std::scoped_lock lock(mutex_);
    if (before) {
      subscriptions_[name] = before;
    } else {
      subscriptions_.erase(name);
    }
    return checked;
  }
  client_.wake_rebalance();
  return {};
}

Result<void> ConsumerCore::unsubscribe(std::string_view topic) {
  if (client_.on_own_thread()) {
    return make_error(Errc::kInvalidArgument, "unsubscribe() blocks: not on an I/O thread");
  }
  {
    const std::scoped_lock lock(mutex_);
    const auto it = subscriptions_.find(client_.names().wrap(topic));
    if (it == subscriptions_.end()) {
      return make_error(Errc::kNotFound, "not subscribed: " + std::string(topic));
    }
    subscriptions_.erase(it);
  }
  client_.heartbeat_blocking();
  client_.wake_rebalance();
  return {};
}

void ConsumerCore::start_timers() {
  const std::weak_ptr<ConsumerCore> weak = weak_from_this();
  const auto every = [&](std::chrono::milliseconds period, auto fn) {
    timers_.push_back(client_.timers().add(
        period,
        [weak, fn] {
          if (const auto self = weak.lock()) {
            fn(*self);
          }
        },
        period));
  };
  every(options_.offset_interval, [](ConsumerCore& c) { c.persist_all(); });
  if (!orderly_ && !poller_ && clustering()) {
    every(options_.consume_timeout, [](ConsumerCore& c) {
      // Sends back, which blocks: not on the timer thread. Nor on the pool, whose threads may all be
      // in such calls.
      c.expiry_.post([&c] { c.clean_expired(); });
    });
  } else if (orderly_ && clustering()) {
    every(Orderly::kRenewal, [](ConsumerCore& c) { c.orderly_->renew(); });
  }
  every(options_.rebalance_interval, [](ConsumerCore& c) { c.client_.wake_rebalance(); });
}

void ConsumerCore::collect_topics(std::set<std::string>& out) const {
  for (const SubscriptionPtr& s : subscriptions()) {
    out.insert(s->data.topic);
  }
}

proto::ConsumerData ConsumerCore::heartbeat_data() const {
  proto::ConsumerData data;
  data.group = options_.group;
  if (poller_) {
    data.consume_type = proto::ConsumeType::kActively;
  }
  data.message_model =
      clustering() ? proto::MessageModel::kClustering : proto::MessageModel::kBroadcasting;
  data.consume_from_where = proto::ConsumeFromWhere::kLastOffset;
  if (std::holds_alternative<FromFirst>(options_.start)) {
    data.consume_from_where = proto::ConsumeFromWhere::kFirstOffset;
  } else if (starts_at_time()) {
    data.consume_from_where = proto::ConsumeFromWhere::kTimestamp;
  }
  for (const SubscriptionPtr& s : subscriptions()) {
    data.subscriptions.push_back(s->data);
    data.subscriptions.back().sub_version = s->version.load();
  }
  return data;
}

std::vector<QueueStatePtr> ConsumerCore::states() const {
  const std::scoped_lock lock(mutex_);
  std::vector<QueueStatePtr> out;
  out.reserve(owned_.size());
  for (const auto& [queue, state] : owned_) {
    out.push_back(state);
  }
  return out;
}

std::vector<Queue> ConsumerCore::owned() const {
  std::vector<Queue> out;
  for (const QueueStatePtr& state : states()) {
    out.push_back(client_.names().unwrap(state->queue));
  }
  return out;
}

void ConsumerCore::resume() {
  paused_.store(false);
  client_.wake_rebalance();
}

bool ConsumerCore::drain(std::chrono::milliseconds limit) {
  closing_.store(true);
  // The pool is idle also while suspended queues wait for their time. A queue that is in a call now
  // is closed by its own listener: it does not go on before that returns.
  const auto waits = [this](bool also_in_call) {
    const std::vector<QueueStatePtr> all = states();
    return orderly_ && std::any_of(all.begin(), all.end(), [&](const QueueStatePtr& state) {
             return state->cache.waiting() > 0 && (also_in_call || !state->in_call->load());
           });
  };
  return pool_->drain(limit, [&] { return !waits(false); }) && !waits(true);
}

Result<void> ConsumerCore::close() {
  Result<void> before = poller_ ? poller_->before_stop() : Result<void>();
  if (!poller_ && !drain(options_.drain_on_close)) {
    before = make_error(
        Errc::kTimeout,
        "messages of group " + shown_group_ + " were left when the time of close() was over");
  }
  Result<void> committed = commit_and_stop();
  return committed ? before : committed;
}

void ConsumerCore::stop() {
  static_cast<void>(commit_and_stop().has_value());  // a failure has become an event
}

Result<void> ConsumerCore::commit_and_stop() {
  const bool first = !stopped_.exchange(true);
  closing_.store(true);
  hooks_.close();
  if (poller_) {
    poller_->on_messages();  // wakes a waiting poll()
  }
  pool_->stop();
  expiry_.stop();
  if (!first) {
    return {};  // nothing of the program runs any more; the other caller does the rest
  }
  for (const Scheduler::Id timer : timers_) {
    client_.timers().cancel(timer);
  }
  std::vector<QueueStatePtr> last;
  {
    const std::scoped_lock lock(mutex_);
    for (const auto& [queue, state] : owned_) {
      last.push_back(state);
    }
    owned_.clear();
  }
  // Trap: committed after the last listener ended and before the group is left: the others read the
  // offsets at once (client §5.16).
  Result<void> committed = commit_all(last);
  if (orderly_ && clustering()) {
    orderly_->unlock(last, true);
  }
  for (const QueueStatePtr& state : last) {
    state->dropped.store(true);
    state->cache.clear();
  }
  client_.remove_consumer(options_.group);
  client_.unregister({}, options_.group);
  return committed;
}

}  // namespace tenon::sdk::detail

#include "producer/transaction_core.h"

#include "client/errors.h"
#include "client/guarded_hook.h"
#include "client/trace.h"
#include "message/message_text.h"

#include "tenon/base/log.h"
#include "tenon/proto/message.h"
#include "tenon/proto/properties.h"

#include <algorithm>

namespace tenon::sdk::detail {
namespace {

constexpr std::size_t kThreadsMax = 64;
/// A transaction that takes longer may have been checked back, so its commit waits for the verdict.
constexpr std::int64_t kQuickTransactionMs = 500;

void log_not_ended(std::string_view group, const Receipt& half) {
  log_warn("sdk",
           "transaction not ended, the broker will ask group={} topic={} id={}",
           group,
           half.queue.topic,
           half.id);
}

std::int64_t wire_state(TxState state) noexcept {
  switch (state) {
    case TxState::kCommit:
      return proto::sys_flag::kTransactionCommit;
    case TxState::kRollback:
      return proto::sys_flag::kTransactionRollback;
    case TxState::kUnknown:
      break;
  }
  return 0;
}

/// A send whose local transaction runs later. Calls back exactly once, also if it never does.
struct Pending {
  Pending(Message m, TransactionProducer::Callback d)
      : message(std::move(m)),
        done(std::move(d)) {}
  ~Pending() {
    if (!called) {
      Error e = make_error(Errc::kCancelled, "the producer was closed");
      e.outcome_unknown = true;
      call(std::move(e));
    }
  }
  Pending(const Pending&) = delete;
  Pending& operator=(const Pending&) = delete;
  void call(Result<TransactionReceipt> r) {
    called = true;
    try {
      done(std::move(r));
    } catch (...) {
      log_error("sdk", "a send callback threw");
    }
  }
  Message message;
  TransactionProducer::Callback done;
  bool called = false;
};

}  // namespace

Result<std::shared_ptr<TransactionCore>> TransactionCore::create(ClientCore& client,
                                                                 TransactionOptions options,
                                                                 Execute execute,
                                                                 CheckListener check) {
  if (options.threads == 0 || options.threads > kThreadsMax) {
    return make_error(Errc::kInvalidArgument, "threads must be 1 to 64");
  }
  if (options.first_check_after.count() < 0) {
    return make_error(Errc::kInvalidArgument, "first_check_after must not be negative");
  }
  auto producer = ProducerCore::create(client, options.producer);
  if (!producer) {
    return std::move(producer).error();
  }
  std::shared_ptr<TransactionCore> made(
      new TransactionCore(client, std::move(options), std::move(execute), std::move(check)));
  made->producer_ = std::move(*producer);
  made->shown_group_ = client.names().unwrap(made->group());
  made->pool_ = std::make_shared<ListenerPool>(
      made->options_.threads,
      1,
      Executor(),
      [](const std::shared_ptr<void>&, std::span<const MessageView>) {},
      client.timers());
  return made;
}

TransactionCore::TransactionCore(ClientCore& client,
                                 TransactionOptions options,
                                 Execute execute,
                                 CheckListener check)
    : client_(client),
      options_(std::move(options)),
      execute_(std::move(execute)),
      check_(std::move(check)) {}

Result<void> TransactionCore::check_sendable_half(const Message& m) const {
  // Trap: a broker would drop the delay silently (client §4.13).
  if (m.delay_level != 0 || m.delay.count() != 0 || m.deliver_at) {
    return make_error(Errc::kInvalidArgument, "a transactional message cannot be delayed");
  }
  return {};
}

SendExtras TransactionCore::extras() const {
  SendExtras out;
  put_property(out.properties, proto::prop::kTransactionPrepared, "true");
  put_property(out.properties, proto::prop::kProducerGroup, group());
  if (options_.first_check_after.count() > 0) {
    put_property(out.properties,
                 "CHECK_IMMUNITY_TIME_IN_SECONDS",
                 std::to_string(options_.first_check_after.count()));
  }
  out.sys_flag = proto::sys_flag::kTransactionPrepared;
  out.unconfirmed = std::make_shared<Receipt>();
  return out;
}

std::shared_ptr<TransactionCore::Running> TransactionCore::begin_running() {
  std::unique_lock lock(mutex_);
  const auto entry = running_.insert(
      running_.end(),
      Running{.since_ms = client_.now_ms(), .since_steady_ms = client_.steady_ms()});
  lock.unlock();
  return {&*entry, [self = shared_from_this(), entry](Running* /*running*/) {
            const std::scoped_lock guard(self->mutex_);
            self->running_.erase(entry);
          }};
}

void TransactionCore::name_running(Running& running, const Receipt& half) {
  const std::scoped_lock lock(mutex_);
  running.id = half.id;
}

/// A check can overtake the receipt, so a send without one stands for every message born since.
bool TransactionCore::is_running(const MessageView& half) {
  const std::string id = half.id();
  const auto born = half.born_time().time_since_epoch();
  const std::scoped_lock lock(mutex_);
  return std::ranges::any_of(running_, [&](const Running& r) {
    return r.id.empty() ? born >= std::chrono::milliseconds(r.since_ms) : r.id == id;
  });
}

Result<TransactionReceipt> TransactionCore::send(Message message, const SendOptions& how) {
  if (auto r = check_sendable_half(message); !r) {
    return std::move(r).error();
  }
  const SendExtras extra = extras();
  const auto running = begin_running();
  auto half = producer_->send(Message(message), how, &extra);
  if (!half) {
    if (half.error().is(Errc::kUnconfirmed)) {
      roll_back(message, *extra.unconfirmed);
    }
    return std::move(half).error();
  }
  name_running(*running, *half);
  return finish(message, std::move(*half), *running);
}

void TransactionCore::start(Message message,
                            TransactionProducer::Callback done,
                            const SendOptions& how) {
  if (auto r = check_sendable_half(message); !r) {
    done(std::move(r).error());
    return;
  }
  auto pending = std::make_shared<Pending>(message, std::move(done));
  const SendExtras extra = extras();
  producer_->start(
      std::move(message),
      [self = shared_from_this(),
       pending,
       running = begin_running(),
       unconfirmed = extra.unconfirmed](Result<Receipt> half) {
        if (half) {
          self->name_running(*running, *half);
          self->post([self, pending, receipt = std::move(*half), running]() mutable {
            pending->call(self->finish(pending->message, std::move(receipt), *running));
          });
        } else if (half.error().is(Errc::kUnconfirmed)) {
          self->post([self, pending, unconfirmed, error = std::move(half).error()] {
            self->roll_back(pending->message, *unconfirmed);
            pending->call(error);
          });
        } else {
          pending->call(std::move(half).error());
        }
      },
      how,
      SendForm::kAsync,
      &extra);
}

/// The local transaction may block, and on_end is promised its thread.
void TransactionCore::post(std::function<void()> work) {
  waiting_.fetch_add(1);
  const bool posted = pool_->post([self = shared_from_this(), work = std::move(work)] {
    self->waiting_.fetch_sub(1);
    work();
  });
  if (!posted) {
    waiting_.fetch_sub(1);
  }
}

/// Or a check-back could commit it, once the program has repeated the transaction.
void TransactionCore::roll_back(const Message& message, const Receipt& half) {
  make_known(message.topic);
  if (auto end = announce_end(message, half, TxState::kRollback, {})) {
    tell(half, std::move(*end));
  }
}

Result<TransactionReceipt> TransactionCore::finish(const Message& message,
                                                   Receipt half,
                                                   const Running& running) {
  make_known(message.topic);
  TransactionReceipt out;
  std::string remark;
  try {
    out.local = execute_(message, half);
  } catch (const std::exception& e) {
    remark = std::string("executeLocalTransactionBranch exception: ") + e.what();
  } catch (...) {
    remark = "executeLocalTransactionBranch exception";
  }
  if (!remark.empty()) {
    log_warn("sdk",
             "execute() threw, the broker will ask group={} topic={} id={} what=\"{}\"",
             shown_group_,
             message.topic,
             half.id,
             remark);
  }
  if (auto end = announce_end(message, half, out.local, remark)) {
    if (out.local != TxState::kCommit) {
      tell(half, std::move(*end));
    } else if (auto confirmed = commit(half, std::move(*end), running); !confirmed) {
      return std::move(confirmed).error();
    }
  }
  out.send = std::move(half);
  return out;
}

/// The brokers of a topic have to know this group before they ask it.
void TransactionCore::make_known(const std::string& topic) {
  bool fresh = false;
  {
    const std::scoped_lock lock(mutex_);
    fresh = known_topics_.insert(topic).second;
  }
  if (fresh) {
    client_.heartbeat_soon();
  }
}

proto::Command TransactionCore::end_request(TxState state) const {
  proto::Command c = make_request(proto::RequestCode::kEndTransaction);
  c.set("producerGroup", group());
  c.set("commitOrRollback", wire_state(state));
  return c;
}

std::string TransactionCore::master_of(const Receipt& half) const {
  return client_.routes().address(half.queue.broker, 0, true);
}

std::optional<proto::Command> TransactionCore::announce_end(const Message& message,
                                                            const Receipt& half,
                                                            TxState state,
                                                            const std::string& remark) {
  const auto id = proto::parse_offset_message_id(half.offset_id);
  if (id.has_error()) {
    log_not_ended(shown_group_, half);
    return std::nullopt;
  }
  proto::Command c = end_request(state);
  c.set("tranStateTableOffset", half.queue_offset);
  c.set("commitLogOffset", id.value().phys_offset);
  c.set("fromTransactionCheck", std::string_view("false"));
  c.set("msgId", half.id);
  if (!half.transaction_id.empty()) {
    c.set("transactionId", half.transaction_id);
  }
  c.set("topic", client_.names().wrap(half.queue.topic));
  c.set("bname", half.queue.broker);
  c.remark = remark;
  std::string keys;
  for (const std::string& key : message.keys) {
    keys += (keys.empty() ? "" : " ") + key;
  }
  TransactionEnd told;
  told.group = shown_group_;
  told.topic = half.queue.topic;
  told.id = half.id;
  told.transaction_id = half.transaction_id;
  told.tag = message.tag;
  told.keys = keys;
  told.broker = half.queue.broker;
  told.state = state;
  see(told, trace_log().get(), master_of(half), half.region);
  return c;
}

/// Waits for nothing: a lost request is made up for by a check-back.
void TransactionCore::tell(const Receipt& half, proto::Command end) {
  const std::string address = master_of(half);
  if (address.empty()) {
    log_not_ended(shown_group_, half);
  } else {
    client_.calls().oneway(address, std::move(end));
  }
}

Result<void> TransactionCore::commit(const Receipt& half,
                                     proto::Command request,
                                     const Running& running) {
  const Queue& queue = half.queue;
  auto report = [&events = client_.events(), group = shown_group_, queue, id = half.id](
                    const Result<void>& r) {
    if (!r) {
      events.report(
          {EventKind::kTransactionUnconfirmed, group, queue.topic, id, queue.broker, r.error()});
    }
  };
  if (client_.steady_ms() - running.since_steady_ms < kQuickTransactionMs) {
    commits_->start(queue, std::move(request), std::move(report));
    return {};
  }
  Result<void> verdict;
  // Transactions that have queued behind a commit that waited in vain do not each wait as well.
  if (commits_->has_timed_out_since(queue.broker, running.since_steady_ms)) {
    commits_->start(queue, std::move(request), std::move(report));
    verdict = make_error(Errc::kTimeout, "the commit is not confirmed yet", queue.broker);
  } else {
    verdict = wait_for<void>(
        [&](Commits::Done done) { commits_->start(queue, std::move(request), std::move(done)); });
  }
  if (verdict) {
    return {};
  }
  Error error = about(std::move(verdict).error(), shown_group_, queue.topic, half.id);
  error.outcome_unknown = true;  // execute() has run: programs must not take it for not sent
  return error;
}

std::shared_ptr<TraceLog> TransactionCore::trace_log() const {
  Tracer* const tracer = client_.tracer();
  return tracer == nullptr ? nullptr : tracer->log;
}

void TransactionCore::see(const TransactionEnd& end,
                          TraceLog* log,
                          std::string_view address,
                          std::string_view region) const {
  if (log != nullptr && log->traces(end.topic)) {
    log->ended(end, address, region);
  }
  if (options_.on_end) {
    guarded_hook([&] { options_.on_end(end); });
  }
}

void TransactionCore::on_check(Check check, std::function<void(proto::Command)> answer) {
  if (waiting_.load() >= options_.waiting_max) {
    log_warn("sdk", "transaction check dropped, too many are waiting group={}", group());
    return;
  }
  waiting_.fetch_add(1);
  auto shared = std::make_shared<Check>(std::move(check));
  const bool posted = pool_->post([self = shared_from_this(), shared, answer = std::move(answer)] {
    self->waiting_.fetch_sub(1);
    if (self->is_running(shared->message)) {
      return;  // its end tells the broker, which otherwise asks again
    }
    const auto log = self->trace_log();  // check() may end the producer
    TxState state = TxState::kUnknown;
    std::string remark;
    try {
      state = self->check_(shared->message);
    } catch (const std::exception& e) {
      remark = std::string("checkLocalTransactionState Exception: ") + e.what();
    } catch (...) {
      remark = "checkLocalTransactionState Exception";
    }
    proto::Command c = self->end_request(state);
    c.set("tranStateTableOffset", shared->table_offset);
    c.set("commitLogOffset", shared->log_offset);
    c.set("fromTransactionCheck", std::string_view("true"));
    const auto unique = shared->message.property(proto::prop::kUniqKey);
    c.set("msgId", unique ? *unique : std::string_view(shared->message_id));
    c.set("transactionId", shared->transaction_id);
    c.set("topic", self->client_.names().wrap(shared->message.topic()));
    c.set("bname", shared->message.broker());
    c.remark = remark;
    const MessageView& m = shared->message;
    const std::string id = m.id();
    if (!remark.empty()) {
      log_warn("sdk",
               "check() threw, the broker will ask again group={} topic={} id={} what=\"{}\"",
               self->shown_group_,
               m.topic(),
               id,
               remark);
    }
    TransactionEnd told;
    told.group = self->shown_group_;
    told.topic = m.topic();
    told.id = id;
    told.transaction_id = shared->transaction_id;
    told.tag = m.tag();
    told.keys = m.keys();
    told.broker = m.broker();
    told.state = state;
    told.from_check = true;
    self->see(told, log.get(), m.store_host(), m.property(proto::prop::kMsgRegion).value_or(""));
    answer(std::move(c));
  });
  if (!posted) {
    waiting_.fetch_sub(1);
  }
}

bool TransactionCore::drain(std::chrono::milliseconds limit) {
  const auto end = std::chrono::steady_clock::now() + limit;
  const bool sent = producer_->drain(limit);  // then everything is in the pool
  const auto left = [end] {
    return std::max(std::chrono::duration_cast<std::chrono::milliseconds>(
                        end - std::chrono::steady_clock::now()),
                    std::chrono::milliseconds(0));
  };
  return pool_->drain(left()) && commits_->drain(left()) && sent;
}

void TransactionCore::stop() {
  if (stopped_.exchange(true)) {
    pool_->stop();  // waits for local transactions and checks, as the other caller does
    return;
  }
  producer_->stop();
  commits_->stop();
  pool_->stop();
  if (!on_own_thread()) {  // the end of the client would cancel a commit whose response is on its way
    commits_->drain(client_.options().api_timeout);
  }
  client_.remove_producer(group());
  client_.unregister(group(), {});
}

}  // namespace tenon::sdk::detail

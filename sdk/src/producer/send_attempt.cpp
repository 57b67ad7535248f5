// Attempts of a send: queue choice, request, answer, retry (spec: client §4.4 to §4.8).
#include "client/blocking.h"
#include "client/errors.h"
#include "client/trace.h"
#include "producer/producer_core.h"

#include "tenon/base/endian.h"
#include "tenon/base/hex.h"
#include "tenon/base/log.h"
#include "tenon/proto/divided_batch.h"
#include "tenon/proto/inner_batch.h"
#include "tenon/proto/properties.h"

#include <algorithm>
#include <utility>

namespace tenon::sdk::detail {
namespace {

constexpr std::int64_t kRefreshMaxMs = 1'000;

std::uint32_t outcome_of(const Error& e) noexcept {
  // plug-in ABI §14: 1 timeout, 2 connect failed, 3 broker refused
  if (e.response >= 0) {
    return 3;
  }
  return e.is(Errc::kTimeout) ? 1 : 2;
}

/// The ids of so many messages whose positions follow each other, joined by commas.
std::string counted_ids(std::string_view first, std::size_t count) {
  const auto parsed = proto::parse_offset_message_id(first);
  if (parsed.has_error()) {
    return {};
  }
  std::string all(count * (first.size() + 1) - 1, ',');
  auto position = static_cast<std::uint64_t>(parsed.value().phys_offset);
  for (char* at = all.data(); count-- > 0; at += count > 0 ? 1 : 0, ++position) {
    at += first.copy(at, first.size());
    put_hex32(at - 16, static_cast<std::uint32_t>(position >> 32));
    put_hex32(at - 8, static_cast<std::uint32_t>(position));
  }
  return all;
}

}  // namespace

std::int64_t ProducerCore::remaining_ms(const SendOp& op) const noexcept {
  const std::uint64_t now = client_.clock().mono_ns();
  return now >= op.deadline_ns ? 0 : static_cast<std::int64_t>((op.deadline_ns - now) / 1'000'000);
}

const std::string& ProducerCore::broker_name(const SendOp& op) const noexcept {
  static const std::string none;
  return op.slot && op.broker < op.slot->info->brokers.size()
             ? op.slot->info->brokers[op.broker].name
             : none;
}

/// One of the two comes first: the route, or the end of the time for it. Trap: once both are under way
/// the operation may be completed and used for another message, so nothing of it is read here.
void ProducerCore::resolve(SendOp* op) {
  const std::string topic = op->topic;
  auto fired = std::make_shared<std::atomic<bool>>(false);
  const Scheduler::Id timer = client_.timers().add(
      std::chrono::milliseconds(std::max<std::int64_t>(remaining_ms(*op), 1)), [this, op, fired] {
        if (!fired->exchange(true)) {
          complete(op, make_error(Errc::kTimeout, "no route of topic " + op->topic + " in time"));
        }
      });
  client_.routes().resolve(topic,
                           options_.create_topic_key,
                           options_.default_topic_queues,
                           [this, op, fired, timer](Result<TopicInfoPtr> info) {
                             if (fired->exchange(true)) {
                               return;
                             }
                             client_.timers().cancel(timer);
                             if (!info) {
                               if (!resolve_later(op, info.error())) {
                                 complete(op, std::move(info).error());
                               }
                               return;
                             }
                             op->slot = find_slot(op->topic);
                             if (!op->slot || op->slot->info != *info) {
                               op->slot = make_slot(*info);
                             }
                             launch(op);
                           });
}

/// Before another attempt after a failed connection: maybe the route has changed.
void ProducerCore::refresh_then_attempt(SendOp* op) {
  const std::string topic = op->topic;  // as in resolve()
  auto fired = std::make_shared<std::atomic<bool>>(false);
  const std::int64_t limit = std::clamp<std::int64_t>(remaining_ms(*op) / 2, 1, kRefreshMaxMs);
  const Scheduler::Id timer =
      client_.timers().add(std::chrono::milliseconds(limit), [this, op, fired] {
        if (!fired->exchange(true)) {
          attempt(op);
        }
      });
  client_.routes().fetch(topic, [this, op, fired, timer](Result<TopicInfoPtr> info) {
    if (fired->exchange(true)) {
      return;
    }
    client_.timers().cancel(timer);
    if (info && op->slot->info != *info) {
      make_slot(*info);
    }
    attempt(op);
  });
}

bool ProducerCore::choose_fixed(SendOp& op) {
  const auto& brokers = op.slot->info->brokers;
  for (std::size_t i = 0; i < brokers.size(); ++i) {
    if (brokers[i].name == op.fixed_broker) {
      op.broker = static_cast<std::uint32_t>(i);
      return true;
    }
  }
  return false;
}

/// @return an index out of range: there is no selector plug-in, or it leaves the choice to us
std::size_t ProducerCore::ask_selector(const SendOp& op) const {
  if (!op.slot->plugin_set) {
    return SIZE_MAX;
  }
  tenon_select how{};
  how.size = sizeof how;
  how.attempt = static_cast<std::uint32_t>(op.attempts - 1);
  how.last_broker = host::abi_str(op.last_broker);
  how.sharding_key = host::abi_str(op.sharding_key);
  how.properties = {reinterpret_cast<const std::uint8_t*>(op.properties.data()),
                    op.properties.size()};
  how.body_bytes = static_cast<std::uint32_t>(op.body.size());
  how.flags = op.form == SendForm::kOneway ? TENON_SELECT_ONE_WAY : 0;
  return static_cast<std::size_t>(
      (op.by_key ? op.slot->keyed_set : op.slot->plugin_set)->select(how));
}

bool ProducerCore::choose_queue(SendOp& op) {
  if (std::exchange(op.turn, SendOp::Turn::kNone) == SendOp::Turn::kPlaced && choose_fixed(op)) {
    return true;
  }
  if (op.fixed_queue) {
    return choose_fixed(op);
  }
  const TopicInfo& info = *op.slot->info;
  const std::vector<TopicInfo::PublishQueue>& queues = op.by_key ? info.keyed : info.publish;
  if (queues.empty()) {
    return false;
  }
  std::size_t index = ask_selector(op);
  if (index < queues.size()) {
    // as the plug-in says
  } else if (op.by_key) {
    index = static_cast<std::size_t>(hash_queue(op.sharding_key, queues.size()));
  } else if (faults_) {
    index = faults_->pick(info, op.slot->counter, client_.clock().mono_ns());
  } else {
    index = pick_round_robin(info, op.slot->counter, op.last_broker);
  }
  op.broker = queues[index].broker;
  // Trap: a retry on another broker uses that broker's queue id and name (client §4.7, D10).
  op.header.queue_id = queues[index].id;
  return true;
}

void ProducerCore::attempt(SendOp* op) {
  const Inside inside(*this);
  if (op->state.load() != SendOp::kActive) {
    release(op);
    return;
  }
  if (op->turn == SendOp::Turn::kUnplaced && batcher_->place(op)) {
    return;
  }
  op->unknown_before = op->outcome_unknown;
  if (op->attempts > 0) {
    if (TopicSlotPtr newer = find_slot(op->topic)) {
      op->slot = std::move(newer);
    }
  }
  const std::int64_t remaining = remaining_ms(*op);
  if (remaining < 1) {
    Error e = op->absence
                  ? *op->absence
                  : make_error(Errc::kTimeout, "sendDefaultImpl call timeout", op->last_broker);
    e.outcome_unknown = op->outcome_unknown;
    complete(op, std::move(e));
    return;
  }
  ++op->attempts;
  op->may_switch = false;
  if (!choose_queue(*op)) {
    on_failure(op,
               make_error(Errc::kBrokerNotExist,
                          "The broker[" + op->fixed_broker + "] not exist",
                          op->fixed_broker));
    return;
  }
  const TopicInfo::Broker& broker = op->slot->info->brokers[op->broker];
  if (broker.master.empty()) {
    on_missing_master(op, broker);
    return;
  }
  if (observed_.load(std::memory_order_relaxed)) {
    see_begin(*op);
  }
  op->may_switch = may_switch(*op, remaining);
  if (faults_ || op->slot->plugin_set || op->seen) {  // who asks how long it took
    op->attempt_ns = client_.clock().mono_ns();
  }
  op->outcome_unknown = true;
  if (op->state.load() != SendOp::kActive) {
    release(op);  // stop() has said that nothing was sent, so nothing is
    return;
  }
  if (op->form == SendForm::kOneway) {
    write_oneway(op, broker.master);
  } else {
    write_call(op, broker.master, remaining);
  }
}

void ProducerCore::write_call(SendOp* op, const std::string& address, std::int64_t timeout_ms) {
  auto call = &net::RpcClient::call_here;
  // The host of a master may be gone without a word, while its successor is there.
  const std::chrono::milliseconds switch_after = client_.options().switch_after;
  const bool impatient =
      op->may_switch || (op->slot->info->brokers[op->broker].replicated &&
                         timeout_ms > (switch_after + 4 * Failover::kPause).count());
  // Nobody waits for a trace; in a line, this thread may be sending for another.
  if (op->form != SendForm::kBlocking || batcher_ || on_own_thread() ||
      options_.group == TraceLog::kGroup) {
    call = &net::RpcClient::call;
  }
  (client_.rpc().*call)(
      address,
      [op](std::string& out, std::int32_t opaque) {
        encode_send(
            out, opaque, op->slot->heads[op->broker], op->header, as_bytes(op->wire_body()));
      },
      std::chrono::milliseconds(timeout_ms),
      [op](tenon::Result<net::RpcAnswer> answer) {
        op->producer->on_answer(op, std::move(answer));
      },
      lane_,
      impatient ? switch_after : std::chrono::milliseconds(0));
}

int ProducerCore::attempts_max(const SendOp& op) const noexcept {
  return 1 + op.excused +
         (op.form == SendForm::kBlocking ? options_.retries : options_.retries_async);
}

/// Whether this attempt is to give up soon without a connection: nothing is written yet, so another
/// broker is as good. The last one waits for all the time that is left.
bool ProducerCore::may_switch(const SendOp& op, std::int64_t remaining) const noexcept {
  const std::int64_t wait_ms = client_.options().switch_after.count();
  return wait_ms > 0 && wait_ms < remaining && op.slot->several_brokers && !op.fixed_queue &&
         !op.by_key && op.attempts < attempts_max(op);
}

void ProducerCore::write_oneway(SendOp* op, const std::string& address) {
  const net::RpcEncoder encode = [op](std::string& out, std::int32_t opaque) {
    encode_send(out, opaque, op->slot->heads[op->broker], op->header, as_bytes(op->body));
  };
  if (!op->may_switch) {
    client_.rpc().oneway(address, encode, lane_);
    on_oneway(op, net::RpcAnswer{});
    return;
  }
  Callback done;
  if (!let_go(op, done)) {
    return;
  }
  Receipt receipt;
  receipt.id = op->id;
  receipt.queue = {op->topic, broker_name(*op), op->header.queue_id};
  // Trap: once it is handed over the operation may be completed and used for another message.
  client_.rpc().oneway_within(
      address,
      encode,
      client_.options().switch_after,
      [op](tenon::Result<net::RpcAnswer> written) {
        op->producer->on_oneway(op, std::move(written));
      },
      lane_);
  run_callback(std::move(done), std::move(receipt));
}

/// The caller of a one-way send does not wait for a connection. @param done  has to be called; empty
/// after another attempt. @return false: the caller has been told, the operation is gone
bool ProducerCore::let_go(SendOp* op, Callback& done) {
  std::uint8_t expected = SendOp::kActive;
  if (!op->state.compare_exchange_strong(expected, SendOp::kCompleting)) {
    release(op);
    return false;
  }
  done = std::move(op->done);
  op->told = true;
  op->on_stop.reset();  // it is sent, as far as the program knows; cancel() has nothing to wait for
  op->state.store(SendOp::kActive);
  if (stopped_.load()) {
    // stop() may have looked meanwhile, or take the operation back now: without `done`.
    const Error closed = make_error(Errc::kCancelled, "the producer is closed");
    complete(op, closed);
    run_callback(std::move(done), closed);
    return false;
  }
  return true;
}

void ProducerCore::on_oneway(SendOp* op, tenon::Result<net::RpcAnswer> written) {
  const Inside inside(*this);
  if (op->state.load() != SendOp::kActive) {
    release(op);
    return;
  }
  if (written.has_error()) {
    on_failure(op, from_call(written.error(), broker_name(*op)));
    return;
  }
  Receipt receipt;
  receipt.id = op->id;
  receipt.queue = {op->topic, broker_name(*op), op->header.queue_id};
  Result<Receipt> result(std::move(receipt));
  see_end(*op, result, nullptr);
  complete(op, std::move(result));
}

void ProducerCore::on_answer(SendOp* op, tenon::Result<net::RpcAnswer> answer) {
  const Inside inside(*this);  // hooks see the answer
  if (op->state.load() != SendOp::kActive) {
    release(op);
    return;
  }
  if (answer.has_error()) {
    on_failure(op, from_call(answer.error(), broker_name(*op)));
    return;
  }
  on_response(op, *answer.value().command);
}

void ProducerCore::on_response(SendOp* op, const proto::CommandView& response) {
  const bool traced =
      op->seen && tracer_ != nullptr && response.field(proto::prop::kTraceSwitch) != "false";
  if (response.code != proto::ResponseCode::kSuccess) {
    Error error = from_send_answer(response.code, response.remark, broker_name(*op));
    if (error.is(Errc::kUnconfirmed)) {
      const Result<Receipt> stored(make_receipt(*op, response));
      see_end(*op, error, traced ? &stored : nullptr);
      if (op->unconfirmed) {
        *op->unconfirmed = *stored;
      }
    }
    on_failure(op, std::move(error));
    return;
  }
  report(*op, 0);
  if (op->batch) {
    op->batch->offered = response.field(proto::kBatchCodecsField).has_value();
  }
  Result<Receipt> result(make_receipt(*op, response));
  see_end(*op, result, traced ? &result : nullptr);
  complete(op, std::move(result));
}

Receipt ProducerCore::make_receipt(const SendOp& op, const proto::CommandView& response) const {
  Receipt r{.id = op.id,
            .offset_id = std::string(response.field("msgId").value_or("")),
            .queue = {shown_topic(op), broker_name(op), op.header.queue_id}};
  for (const proto::Field& f : response.fields) {
    if (f.key == "queueId") {
      r.queue.id = proto::parse_int(f.value).value_or(r.queue.id);
    } else if (f.key == "queueOffset") {
      r.queue_offset = proto::parse_long(f.value).value_or(-1);
    } else if (f.key == "transactionId") {
      r.transaction_id = f.value;
    } else if (f.key == "MSG_REGION") {
      r.region = f.value;
    } else if (f.key == "recallHandle") {
      r.recall_handle = f.value;
    } else if (f.key == proto::kInnerBatchField && op.batch) {
      r.offset_id = counted_ids(response.field("msgId").value_or(""), op.batch->size());
    }
  }
  if (op.batch && response.field(proto::kDividedBatchField)) {
    r.queue.id = -1;
    r.queue_offset = -1;
  }
  return r;
}

void ProducerCore::report(const SendOp& op, std::uint32_t outcome) {
  if (faults_) {
    const std::uint64_t now = client_.clock().mono_ns();
    faults_->update(broker_name(op), (now - op.attempt_ns) / 1'000'000, outcome != 0, now);
  }
  if (!op.slot || !op.slot->plugin_set) {
    return;
  }
  tenon_send_report r{};
  r.broker = host::abi_str(broker_name(op));
  r.latency_ms =
      static_cast<std::uint32_t>((client_.clock().mono_ns() - op.attempt_ns) / 1'000'000);
  r.outcome = outcome;
  r.queue_id = static_cast<std::uint32_t>(op.header.queue_id);
  op.slot->plugin_set->plugin().report(r);
}

void ProducerCore::on_failure(SendOp* op, Error error) {
  op->unpack();
  const bool replicated = op->slot && at_replicated(*op);
  // Trap: this is also the response of a leader that was deposed with the message in its log.
  if (replicated && error.response == proto::ResponseCode::kSystemError) {
    error.outcome_unknown = true;
  }
  op->outcome_unknown = op->unknown_before || error.outcome_unknown;
  const std::string& name = broker_name(*op);
  if (op->attempts > 0 && op->slot) {
    report(*op, outcome_of(error));
    if (op->excused == 0 || op->brokers_sent.find(name) == std::string::npos) {
      op->brokers_sent += (op->brokers_sent.empty() ? "" : ", ") + name;
    }
  }
  if (op->seen) {
    see_end(*op, error, nullptr);
  }
  // While retries are left for other brokers, the send tries those first.
  const bool waits = replicated || (!op->may_switch && finds_broker_away(*op, error));
  if (waits && follow_master(op, error)) {
    return;
  }
  RetryRules rules;
  rules.form = op->form;
  rules.fixed_queue = op->fixed_queue || op->by_key;
  rules.attempts_max = attempts_max(*op);
  rules.retry_busy = options_.retry_busy;
  rules.retry_unconfirmed = options_.retry_not_stored_ok;
  rules.may_switch = op->may_switch;
  if (should_retry(rules, error, op->attempts, remaining_ms(*op))) {
    op->last_broker = name;
    if (error.is(Errc::kConnect) && op->may_switch) {
      client_.failover().watch(op->topic);  // for the sends to come
      attempt(op);
    } else if (error.is(Errc::kConnect) || error.response == proto::ResponseCode::kTopicNotExist ||
               error.response == proto::ResponseCode::kNoPermission) {
      refresh_then_attempt(op);
    } else {
      attempt(op);
    }
    return;
  }
  if (op->attempts > 1) {
    const std::uint64_t cost = (client_.clock().mono_ns() - op->begin_ns) / 1'000'000;
    error.remark += " (Send [" + std::to_string(op->attempts) + "] times, still failed, cost [" +
                    std::to_string(cost) + "]ms, Topic: " + shown_topic(*op) + ", BrokersSent: [" +
                    op->brokers_sent + "])";
  }
  error.outcome_unknown = op->outcome_unknown;
  if (op->told) {
    log_warn("sdk", "one-way message dropped topic={} reason=\"{}\"", op->topic, error.text());
  }
  complete(op, std::move(error));
}

}  // namespace tenon::sdk::detail

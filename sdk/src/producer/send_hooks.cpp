// What sees the attempts of a send: hooks of the program and the trace (spec: client §4.15, §4.16).
#include "client/client_core.h"
#include "client/errors.h"
#include "client/guarded_hook.h"
#include "client/trace.h"
#include "message/validate.h"
#include "producer/producer_core.h"

#include "tenon/proto/properties.h"

#include <algorithm>

namespace tenon::sdk::detail {
namespace {

std::string_view send_property(std::string_view properties, std::string_view name) {
  return proto::find_property(properties, name).value_or(std::string_view());
}

SendKind kind_of_send(const SendOp& op) {
  if ((op.extra_flags & proto::sys_flag::kTransactionPrepared) != 0) {
    return SendKind::kHalf;
  }
  for (const std::string_view name : {proto::prop::kDelay,
                                      std::string_view("TIMER_DELAY_MS"),
                                      std::string_view("TIMER_DELIVER_MS")}) {
    if (!send_property(op.properties, name).empty()) {
      return SendKind::kDelayed;
    }
  }
  return SendKind::kNormal;
}

/// A compressed batch has no size for each message, so the whole counts with its first.
std::size_t sent_body_bytes(const SendOp& op, std::size_t index) {
  if (!op.batch) {
    return op.body.size() - op.framing_bytes;
  }
  if (op.body.empty()) {
    return op.batch->part(index).body.size();
  }
  return index == 0 ? op.body.size() : 0;
}

}  // namespace

bool ProducerCore::adds_properties() const noexcept {
  return std::ranges::any_of(options_.hooks,
                             [](const SendHook& hook) { return hook.properties != nullptr; });
}

void ProducerCore::add_properties(Message& message) const {
  for (const SendHook& hook : options_.hooks) {
    if (!hook.properties) {
      continue;
    }
    guarded_hook([&] {
      std::map<std::string, std::string> added;
      hook.properties(message, added);
      std::erase_if(added, [](const auto& property) { return is_blank(property.second); });
      message.properties.merge(added);
    });
  }
}

Result<void> ProducerCore::run_hooks(Message& message, bool prepared) const {
  if (!prepared && adds_properties()) {
    add_properties(message);
    if (auto r = check_message(message, options_.max_body_bytes); !r) {
      return r;
    }
  }
  return check_hooks(message);
}

void ProducerCore::count_sends() noexcept {
  counting_.store(true);
  observed_.store(true);
}

void ProducerCore::count_failed(std::size_t sends) {
  if (counting_.load(std::memory_order_relaxed)) {
    counters_.failed(sends);
  }
}

ProducerStatistics ProducerCore::statistics() const {
  ProducerStatistics out = counters_.snapshot();
  out.group = shown_group_;
  out.in_flight = in_flight_.load();
  out.in_flight_bytes = bytes_in_flight_.load();
  return out;
}

Result<void> ProducerCore::check_hooks(const Message& message) const {
  for (const SendHook& hook : options_.hooks) {
    if (!hook.check) {
      continue;
    }
    std::string thrown = "a hook threw";
    try {
      if (auto r = hook.check(message); !r) {
        return r;
      }
      continue;
    } catch (const std::exception& e) {
      thrown = std::string("a hook threw: ") + e.what();
    } catch (...) {
    }
    return make_error(Errc::kInvalidArgument, std::move(thrown));
  }
  return {};
}

/// @param index  of the message in an automatic batch
SendAttempt ProducerCore::seen_attempt(const SendOp& op, std::size_t index) const {
  const BatchPart message =
      op.batch ? op.batch->part(index)
               : BatchPart{.id = op.id, .body = op.body, .properties = op.properties};
  SendAttempt out;
  const TopicInfo::Broker& broker = op.slot->info->brokers[op.broker];
  out.group = shown_group_;
  out.topic = shown_topic(op);
  out.id = message.id;
  out.tag = send_property(message.properties, proto::prop::kTags);
  out.keys = send_property(message.properties, proto::prop::kKeys);
  out.body = message.body;
  out.broker = broker.name;
  out.address = broker.master;
  out.queue_id = op.header.queue_id;
  out.number = op.attempts;
  out.oneway = op.form == SendForm::kOneway;
  out.kind = kind_of_send(op);
  return out;
}

void ProducerCore::see_begin(SendOp& op) {
  op.seen = true;
  op.seen_ms = client_.now_ms();
  op.attempt_ns = client_.clock().mono_ns();
  if (op.batch) {
    op.batch->attempts = op.attempts;
  }
  for (std::size_t i = 0; i < (op.batch ? op.batch->size() : 1); ++i) {
    const SendAttempt attempt = seen_attempt(op, i);
    for (const SendHook& hook : options_.hooks) {
      if (hook.before) {
        guarded_hook([&] { hook.before(attempt); });
      }
    }
  }
}

void ProducerCore::see_end(SendOp& op,
                           const Result<Receipt>& result,
                           const Result<Receipt>* traced) {
  if (!std::exchange(op.seen, false)) {
    return;
  }
  if (!op.batch) {
    see_result(op, 0, result, traced);
    return;
  }
  Result<Receipt> own = Receipt();
  Result<Receipt> own_traced = Receipt();
  for (std::size_t i = 0; i < op.batch->size(); ++i) {
    op.batch->result_of(i, result, own);
    if (traced != nullptr) {
      op.batch->result_of(i, *traced, own_traced);
    }
    see_result(op, i, own, traced != nullptr ? &own_traced : nullptr);
  }
}

void ProducerCore::see_result(const SendOp& op,
                              std::size_t index,
                              const Result<Receipt>& result,
                              const Result<Receipt>* traced) {
  SendAttempt attempt = seen_attempt(op, index);
  attempt.cost = std::chrono::milliseconds((client_.clock().mono_ns() - op.attempt_ns) / 1'000'000);
  if (result && counting_.load(std::memory_order_relaxed)) {
    counters_.stored(1 + static_cast<std::size_t>(std::ranges::count(attempt.id, ',')),
                     sent_body_bytes(op, index),
                     std::chrono::microseconds((client_.clock().mono_ns() - op.begin_ns) / 1'000));
  }
  // Trap: a send that ended in an error leaves no record, unless it is only unconfirmed (client §4.16).
  if (traced != nullptr && tracer_->log->traces(attempt.topic)) {
    tracer_->log->sent(op.seen_ms, attempt, **traced, result.has_value());
  }
  for (const SendHook& hook : options_.hooks) {
    if (hook.after) {
      guarded_hook([&] { hook.after(attempt, result); });
    }
  }
}

}  // namespace tenon::sdk::detail

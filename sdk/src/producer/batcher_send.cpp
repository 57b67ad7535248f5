// How batches leave their lines, and how their messages hear of the result.
#include "client/errors.h"
#include "message/message_text.h"
#include "producer/batcher.h"
#include "producer/producer_core.h"

#include "tenon/proto/codes.h"
#include "tenon/proto/properties.h"
#include "tenon/proto/remark_kind.h"

#include <algorithm>
#include <chrono>
#include <utility>

namespace tenon::sdk::detail {
namespace {

constexpr std::uint64_t kSlowRequestNs = 1'000'000;

/// Code 1 is also how brokers say that they are busy, and how access control rejects.
bool is_about_all_sends(std::string_view remark) noexcept {
  const proto::RemarkKind kind = proto::remark_kind(remark);
  return kind == proto::RemarkKind::kOverloaded || proto::denies(kind);
}

/// Whether the broker may take a part of a batch that has ended so.
bool may_concern_one_message(const Error& error) noexcept {
  using Code = proto::ResponseCode;
  if (error.response == Code::kSystemError) {  // also what Java brokers say of some sizes
    return !error.outcome_unknown && !is_about_all_sends(error.remark);
  }
  return error.is(Errc::kRefused) && error.response != Code::kSystemBusy &&
         error.response != Code::kNoPermission && error.response != Code::kServiceNotAvailable &&
         error.response != Code::kTopicNotExist;
}

}  // namespace

/// The callbacks of a batch while a thread runs them. If one of them ends the producer, the others
/// must run before that returns.
struct Batcher::Delivery {
  const Batcher* owner = nullptr;
  AutoBatch& batch;
  const Result<Receipt>& whole;
  std::size_t next = 0;
  Delivery* outer = nullptr;
  static thread_local Delivery* top;

  static void run(const Batcher* of, AutoBatch& messages, const Result<Receipt>& result) {
    Delivery delivery{.owner = of, .batch = messages, .whole = result, .outer = top};
    top = &delivery;
    delivery.run_rest();
    top = delivery.outer;
  }

  void run_rest() {
    Result<Receipt> result = Receipt();
    while (next < batch.size()) {
      batch.complete(next++, whole, result);
    }
  }
};

thread_local Batcher::Delivery* Batcher::Delivery::top = nullptr;

/// Of the first batch that waits.
bool Batcher::may_overtake(const SendLine& line) const noexcept {
  const std::shared_ptr<AutoBatch>& batch = line.waiting.front().batch;
  return line.in_flight < requests_per_queue_ && batch && !batch->kind.fixed_queue;
}

bool Batcher::is_ready(const SendLine& line) const noexcept {
  if (line.waiting.empty()) {
    return false;
  }
  const SendLine::Waiting& first = line.waiting.front();
  if (line.in_flight > 0) {
    const bool complete = !first.open || line.waiting.size() > 1;
    return ((line.pipelined || may_overtake(line)) && complete) ||
           (line.behind && first.late_ns <= core_.client_.clock().mono_ns());
  }
  return first.due_ns == 0 || !first.open || line.waiting.size() > 1 || flushing_ > 0 ||
         has_grown(*first.batch) || first.due_ns <= core_.client_.clock().mono_ns();
}

void Batcher::advance_if_ready(SendLine& line, std::unique_lock<std::mutex>& lock) {
  const bool ready = !line.advancing && is_ready(line);
  lock.unlock();
  if (ready) {
    advance(line);
  }
}

/// A loop, so that requests that fail at once do not nest.
void Batcher::advance(SendLine& line) {
  const ProducerCore::Inside inside(core_);  // first, or stop() would not see what is taken out
  std::unique_lock lock(mutex_);
  if (std::exchange(line.advancing, true)) {
    return;
  }
  while (is_ready(line)) {
    line.pipelined = line.in_flight > 0 && (line.pipelined || !may_overtake(line));
    const SendLine::Waiting next = std::move(line.waiting.front());
    line.waiting.pop_front();
    ++line.in_flight;
    if (!line.pipelined) {
      line.busy_since_ns = core_.client_.clock().mono_ns();
    }
    if (next.batch) {
      line.last_count = next.batch->size();
      line.last_bytes = next.batch->entries().size();
    }
    const bool packs = line.packs;
    lock.unlock();
    if (next.batch) {
      launch(line, next.batch, packs);
    } else {
      next.op->line = &line;
      next.op->slot = core_.find_slot(next.op->topic);
      core_.launch(next.op);
    }
    lock.lock();
  }
  line.advancing = false;
}

void Batcher::vacate(SendLine& line) {
  std::unique_lock lock(mutex_);
  const std::uint64_t now = core_.client_.clock().mono_ns();
  const std::chrono::nanoseconds timeout = core_.options_.send_timeout;
  --line.in_flight;
  line.slow = now - line.busy_since_ns >= kSlowRequestNs;
  line.behind =
      now - line.busy_since_ns > turn_wait_ns(static_cast<std::uint64_t>(timeout.count())) ||
      (!line.waiting.empty() && line.waiting.front().late_ns <= now);
  advance_if_ready(line, lock);
}

/// One operation carries the batch through attempts, retries and changes of the master.
void Batcher::launch(SendLine& line, const std::shared_ptr<AutoBatch>& batch, bool packs) {
  if (core_.stopped_.load()) {
    on_result(line, batch, make_error(Errc::kCancelled, "the producer was closed"));
    return;
  }
  SendOp* op = core_.begin(
      batch->kind.form,
      line.queue.topic,
      [this, &line, batch](Result<Receipt>&& r) { on_result(line, batch, std::move(r)); },
      {},
      0);
  core_.in_flight_.fetch_sub(1, std::memory_order_acq_rel);  // its messages count instead
  op->batch = batch;
  op->slot = core_.find_slot(op->topic);
  op->turn = SendOp::Turn::kPlaced;
  op->fixed_queue = batch->kind.fixed_queue;
  op->fixed_broker = line.queue.broker;
  op->begin_ns = batch->begin_ns;
  op->deadline_ns = batch->begin_ns + batch->kind.timeout_ns;
  op->attempts = op->excused = batch->attempts;
  op->outcome_unknown = batch->outcome_unknown;
  op->header.queue_id = line.queue.id;
  op->header.born_ms = batch->born_ms;
  op->header.sys_flag = batch->kind.sys_flag;
  op->header.batch = batch->size() > 1;
  if (op->header.batch) {
    put_property(op->properties, proto::prop::kWait, batch->kind.wait_store_ok ? "true" : "false");
    if (packs && batch->kind.sys_flag == 0) {
      static_assert(
          static_cast<int>(BatchCodec::kLz4) == static_cast<int>(proto::BatchCodec::kLz4) &&
          static_cast<int>(BatchCodec::kZstd) == static_cast<int>(proto::BatchCodec::kZstd));
      const auto codec = static_cast<proto::BatchCodec>(codec_.load());
      op->header.codec = proto::compress_batch(batch->entries(), codec, op->body)
                             ? codec
                             : proto::BatchCodec::kNone;
    }
  } else {  // an ordinary send, so that a refusal is the message's own
    const BatchPart only = batch->part(0);
    op->id = only.id;
    op->properties = only.properties;
    op->header.flag = only.flag;
  }
  op->header.properties = op->properties;
  core_.launch(op);
}

void Batcher::on_result(SendLine& line,
                        const std::shared_ptr<AutoBatch>& batch,
                        Result<Receipt>&& result) {
  if (batch->size() > 1) {
    const std::scoped_lock lock(mutex_);
    line.packs = result && batch->offered;
  }
  if (result || !split(line, *batch, result.error())) {
    if (!result && !result.error().is(Errc::kCancelled)) {
      core_.count_failed(batch->size());
    }
    deliver(batch, std::move(result));  // first: what the callbacks send makes one batch
  }
  vacate(line);
}

/// A refused batch comes again in halves, until each bad message is alone.
bool Batcher::split(SendLine& line, AutoBatch& batch, const Error& error) {
  if (batch.size() == 1 || !may_concern_one_message(error)) {
    return false;
  }
  const std::scoped_lock lock(mutex_);
  if (core_.stopped_.load()) {
    return false;
  }
  batch.outcome_unknown = error.outcome_unknown;
  line.refused_growth = line.refused_growth || has_grown(batch);
  const std::uint64_t deadline_ns = batch.begin_ns + batch.kind.timeout_ns;
  const std::uint64_t late_ns = batch.begin_ns + linger_ns_ + turn_wait_ns(batch.kind.timeout_ns);
  const auto put_back = [&](std::size_t first, std::size_t last) {
    line.waiting.push_front({.batch = std::make_shared<AutoBatch>(batch.take(first, last)),
                             .late_ns = late_ns,
                             .deadline_ns = deadline_ns});
  };
  put_back(batch.size() / 2, batch.size());
  put_back(0, batch.size() / 2);
  wake_at(std::min(late_ns, deadline_ns));
  return true;
}

/// Thread: inside.
void Batcher::deliver(const std::shared_ptr<AutoBatch>& batch, Result<Receipt>&& result) {
  core_.bytes_in_flight_.fetch_sub(batch->counted_bytes(), std::memory_order_relaxed);
  core_.in_flight_.fetch_sub(batch->size(), std::memory_order_acq_rel);
  if (batch->kind.form == SendForm::kAsync && !core_.stopped_.load() &&
      core_.client_.options().executor) {
    core_.post([this, batch, whole = std::move(result)] { Delivery::run(this, *batch, whole); });
  } else {
    Delivery::run(this, *batch, result);
  }
}

void Batcher::fail(const SendLine::Waiting& waiting, Error error) {
  if (waiting.batch) {
    error.outcome_unknown = waiting.batch->outcome_unknown;
    core_.count_failed(error.is(Errc::kCancelled) ? 0 : waiting.batch->size());
    deliver(waiting.batch, std::move(error));
  } else {
    core_.complete(waiting.op, std::move(error));
  }
}

std::vector<SendLine*> Batcher::waiting_lines() {
  std::vector<SendLine*> out;
  for (auto& [name, topic] : topics_) {
    for (auto& [queue, line] : topic.lines) {
      out.push_back(&line);
    }
    out.push_back(&topic.unrouted);
  }
  std::erase_if(out, [](const SendLine* line) { return line->waiting.empty(); });
  return out;
}

/// One timer serves all lines: for the end of a linger time, and for time-outs in a line.
void Batcher::wake_at(std::uint64_t at_ns) {
  if (at_ns >= wake_ns_) {
    return;
  }
  wake_ns_ = at_ns;
  const std::uint64_t now = std::min(core_.client_.clock().mono_ns(), at_ns);
  core_.client_.timers().add(
      std::chrono::ceil<std::chrono::milliseconds>(std::chrono::nanoseconds(at_ns - now)),
      [weak = core_.weak_from_this(), at_ns] {
        if (const auto core = weak.lock()) {
          core->batcher_->on_timer(at_ns);
        }
      });
}

void Batcher::on_timer(std::uint64_t at_ns) {
  const ProducerCore::Inside inside(core_);
  std::unique_lock lock(mutex_);
  if (at_ns != wake_ns_ || core_.stopped_.load()) {
    return;  // an earlier timer has taken its place
  }
  const std::uint64_t now = core_.client_.clock().mono_ns();
  const std::vector<SendLine*> lines = waiting_lines();
  std::vector<std::pair<const SendLine*, SendLine::Waiting>> late;
  std::uint64_t next_ns = kNever;
  for (SendLine* line : lines) {
    for (const SendLine::Waiting& waiting : line->waiting) {
      if (waiting.deadline_ns <= now) {
        late.emplace_back(line, waiting);
        continue;
      }
      for (const std::uint64_t at : {waiting.due_ns, waiting.late_ns, waiting.deadline_ns}) {
        next_ns = at > now ? std::min(next_ns, at) : next_ns;
      }
    }
    std::erase_if(line->waiting,
                  [now](const SendLine::Waiting& waiting) { return waiting.deadline_ns <= now; });
  }
  wake_ns_ = kNever;
  wake_at(next_ns);
  lock.unlock();
  for (const auto& [line, waiting] : late) {
    Error error = make_error(Errc::kTimeout, "earlier sends to the queue took all the time");
    if (waiting.batch) {  // complete() names the others
      error = about(std::move(error), core_.shown_group_, core_.names_.unwrap(line->queue.topic));
    }
    fail(waiting, std::move(error));
  }
  for (SendLine* line : lines) {
    advance(*line);
  }
}

void Batcher::begin_flush() {
  std::unique_lock lock(mutex_);
  ++flushing_;
  const std::vector<SendLine*> lines = waiting_lines();
  lock.unlock();
  for (SendLine* line : lines) {
    advance(*line);
  }
}

void Batcher::end_flush() {
  const std::scoped_lock lock(mutex_);
  --flushing_;
}

void Batcher::close() {
  const ProducerCore::Inside inside(core_);
  for (Delivery* delivery = Delivery::top; delivery != nullptr; delivery = delivery->outer) {
    if (delivery->owner == this) {
      delivery->run_rest();
    }
  }
  std::vector<SendLine::Waiting> left;
  {
    const std::scoped_lock lock(mutex_);
    for (SendLine* line : waiting_lines()) {
      left.insert(left.end(), line->waiting.begin(), line->waiting.end());
      line->waiting.clear();
    }
  }
  for (const SendLine::Waiting& waiting : left) {
    fail(waiting, make_error(Errc::kCancelled, "the producer was closed"));
  }
}

}  // namespace tenon::sdk::detail

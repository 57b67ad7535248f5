// How sends end: with a callback, on the executor if there is one, or taken back; and how a producer
// ends.
#include "client/errors.h"
#include "client/guarded_hook.h"
#include "producer/producer_core.h"

#include <chrono>
#include <thread>
#include <utility>

namespace tenon::sdk::detail {
namespace {

constexpr std::chrono::milliseconds kWaitStep{1};

// What ProducerCore::inside_ consists of: threads that are inside, those of them that wait for the
// others, and how often one came in.
constexpr std::uint64_t kThread = 1;
constexpr std::uint64_t kWaiting = 1u << 16;
constexpr std::uint64_t kEntry = 1ull << 32;

}  // namespace

thread_local ProducerCore::Inside* ProducerCore::Inside::top = nullptr;

ProducerCore::Inside::Inside(ProducerCore& core) {
  if (!is_here(core)) {
    core_ = core.shared_from_this();
    outer_ = std::exchange(top, this);
    core.inside_.fetch_add(kThread + kEntry);
  }
}

ProducerCore::Inside::~Inside() {
  if (core_) {
    top = outer_;
    core_->inside_.fetch_sub(kThread);
  }
}

bool ProducerCore::Inside::is_here(const ProducerCore& core) noexcept {
  const Inside* i = top;
  while (i != nullptr && i->core_.get() != &core) {
    i = i->outer_;
  }
  return i != nullptr;
}

/// Who is inside does not wait for others that wait, or two callbacks could not both end a producer.
bool ProducerCore::others_inside() const noexcept {
  const std::uint64_t now = inside_.load();
  return Inside::is_here(*this) ? now % kWaiting > kThread : now % kEntry > 0;
}

/// No other thread calls the program, and no callback is left for the executor.
bool ProducerCore::is_quiet() {
  const std::scoped_lock lock(posted_mutex_);  // who puts or takes a callback is inside meanwhile
  return posted_.empty() && !others_inside();
}

void ProducerCore::wait_for_others() {
  const std::uint64_t waits = Inside::is_here(*this) ? kWaiting - kThread : 0;
  inside_.fetch_add(waits);
  std::this_thread::sleep_for(kWaitStep);
  inside_.fetch_sub(waits);
}

void ProducerCore::run_callback(Callback&& done, Result<Receipt>&& result) {
  if (done) {  // the caller of a one-way send may have returned long ago
    const Inside inside(*this);
    guarded_hook([&] { done(std::move(result)); }, "a send callback");
    done.reset();
  }
}

/// For the executor or the timer thread, or for stop() if that comes first. Thread: inside.
void ProducerCore::post(Function<void()> callback) {
  {
    const std::scoped_lock lock(posted_mutex_);
    posted_.push_back(std::move(callback));
  }
  std::function<void()> task = [self = shared_from_this()] { self->run_posted(); };
  if (const Executor& executor = client_.options().executor) {
    executor(std::move(task));
  } else {
    client_.timers().add(std::chrono::milliseconds(0), std::move(task));
  }
}

/// The next one. @return false if there is none
bool ProducerCore::run_posted() {
  const Inside inside(*this);  // first, or stop() would not see who runs it
  Function<void()> callback;
  {
    const std::scoped_lock lock(posted_mutex_);
    if (posted_.empty()) {
      return false;
    }
    callback = std::move(posted_.front());
    posted_.pop_front();
  }
  guarded_hook(callback, "a callback");
  return true;
}

void ProducerCore::complete(SendOp* op, Result<Receipt>&& result) {
  const Inside inside(*this);  // first, or stop() would see neither the operation nor its callback
  std::uint8_t expected = SendOp::kActive;
  if (!op->state.compare_exchange_strong(expected, SendOp::kCompleting)) {
    release(op);  // stop() has told the caller already
    return;
  }
  Callback done = std::move(op->done);
  const bool direct = op->form != SendForm::kAsync || op->batch || !client_.options().executor;
  op->state.store(SendOp::kDone);
  release(op);
  if (direct) {
    run_callback(std::move(done), std::move(result));
  } else {
    post([done = std::move(done), result = std::move(result)]() mutable {
      done(std::move(result));
    });
  }
}

void ProducerCore::complete(SendOp* op, Error error) {
  if (!op->batch && op->state.load() == SendOp::kActive) {  // the batcher counts those of a batch
    count_failed(1);
  }
  if (!error.is(Errc::kNoRoute)) {  // that remark ends with the topic already
    const std::string_view id = op->header.batch ? std::string_view() : op->id;
    error = about(std::move(error), shown_group_, shown_topic(*op), id);
  }
  complete(op, Result<Receipt>(std::move(error)));
}

/// An operation that the program does not wait for any more. What is under way ends by itself.
std::optional<ProducerCore::Cancelled> ProducerCore::take_back(SendOp& op, const char* why) {
  std::uint8_t expected = SendOp::kActive;
  if (!op.state.compare_exchange_strong(expected, SendOp::kCompleting)) {
    return std::nullopt;
  }
  Cancelled out{std::move(op.done), make_error(Errc::kCancelled, why)};
  out.error.outcome_unknown = op.outcome_unknown.load();
  op.state.store(SendOp::kDone);
  return out;
}

void ProducerCore::cancel(SendOp* op) {
  const Inside inside(*this);  // first, as in complete()
  auto cancelled = take_back(*op, "the program has stopped the send");
  if (!cancelled) {
    return;
  }
  if (op->form == SendForm::kAsync) {
    // Not here: whoever releases the operation waits for the end of this function.
    post([done = std::move(cancelled->done), e = std::move(cancelled->error)]() mutable {
      done(std::move(e));
    });
  } else {
    run_callback(std::move(cancelled->done), std::move(cancelled->error));
  }
}

void ProducerCore::release(SendOp* op) {
  while (op->state.load(std::memory_order_acquire) == SendOp::kCompleting) {
    std::this_thread::yield();  // take_back() is taking the callback out
  }
  const std::shared_ptr<ProducerCore> keep = std::move(op->keep);
  bytes_in_flight_.fetch_sub(op->counted_bytes, std::memory_order_relaxed);
  SendLine* const line = op->line;
  const std::size_t counted = op->batch ? 0 : 1;  // the messages of a batch count themselves
  op->reset();
  op->state.store(SendOp::kFree);
  pool_.release(op);
  in_flight_.fetch_sub(counted, std::memory_order_acq_rel);
  if (line != nullptr) {
    batcher_->vacate(*line);
  }
}

void ProducerCore::cancel_all() {
  stopped_.store(true);
  std::vector<Cancelled> cancelled;
  pool_.for_each([&](SendOp& op) {
    if (auto taken = take_back(op, "the producer was closed")) {
      cancelled.push_back(std::move(*taken));
    }
  });
  for (auto& [done, error] : cancelled) {
    run_callback(std::move(done), std::move(error));
  }
  if (batcher_) {
    batcher_->close();
  }
  cancel_requests();
  while (run_posted()) {
  }
}

void ProducerCore::stop() {
  cancel_all();
  while (!is_quiet()) {
    if (!run_posted()) {
      wait_for_others();
    }
  }
}

/// Sends without an answer or requests without a reply.
bool ProducerCore::has_open() {
  const std::scoped_lock lock(requests_mutex_);
  return in_flight_.load() > 0 || !requests_.empty();
}

bool ProducerCore::drain(std::chrono::milliseconds limit) {
  if (!batcher_) {
    return wait_until_idle(limit);
  }
  batcher_->begin_flush();
  const bool idle = wait_until_idle(limit);
  batcher_->end_flush();
  return idle;
}

bool ProducerCore::wait_until_idle(std::chrono::milliseconds limit) {
  const auto end = std::chrono::steady_clock::now() + limit;
  const auto busy = [this] {
    const std::uint64_t before = inside_.load();
    return !is_quiet() || has_open() ||
           inside_.load() / kEntry != before / kEntry;  // a callback may have sent the next message
  };
  while (busy()) {
    if (std::chrono::steady_clock::now() >= end) {
      return !has_open();
    }
    wait_for_others();
  }
  return true;
}

}  // namespace tenon::sdk::detail

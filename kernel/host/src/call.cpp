#include "tenon/host/call.h"

#include "crash_report.h"
#include "thread_calls.h"

#include "tenon/base/escape.h"
#include "tenon/base/log.h"

#include <algorithm>
#include <bit>
#include <csignal>
#include <functional>
#include <mutex>
#include <set>
#include <string>
#include <utility>

namespace tenon::host {
namespace {

/// Fast calls are timed at this distance; a prime, so that functions that take turns are all met.
constexpr std::uint64_t kTimedEvery = 61;
/// From here on reading the clock costs nothing in comparison.
constexpr std::chrono::nanoseconds kSlowCall{10'000};
constexpr std::size_t kSignalStackBytes = std::size_t{64} * 1024;
/// A client may cause a failure with each request, so later ones are logged ever more rarely.
constexpr std::uint64_t kFailuresAllLogged = 16;
constexpr std::chrono::minutes kQuietBeforeLoggedAgain{1};
constexpr std::size_t kFailureTextMaxBytes = 256;

std::atomic<bool> recording{false};
std::atomic<ThreadCalls*> all_threads{nullptr};
thread_local ThreadCalls* own_calls = nullptr;
thread_local const Call* innermost_call = nullptr;
thread_local bool thread_ended = false;

ThreadCalls* take_thread_calls() {
  for (ThreadCalls* calls = all_threads.load(); calls != nullptr; calls = calls->next) {
    if (!calls->taken.exchange(true)) {
      return calls;
    }
  }
  auto* calls = new ThreadCalls;  // lives as long as the process
  calls->next = all_threads.load();
  while (!all_threads.compare_exchange_weak(calls->next, calls)) {
  }
  return calls;
}

class ThreadRegistration {
 public:
  ThreadRegistration() {
    own_calls = take_thread_calls();
    stack_t stack{};
    if (::sigaltstack(nullptr, &stack) != 0 || (stack.ss_flags & SS_DISABLE) == 0) {
      return;  // a sanitizer has set one
    }
    if (own_calls->signal_stack == nullptr) {
      own_calls->signal_stack.reset(new std::byte[kSignalStackBytes]);  // untouched: costs no page
    }
    stack = {};
    stack.ss_sp = own_calls->signal_stack.get();
    stack.ss_size = kSignalStackBytes;
    has_stack_ = ::sigaltstack(&stack, nullptr) == 0;
  }
  ~ThreadRegistration() {
    // Only exit() gets here from inside a call, and it does so before it runs any handler.
    if (own_calls->place().plugin != nullptr) {
      report_exit();
    }
    if (has_stack_) {
      stack_t none{};
      none.ss_flags = SS_DISABLE;
      ::sigaltstack(&none, nullptr);
    }
    own_calls->taken.store(false);
    own_calls = nullptr;
    thread_ended = true;
  }
  ThreadRegistration(const ThreadRegistration&) = delete;
  ThreadRegistration& operator=(const ThreadRegistration&) = delete;

 private:
  bool has_stack_ = false;
};

void show_place(ThreadCalls& thread, const Call::Place& place) noexcept {
  constexpr auto kOrder = std::memory_order_release;
  thread.number.store(place.number, kOrder);
  thread.budget.store(place.budget, kOrder);
  thread.function.store(place.function, kOrder);
  thread.plugin.store(place.plugin, kOrder);
}

std::size_t thread_number() noexcept {
  static std::atomic<std::size_t> last{0};
  thread_local std::size_t own = 0;
  if (own == 0) {
    own = last.fetch_add(1, std::memory_order_relaxed) + 1;
  }
  return own;
}

}  // namespace

void record_calls() noexcept {
  recording.store(true);
}

const ThreadCalls* first_thread_calls() noexcept {
  return all_threads.load();
}

const ThreadCalls* own_thread_calls() noexcept {
  return own_calls;
}

const char* lasting_text(std::string_view text) {
  static auto* const mutex = new std::mutex;
  static auto* const texts = new std::set<std::string, std::less<>>;
  const std::scoped_lock lock(*mutex);
  return texts->emplace(text).first->c_str();
}

CallTotals CallMeter::totals() const noexcept {
  CallTotals sum;
  for (const Shard& shard : shards_) {
    sum.calls += shard.calls.load(std::memory_order_relaxed);
    sum.errors += shard.errors.load(std::memory_order_relaxed);
    sum.time_ns += shard.time_ns.load(std::memory_order_relaxed);
  }
  const std::scoped_lock lock(failures_mutex_);
  sum.errors += failures_.count;
  return sum;
}

CallFailures CallMeter::failures() const {
  const std::scoped_lock lock(failures_mutex_);
  return failures_;
}

void CallMeter::note_failure(std::string_view function, std::string_view reason) noexcept {
  if (innermost_call != nullptr && innermost_call->plugin_ == plugin_) {
    innermost_call->failed_ = true;
    function = function.empty() ? innermost_call->function_ : function;
  }
  const std::scoped_lock lock(failures_mutex_);
  const auto before = std::exchange(failures_.at, std::chrono::steady_clock::now());
  const std::uint64_t count = ++failures_.count;
  failures_.function = function.empty() ? "a function" : function.substr(0, kFailureTextMaxBytes);
  failures_.reason = reason.substr(0, kFailureTextMaxBytes);
  if (count <= kFailuresAllLogged || std::has_single_bit(count) ||
      failures_.at - before > kQuietBeforeLoggedAgain) {
    log_error("host",
              "a plug-in has failed plugin={} function={} reason={} failures={}",
              plugin_,
              failures_.function,
              quote_text(failures_.reason),
              count);
  }
}

void Call::fail(std::string_view reason) const noexcept {
  if (!std::exchange(failed_, true) && meter_ != nullptr) {
    meter_->note_failure(function_, reason);
  }
}

void Call::count_error(tenon_status status, const tenon_error* error) const noexcept {
  if (status == TENON_INTERNAL || status == TENON_NOMEM) {
    fail(error != nullptr && error->len > 0 && error->cap > 0
             ? std::string_view(error->buf, std::min(error->len, error->cap - 1))
             : "it has given no reason");
  } else if (!failed_) {
    shard_->errors.fetch_add(1, std::memory_order_relaxed);
  }
}

Call::Call(CallMeter* meter, const char* function) noexcept
    : meter_(meter) {
  if (meter == nullptr) {
    return;
  }
  enter(meter->plugin_, function, kRequestBudget);
  shard_ = &meter->shards_[thread_number() % meter->shards_.size()];
  const std::uint64_t earlier = shard_->calls.fetch_add(1, std::memory_order_relaxed);
  if (earlier <= kTimedEvery || shard_->slow.load(std::memory_order_relaxed)) {
    weight_ = 1;
  } else if (earlier % kTimedEvery == 0) {
    weight_ = kTimedEvery;
  } else {
    return;
  }
  began_ = std::chrono::steady_clock::now();
}

Call::Call(const char* plugin, const char* function, Budget budget) noexcept {
  enter(plugin, function, budget);
}

void Call::enter(const char* plugin, const char* function, Budget budget) noexcept {
  plugin_ = plugin;
  function_ = function;
  enclosing_ = std::exchange(innermost_call, this);
  if (own_calls == nullptr) {
    if (!recording.load(std::memory_order_relaxed) || thread_ended) {
      return;
    }
    thread_local const ThreadRegistration registration;
  }
  thread_ = own_calls;
  outer_ = thread_->place();
  show_place(*thread_, {plugin, function, ++thread_->count, budget});
}

Call::~Call() {
  if (function_ != nullptr) {
    innermost_call = enclosing_;
  }
  if (weight_ != 0) {
    const std::chrono::nanoseconds took = std::chrono::steady_clock::now() - began_;
    const bool slow = took >= kSlowCall;
    shard_->slow.store(slow, std::memory_order_relaxed);
    shard_->time_ns.fetch_add(static_cast<std::uint64_t>(took.count()) * (slow ? 1 : weight_),
                              std::memory_order_relaxed);
  }
  if (thread_ != nullptr) {
    show_place(*thread_, outer_);
  }
}

}  // namespace tenon::host

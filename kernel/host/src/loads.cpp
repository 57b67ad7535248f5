#include "tenon/host/loads.h"

#include "tenon/base/result.h"
#include "tenon/proto/remark_kind.h"

#include <optional>
#include <vector>

namespace tenon::host {

/// Guarded by the mutex of its owner.
struct Load {
  Loads& owner;
  std::optional<std::string> failure{};  ///< once it has ended
  std::multimap<Loads::Time, Loads::Wake> parked{};
};

namespace {

constexpr std::size_t kParkedReadsMax = 20'000;
constexpr std::string_view kLoadsClosed = "the broker is stopping";

thread_local LoadPtr named_load;
thread_local ReadScope* innermost_read_scope = nullptr;

}  // namespace

std::string read_failure(std::string_view reason) {
  return std::string("the storage cannot read: ").append(reason);
}

void Loads::loading(const Key& key) {
  auto load = std::make_shared<Load>(Load{*this});
  const std::scoped_lock lock(mutex_);
  if (closed_) {
    load->failure = read_failure(kLoadsClosed);
  }
  named_load = closed_ ? load : running_.try_emplace(key, load).first->second;
}

void Loads::loaded(const Key& key, tenon_status status, std::string_view reason) {
  const std::string failure =
      status >= 0 ? "" : read_failure(reason.empty() ? to_string(Errc::kIo) : reason);
  std::unique_lock lock(mutex_);
  const auto ended = running_.extract(key);
  if (ended.empty()) {
    return;
  }
  ended.mapped()->failure = failure;
  const auto parked = std::exchange(ended.mapped()->parked, {});
  parked_ -= parked.size();
  lock.unlock();
  ended_.notify_all();
  for (const auto& [deadline, wake] : parked) {
    wake(failure);
  }
}

void Loads::expire() {
  const Time now = std::chrono::steady_clock::now();
  std::vector<Wake> overdue;
  std::unique_lock lock(mutex_);
  for (const auto& [key, load] : running_) {
    for (auto& parked = load->parked; !parked.empty() && parked.begin()->first <= now; --parked_) {
      overdue.push_back(std::move(parked.extract(parked.begin()).mapped()));
    }
  }
  lock.unlock();
  for (const Wake& wake : overdue) {
    wake(read_failure(proto::kStillLoadingText));
  }
}

void Loads::close() {
  std::unique_lock lock(mutex_);
  closed_ = true;
  const auto running = running_;
  lock.unlock();
  for (const auto& [key, load] : running) {
    loaded(key, TENON_CLOSED, kLoadsClosed);
  }
}

LoadPtr Loads::take_named() noexcept {
  return std::exchange(named_load, nullptr);
}

void Loads::park(Load& load, Time deadline, Wake wake) {
  std::unique_lock lock(load.owner.mutex_);
  const bool ended = load.failure.has_value();
  if (!ended && load.owner.parked_ < kParkedReadsMax) {
    load.parked.emplace(deadline, std::move(wake));
    ++load.owner.parked_;
    return;
  }
  lock.unlock();
  wake(ended ? wait(load, deadline) : read_failure("too many requests wait for it; try again"));
}

std::string Loads::wait(Load& load, Time deadline) {
  std::unique_lock lock(load.owner.mutex_);
  load.owner.ended_.wait_until(lock, deadline, [&load] { return load.failure.has_value(); });
  const bool in_time = std::chrono::steady_clock::now() < deadline;
  return load.failure && (in_time || !load.failure->empty())
             ? *load.failure
             : read_failure(proto::kStillLoadingText);
}

ReadScope::ReadScope(Parks who) noexcept
    : parks(who),
      outer_(std::exchange(innermost_read_scope, this)) {}

ReadScope::~ReadScope() {
  innermost_read_scope = outer_;
}

ReadScope* ReadScope::current() noexcept {
  return innermost_read_scope;
}

}  // namespace tenon::host

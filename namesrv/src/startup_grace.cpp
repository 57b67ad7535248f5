#include "startup_grace.h"

#include "tenon/base/log.h"
#include "tenon/base/name_servers.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cstddef>

namespace tenon::namesrv {
namespace {

/// A master with many topics registers them in parts, and does not mark the last.
constexpr std::int64_t kNextPartWithinMs = 1'000;
constexpr std::size_t kPartMinTopics = 800;

}  // namespace

StartupGrace::StartupGrace(const NamesrvConfig& config, const Clock& clock)
    : clock_(clock),
      deadline_ms_(now_ms() + config.grace_ms),
      over_(config.grace_ms == 0),
      awaited_(config.broker_groups.begin(), config.broker_groups.end()),
      settled_ms_(awaited_.empty() ? deadline_ms_ : 0) {}

std::int64_t StartupGrace::now_ms() const {
  return static_cast<std::int64_t>(clock_.mono_ns() / 1'000'000);
}

void StartupGrace::note(const Registration& r) {
  // A Java master announces a change of one topic alone, also to a name server that lacks the rest.
  if (over_ || r.broker.id != 0 || r.topics->topics.size() <= 1) {
    return;
  }
  const std::scoped_lock lock(mutex_);
  if (awaited_.erase(r.broker.name) != 0 || r.topics->topics.size() >= kPartMinTopics) {
    settled_ms_ = std::max(settled_ms_, now_ms() + kNextPartWithinMs);
  }
}

Result<> StartupGrace::check_over() {
  if (over_) {
    return ok();
  }
  const std::scoped_lock lock(mutex_);
  const std::int64_t now = now_ms();
  const std::string missing = fmt::format("{}", fmt::join(awaited_, ","));
  if (now < deadline_ms_ && (!awaited_.empty() || now < settled_ms_)) {
    return Error{
        Errc::kNotReady,
        fmt::format("{}: it has just started, and waits up to {} s more for {} to register",
                    kNameServerNotReady,
                    (deadline_ms_ - now + 999) / 1000,
                    awaited_.empty() ? "brokers" : "the master of " + missing)};
  }
  if (!over_.exchange(true) && !awaited_.empty()) {
    log_warn("ns",
             "giving routes although masters have not registered within startup.grace_ms "
             "broker_groups={}",
             missing);
  }
  return ok();
}

}  // namespace tenon::namesrv

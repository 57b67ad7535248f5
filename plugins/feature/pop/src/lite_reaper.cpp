#include "lite_reaper.h"

#include "host_calls.h"

#include "tenon/base/log.h"

#include <algorithm>
#include <chrono>
#include <exception>

#include <malloc.h>

namespace tenon::pop {
namespace {

constexpr std::string_view kLmqDeletion = "lmq.deletion";
/// Sends wait while the storage removes the files of a batch.
constexpr std::size_t kFreedAtOnce = 128;
constexpr std::uint64_t kFreedBetweenTrims = 10'000;
constexpr std::int64_t kUnusedForMs = 60'000;
/// The search for dead lite topics takes at most this share of the time.
constexpr int kPausePerSearch = 30;

}  // namespace

LiteReaper::LiteReaper(feature::Broker& broker, PopService& service)
    : broker_(broker),
      service_(service) {
  broker.api().declare_capability(broker.api().ctx, plugin::str(kLmqDeletion));
}

void LiteReaper::start() {
  if (service_.lites().manageable()) {
    worker_.start("pop-lite", [this] { run(); });
  }
}

void LiteReaper::stop() {
  worker_.stop();
  const std::scoped_lock lock(batch_mutex_);
  batch_.clear();
  replicas_follow_ = false;
  alive_ = -1;
}

void LiteReaper::run() {
  using Steady = std::chrono::steady_clock;
  std::string logged;
  std::uint64_t trimmed_at = freed_;
  Steady::duration search{};
  while (worker_.sleep(std::clamp<Steady::duration>(
      search * kPausePerSearch, std::chrono::seconds(1), std::chrono::seconds(10)))) {
    std::string problem;
    try {
      const auto began = Steady::now();
      const std::vector<Candidate> dead = find_expired();
      search = Steady::now() - began;
      const Result<> released = release(dead);
      problem = released || !worker_.running() ? "" : released.error().detail;
    } catch (const std::exception& e) {
      problem = e.what();
    }
    if (std::exchange(logged, problem) != problem && !problem.empty()) {
      log_warn("broker", "lite topics that have ended are not freed yet reason=\"{}\"", problem);
    }
    if (freed_ - trimmed_at >= kFreedBetweenTrims) {
      trimmed_at = freed_;
      ::malloc_trim(0);
    }
  }
}

std::vector<LiteReaper::Candidate> LiteReaper::find_expired() {
  const auto now_ms = static_cast<std::int64_t>(broker_.mono_ns() / 1'000'000);
  const bool unused_due = now_ms - unused_ms_ >= kUnusedForMs;
  const bool doubted = broker_.log().is_doubtful();
  std::set<tenon_queue> unused;
  std::vector<Candidate> dead;
  std::int64_t count = 0;
  service_.lites().visit(kLitePrefix, [&](const std::string& lmq, tenon_queue queue) {
    // Before the verdict, so that a message in between saves it.
    const std::int64_t end = broker_.log().bounds(queue).max_offset;
    const auto [parent, name] = split_lite_queue_name(lmq);
    if (!is_lite_name(name)) {
      return true;
    }
    ++count;
    if (end == 0 ? unused_due && unused_.contains(queue)
                 : service_.lites().has_expired(parent, queue)) {
      dead.push_back({lmq, queue, end});
    } else if (end == 0 && unused_due) {
      unused.insert(queue);
    }
    return worker_.running();
  });
  if (unused_due) {
    unused_ = std::move(unused);
    unused_ms_ = now_ms;
  }
  alive_ = count;
  if (doubted || broker_.log().is_doubtful()) {
    dead.clear();
  }
  return dead;
}

/// Raft orders a deletion in its log, in a form that every release applies.
/// A classic replica has to ask for it.
Result<> LiteReaper::check_replicas() {
  if (replicas_follow_ || broker_.log().commits()) {
    return ok();
  }
  HostError error;
  const tenon_status status =
      broker_.api().all_capable(broker_.api().ctx, plugin::str(kLmqDeletion), error.raw());
  // One that is silent, like the master before a fail-over, has agreed to the earlier deletions.
  replicas_follow_ =
      status >= 0 || (status == TENON_NOT_READY && service_.lites().any_was_deleted());
  return replicas_follow_ ? ok() : error.result(status);
}

Result<> LiteReaper::release(std::span<const Candidate> candidates) {
  for (bool more = true; more;) {
    const std::scoped_lock lock(batch_mutex_);
    if (!worker_.running()) {
      return Error{Errc::kNotLeader, "this broker is not the master, or is stopping"};
    }
    if (batch_.empty() && !candidates.empty()) {
      TENON_TRY(check_replicas());
      const auto part = candidates.first(std::min(candidates.size(), kFreedAtOnce));
      batch_.assign(part.begin(), part.end());
      candidates = candidates.subspan(part.size());
    }
    TENON_TRY(batch_.empty() ? ok() : release_batch());
    more = !candidates.empty();
  }
  return ok();
}

Result<> LiteReaper::release_batch() {
  std::vector<tenon_lmq_state> lmqs;
  for (const Candidate& candidate : batch_) {
    const tenon_queue queue = broker_.log().find_queue(candidate.lmq, 0);
    if (queue == candidate.queue &&
        (candidate.max_offset < 0 ||
         broker_.log().bounds(queue).max_offset == candidate.max_offset)) {
      lmqs.push_back({plugin::str(candidate.lmq), queue, candidate.max_offset, TENON_OK, 0});
    }
  }
  Result<> done = service_.change_all([&lmqs](Core& core, LiteSubscribers&) {
    ByName<std::vector<std::string>> groups;
    for (const tenon_lmq_state& lmq : lmqs) {
      core.freeing.emplace(plugin::text(lmq.name));
      const auto [parent, name] = split_lite_queue_name(plugin::text(lmq.name));
      if (!groups.contains(parent)) {
        groups.emplace(parent, core.ledger->groups_of(parent));
      }
      for (const std::string& group : entry_of(groups, parent)) {
        if (Window* const window = core.ledger->find(lite_place(group, parent, name))) {
          expire_lite(core, *window);
          core.commit(*window);
          core.ledger->retire(*window);
        }
      }
    }
    return true;
  });
  if (HostError error; done) {
    done = error.result(broker_.api().delete_lmqs(
        broker_.api().ctx, broker_.log().tenure(), lmqs.data(), lmqs.size(), error.raw()));
  }
  if (done.has_error() && broker_.log().commits()) {
    return done;
  }
  for (const tenon_lmq_state& lmq : lmqs) {
    freed_ += done && lmq.status >= 0 && lmq.queue != 0 ? 1U : 0U;
  }
  TENON_TRY(service_.change_all([](Core& core, LiteSubscribers& lite) {
    for (const std::string& lmq : std::exchange(core.freeing, {})) {
      lite.arrived(lmq);
    }
    return false;
  }));
  batch_.clear();
  return done;
}

Result<std::size_t> LiteReaper::remove(std::string_view parent,
                                       std::span<const std::string> names) {
  std::vector<Candidate> candidates;
  for (const std::string& name : std::set(names.begin(), names.end())) {
    std::string lmq = lite_queue_name(parent, name);
    if (const tenon_queue queue = broker_.log().find_queue(lmq, 0); queue != 0) {
      candidates.push_back({std::move(lmq), queue});
    }
  }
  TENON_TRY(release(candidates));
  return candidates.size();
}

void LiteReaper::parent_deleted(std::string_view parent) {
  const Candidate marks{lite_queue_name(parent, {})};
  bool any = false;
  if (worker_.running()) {
    visit_configs(broker_, TENON_CONFIG_GROUP, {}, [&](std::string_view group, auto) {
      any = any || committed_offset(broker_, group, marks.lmq) >= 0;
    });
  }
  // Marks that stay say only that their consumer groups read the lite topics of a parent of this name.
  static_cast<void>(any && release({&marks, 1}).has_value());
}

void LiteReaper::metrics(const tenon_metric_sink& out) const {
  if (const std::int64_t alive = alive_; alive >= 0) {
    feature::put_metric(out,
                        TENON_METRIC_GAUGE,
                        "tenon_pop_lite_topics",
                        "Lite topics that have a place in the storage.",
                        static_cast<double>(alive));
    feature::put_metric(out,
                        TENON_METRIC_COUNTER,
                        "tenon_pop_lite_topics_freed_total",
                        "Lite topics that have expired or were deleted.",
                        static_cast<double>(freed_.load()));
  }
}

}  // namespace tenon::pop

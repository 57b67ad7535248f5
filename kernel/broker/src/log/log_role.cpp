// This file has the parts of Log that depend on the role: the gate, and the waits for watermarks.
#include "log/log.h"

#include "tenon/base/check.h"
#include "tenon/broker/check.h"
#include "tenon/host/thread_tag.h"

#include <algorithm>
#include <future>
#include <thread>
#include <utility>

namespace tenon::broker {
namespace {

constexpr std::chrono::milliseconds kWatermarkPoll{1};
/// The wait is shorter than an election timeout, since a leader sends no heartbeats meanwhile.
constexpr std::chrono::milliseconds kAdmittedWait{300};

}  // namespace

Result<> check_replicable(const std::string& storage_id,
                          const tenon_storage& storage,
                          const tenon_storage_info& info,
                          const tenon_replication& replication) {
  if ((storage.caps & TENON_STORAGE_RAW) == 0 || storage.seed_queue == nullptr ||
      storage.drop_topic == nullptr || info.segment_bytes == 0) {
    return Error{Errc::kUnsupported,
                 "the storage " + storage_id +
                     " cannot be replicated: it lacks the raw log functions; "
                     "use tenon.store.file or remove [replication]"};
  }
  if ((replication.caps & TENON_REPLICATION_OWNS_APPEND) != 0) {
    return Error{
        Errc::kUnsupported,
        "this broker does not serve replication plug-ins that append by themselves (OWNS_APPEND)"};
  }
  return ok();
}

Result<> Log::bind(const host::Interface<tenon_replication>& replication) {
  TENON_CHECK(!replicated_ && !active_, "one replication is bound, before the log is activated");
  TENON_TRY(check_replicable(instance_->id(), storage_.table, info_, replication.table));
  const host::ControlScope control;
  host::ErrorBuffer error;
  if (const tenon_status status =
          replication->bind(replication.self, &storage_table(), storage_self(), error.raw());
      status < 0) {
    return error.make_error(status, "bind the replication to the store");
  }
  replication_ = replication;
  replicated_ = true;
  gate_.store(Gate::kClosed);
  return ok();
}

GatePass Log::pass_gate() noexcept {
  const GatePass pass(&admitted_);  // the pass counts first, so finish_admitted() sees it
  return admits_.load() && !is_replica() ? pass : GatePass();
}

void Log::finish_admitted() {
  admits_.store(false);
  const auto deadline = std::chrono::steady_clock::now() + kAdmittedWait;
  while (admitted_.load() > 0 && std::chrono::steady_clock::now() < deadline) {
    std::this_thread::sleep_for(kWatermarkPoll);
  }
}

void Log::close_gate() {
  {
    const std::scoped_lock lock(append_mutex_);
    gate_.store(Gate::kClosed, std::memory_order_release);
    paused_ = false;
    tenure_.fetch_add(1, std::memory_order_acq_rel);
  }
  resumed_.notify_all();
  for_replicas_.begin(tenure());
}

bool Log::open_gate(Gate gate, Tenure tenure) {
  TENON_CHECK(gate != Gate::kClosed,
              "only close_gate() closes the gate: it also ends the leader term");
  TENON_CHECK(tenure <= this->tenure(), "leader term {} has not begun", tenure);
  if (gate != Gate::kOpen && !is_replica()) {
    finish_admitted();
  }
  const std::scoped_lock lock(append_mutex_);
  if (tenure != this->tenure() || failed_.load()) {
    return false;
  }
  gate_.store(gate, std::memory_order_release);
  admits_.store(!paused_);
  return true;
}

void Log::pause_gate(bool on) {
  if (on) {
    finish_admitted();
  }
  {
    const std::scoped_lock lock(append_mutex_);
    paused_ = on;
    admits_.store(!on);
  }
  resumed_.notify_all();
}

Result<> Log::wait_dispatched(std::uint64_t position,
                              Tenure tenure,
                              std::chrono::milliseconds patience) const {
  std::uint64_t reached = 0;
  auto moved_at = std::chrono::steady_clock::now();
  for (tenon_log_bounds b = log_bounds(); b.dispatched < std::min(position, b.frame_end);
       b = log_bounds()) {
    if (tenure != this->tenure() || failed_.load()) {
      return Error{Errc::kStale, "the role changed again"};
    }
    if (std::exchange(reached, b.dispatched) != b.dispatched) {
      moved_at = std::chrono::steady_clock::now();
    } else if (std::chrono::steady_clock::now() - moved_at > patience) {
      return Error{Errc::kTimeout,
                   "the store does not get past log position " + std::to_string(reached) +
                       " in building its queues; the broker's log says why"};
    }
    std::this_thread::sleep_for(kWatermarkPoll);
  }
  return ok();
}

Result<> Log::catch_up(Tenure tenure) {
  TENON_CHECK(tenure <= this->tenure(), "leader term {} has not begun", tenure);
  set_deletions_told(TENON_NO_LIMIT, TENON_NO_LIMIT);  // no master is left to ask
  for (tenon_log_bounds b = log_bounds(); b.dispatched < b.frame_end; b = log_bounds()) {
    TENON_TRY(wait_dispatched(b.frame_end, tenure));
  }
  const host::ControlScope control;
  // The lock keeps a plug-in that is deposed meanwhile from appending during the rebuild.
  const std::scoped_lock lock(append_mutex_);
  if (tenure != this->tenure()) {
    return Error{Errc::kStale, "the role changed again"};
  }
  host::ErrorBuffer error;
  const tenon_status status = call(storage_->rebuild_counters, error.raw());
  return status < 0 ? Result<>(error.make_error(status, "rebuild the queue offsets")) : ok();
}

void Log::set_storage_role(std::uint32_t role) {
  TENON_CHECK(role != TENON_ROLE_REPLICA || !writable(),
              "the gate closes before the log may take the records of another broker");
  const host::ControlScope control;
  call(storage_->set_role, role);
}

void Log::set_deletions_told(std::uint64_t from, std::uint64_t to) {
  if (!has(TENON_REPLICATION_METADATA)) {
    call(storage_->set_deletions_told, from, to);
  }
}

void Log::set_put_timeout(std::chrono::milliseconds timeout) noexcept {
  put_timeout_ns_.store(static_cast<std::uint64_t>(std::chrono::nanoseconds(timeout).count()));
}

void Log::replication_progress(const tenon_progress& p) noexcept {
  if (!commits()) {
    if ((p.changed & TENON_CHANGED_REPLICATED) != 0) {
      for_replicas_.moved(p.replicated);
    }
  } else if ((p.changed & TENON_CHANGED_COMMITTED) != 0) {
    committed_.store(p.committed, std::memory_order_release);
    call(storage_->set_visible_limit, p.committed);
    for_replicas_.moved(p.committed);
  }
}

void Log::when_settled(std::uint64_t end,
                       Tenure tenure,
                       std::function<void(PutOutcome)> done,
                       std::size_t puts) {
  if (!puts_wait()) {
    done(PutOutcome::kOk);
    return;
  }
  waiting_puts_.fetch_add(puts, std::memory_order_relaxed);
  auto finish = [this, puts, done = std::move(done)](PutOutcome outcome) {
    const std::size_t waiting = waiting_puts_.fetch_sub(puts, std::memory_order_relaxed);
    TENON_CHECK(waiting >= puts, "a wait ends once");
    done(outcome);
  };
  const std::uint64_t now_ns = clock_.mono_ns();
  const std::uint64_t replica_deadline = now_ns + put_timeout_ns_.load(std::memory_order_relaxed);
  if (commits()) {  // what is committed is durable here too
    for_replicas_.add(
        end,
        replica_deadline,
        [finish = std::move(finish)](bool reached) {
          finish(reached ? PutOutcome::kOk : PutOutcome::kUnknown);
        },
        tenure);
    return;
  }
  // Both deadlines run from now, so the waits overlap. Where both fail, the outcome names the disk,
  // because is_kept() takes a missing replica to mean that the records are safe here.
  const std::uint64_t disk_deadline =
      now_ns + static_cast<std::uint64_t>(config_.sync_flush_timeout_ms) * 1'000'000u;
  auto then_disk =
      [this, end, disk_deadline, finish = std::move(finish)](PutOutcome so_far) mutable {
        // The response to a duplicate names an old position, and no flush may follow.
        if (!waits_for_disk() || log_bounds().durable >= end) {
          finish(so_far);
          return;
        }
        for_disk_.add(end, disk_deadline, [so_far, finish = std::move(finish)](bool durable) {
          finish(durable ? so_far : PutOutcome::kDiskTimeout);
        });
      };
  if (waits_for_disk()) {
    request_flush(end);
  }
  if (!has(TENON_REPLICATION_WAITS)) {
    then_disk(PutOutcome::kOk);
  } else if (replication_->ready(replication_.self, end) < 0) {
    then_disk(PutOutcome::kNoReplica);
  } else {
    for_replicas_.add(
        end,
        replica_deadline,
        [then_disk = std::move(then_disk)](bool reached) mutable {
          then_disk(reached ? PutOutcome::kOk : PutOutcome::kReplicaTimeout);
        },
        tenure);
  }
}

PutOutcome Log::await(std::uint64_t end, Tenure tenure) {
  if (!puts_wait()) {
    return PutOutcome::kOk;
  }
  auto promise = std::make_shared<std::promise<PutOutcome>>();
  std::future<PutOutcome> outcome = promise->get_future();
  when_settled(end, tenure, [promise](PutOutcome o) { promise->set_value(o); });
  // The broker's timer for deadlines does not run while it starts and stops.
  while (outcome.wait_for(std::chrono::milliseconds(100)) != std::future_status::ready) {
    expire_waits(clock_.mono_ns());
  }
  return outcome.get();
}

void Log::expire_waits(std::uint64_t now_ns) {
  for_replicas_.expire(now_ns);
  for_disk_.expire(now_ns);
}

std::uint64_t Log::safe_end() const noexcept {
  const std::uint64_t durable = log_bounds().durable;
  return commits() ? std::min(durable, committed_.load(std::memory_order_acquire)) : durable;
}

bool Log::wait_safe(std::uint64_t end, std::chrono::milliseconds timeout) const {
  const Tenure began = tenure();
  const auto deadline = std::chrono::steady_clock::now() + timeout;
  request_flush(end);
  while (safe_end() < end) {
    if (failed_.load() || tenure() != began || std::chrono::steady_clock::now() > deadline) {
      return false;
    }
    std::this_thread::sleep_for(kWatermarkPoll);
  }
  return !commits() || tenure() == began;
}

}  // namespace tenon::broker

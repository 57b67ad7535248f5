#include "util/workers.h"

#include "tenon/base/log.h"
#include "tenon/host/thread_tag.h"

#include <algorithm>
#include <exception>
#include <utility>

#include <sched.h>

namespace tenon::broker {

namespace {

std::uint64_t ns(std::int64_t ms) {
  return static_cast<std::uint64_t>(ms) * 1'000'000;
}

void tag_as_worker() {
  thread_local const host::ThreadTag tag(TENON_AT_WORKER);
}

/// The thread takes nobody's core when it is woken. Where the system refuses, it stays as it is.
void tag_as_batch_worker() {
  tag_as_worker();
  const sched_param none{};
  static_cast<void>(::sched_setscheduler(0, SCHED_BATCH, &none));
}

WorkerPool lane_pool(const BrokerConfig& config,
                     const char* name,
                     std::size_t queued_max,
                     void (*on_start)() = tag_as_worker) {
  return WorkerPool({.name = name,
                     .threads = config.worker_threads,
                     .queued_max = queued_max,
                     .on_start = on_start});
}

template <class Task, class... Args>
void run_logged(const Task& task, Args... args) {
  try {
    task(args...);
  } catch (const std::exception& e) {
    log_error("broker", "a task of a worker failed reason=\"{}\"", e.what());
  }
}

}  // namespace

Workers::Workers(const BrokerConfig& config)
    : pools_{lane_pool(config, "pull", config.pull_queue_max, tag_as_batch_worker),
             lane_pool(config, "query", config.query_queue_max),
             lane_pool(config, "admin", config.admin_queue_max),
             lane_pool(config, "transaction", config.transaction_queue_max),
             lane_pool(config, "lookup", config.query_queue_max),
             lane_pool(config, "upkeep", config.admin_queue_max)},
      threads_(config.worker_threads),
      pull_limit_ns_(ns(config.wait_in_pull_queue_ms)),
      transaction_limit_ns_(ns(config.wait_in_transaction_queue_ms)) {}

bool Workers::post(Lane lane, std::function<void()> task) {
  return pool(lane).try_post([task = std::move(task)] { run_logged(task); });
}

bool Workers::post_ageing(Lane lane, WorkerPool::AgeingTask task, std::uint64_t now_ns) {
  return pool(lane).try_post_ageing(
      [task = std::move(task)](const WorkerPool::Overdue* overdue) { run_logged(task, overdue); },
      now_ns);
}

void Workers::expire(std::uint64_t now_ns) {
  pool(Lane::kPull).expire(now_ns, pull_limit_ns_);
  pool(Lane::kTransaction).expire(now_ns, transaction_limit_ns_);
}

void Workers::relieve(std::size_t blocked) {
  constexpr std::size_t kAddedMax = 64;
  for (WorkerPool& lane : pools_) {
    lane.relieve(threads_ + std::min(2 * blocked, kAddedMax));
  }
}

std::size_t Workers::queued(Lane lane) const {
  return pool(lane).queued() + (lane == Lane::kQuery ? pool(Lane::kLookup).queued() : 0);
}

void Workers::stop() {
  pool(Lane::kPull).stop();
  pool(Lane::kQuery).stop();
  pool(Lane::kLookup).stop();
  pool(Lane::kAdmin).stop();
  pool(Lane::kUpkeep).stop();
  pool(Lane::kTransaction).stop();
}

}  // namespace tenon::broker

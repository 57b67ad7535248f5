// Threads for everything that may block: disk reads that miss the cache, configuration files, slow
// administration. Every kind of work has threads and a bound of its own, so that one cannot starve
// the others.
#pragma once

#include "tenon/base/worker_pool.h"
#include "tenon/broker/config.h"

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>

namespace tenon::broker {

/// Thread: any.
class Workers {
 public:
  /// kUpkeep has what the broker writes to its disk by itself, which may be slow or frozen.
  enum class Lane : std::uint8_t { kPull, kQuery, kAdmin, kTransaction, kLookup, kUpkeep };

  explicit Workers(const BrokerConfig& config);
  /// @return false if the lane is full or the pool stopped: the task will not run. What a task
  /// throws is logged.
  [[nodiscard]] bool post(Lane lane, std::function<void()> task);
  /// The same for a pull or the end of a transaction, which expire() may take while it waits.
  [[nodiscard]] bool post_ageing(Lane lane, WorkerPool::AgeingTask task, std::uint64_t now_ns);
  /// Tells what has waited too long for a thread. Every few milliseconds (spec: broker §3.3).
  void expire(std::uint64_t now_ns);
  /// Adds threads to lanes that stand still while `blocked` workers are inside of the storage.
  void relieve(std::size_t blocked);
  std::size_t queued(Lane lane) const;  ///< kQuery includes kLookup
  /// Runs what is queued, then joins. Idempotent; not from a worker.
  void stop();

 private:
  WorkerPool& pool(Lane lane) const { return pools_.at(static_cast<std::size_t>(lane)); }

  mutable std::array<WorkerPool, 6> pools_;  ///< They are in the order of Lane.
  std::size_t threads_;
  std::uint64_t pull_limit_ns_;
  std::uint64_t transaction_limit_ns_;
};

}  // namespace tenon::broker

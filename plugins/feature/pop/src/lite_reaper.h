// Frees lite topics on a master: those that are dead, on a thread of its own, and those that an
// administrator deletes. Their windows end in the journal first, so none outlives its queue anywhere.
#pragma once

#include "pop_service.h"

#include "tenon/base/locks.h"
#include "tenon/base/periodic_worker.h"

#include <atomic>
#include <cstdint>
#include <set>
#include <span>
#include <string>
#include <vector>

namespace tenon::pop {

/// Thread: any that may block; start() and stop() in turn, while the service runs.
class LiteReaper {
 public:
  /// Belongs into attach.
  LiteReaper(feature::Broker& broker, PopService& service);

  void start();
  void stop();  ///< idempotent
  /// Deletes them with whatever they hold. @return how many there were
  Result<std::size_t> remove(std::string_view parent, std::span<const std::string> names);
  /// Its lite topics are dead by now, and the next pass finds them.
  void parent_deleted(std::string_view parent);
  void metrics(const tenon_metric_sink& out) const;

 private:
  struct Candidate {
    std::string lmq{};
    tenon_queue queue = 0;
    std::int64_t max_offset = -1;  ///< it stays if it has grown; negative: it goes anyway
  };

  void run();
  std::vector<Candidate> find_expired();
  Result<> release(std::span<const Candidate> candidates);
  Result<> check_replicas() TENON_REQUIRES(batch_mutex_);
  Result<> release_batch() TENON_REQUIRES(batch_mutex_);

  feature::Broker& broker_;
  PopService& service_;
  std::set<tenon_queue> unused_{};  ///< opened for a send, and still empty at unused_ms_
  std::int64_t unused_ms_ = 0;

  Mutex batch_mutex_{};
  /// stays while the outcome of its deletion is open
  std::vector<Candidate> batch_ TENON_GUARDED_BY(batch_mutex_){};
  bool replicas_follow_ TENON_GUARDED_BY(batch_mutex_) = false;
  std::atomic<std::int64_t> alive_{-1};  ///< negative: not counted
  std::atomic<std::uint64_t> freed_{0};
  PeriodicWorker worker_{};
};

}  // namespace tenon::pop

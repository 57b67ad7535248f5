// What a producer has sent, for its statistics.
#pragma once

#include "tenon/sdk/statistics.h"

#include <chrono>
#include <cstddef>
#include <mutex>

namespace tenon::sdk::detail {

/// Thread: any. One lock, so that a snapshot's buckets agree with its count.
class SendCounters {
 public:
  void stored(std::size_t messages, std::size_t bytes, std::chrono::microseconds latency) {
    const std::scoped_lock lock(mutex_);
    counted_.messages += messages;
    counted_.bytes += bytes;
    counted_.latency_sum += latency * static_cast<std::chrono::microseconds::rep>(messages);
    for (std::size_t i = 0; i < kLatencyBounds.size(); ++i) {
      counted_.latency_at_most[i] += latency <= kLatencyBounds[i] ? messages : 0;
    }
  }
  void failed(std::size_t sends) {
    const std::scoped_lock lock(mutex_);
    counted_.errors += sends;
  }
  ProducerStatistics snapshot() const {
    const std::scoped_lock lock(mutex_);
    return counted_;
  }

 private:
  mutable std::mutex mutex_;
  ProducerStatistics counted_;
};

}  // namespace tenon::sdk::detail

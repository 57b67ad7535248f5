// Work that waits for the bucket, done on other threads than the caller's.
#pragma once

#include "output.h"

#include "tenon/base/worker_pool.h"

#include <array>
#include <functional>
#include <memory>

namespace tenon::archive {

/// Until `done`, others touch only output.cancel().
struct Job {
  explicit Job(const Output& writers)
      : output(&writers) {}

  Output output;
  Result<> result = ok();
  std::atomic<bool> done{false};
};

/// Each lane has its own threads, so that no kind of job waits for another. The destructor waits for
/// the jobs. Thread: the writer's.
class Jobs {
 public:
  enum class Lane : std::uint8_t { kSmallUpload, kLargeUpload, kMerge, kDeletion };
  static constexpr std::size_t kMergeThreads = 2;

  void start(Lane lane, const std::shared_ptr<Job>& job, std::function<Result<>()> work);

 private:
  std::array<std::unique_ptr<WorkerPool>, 4> pools_{};  ///< by lane; made when first needed
};

/// Calls work(0) to work(count - 1), so many at a time, and begins no more after an error.
/// @return the first error
Result<> in_parallel(std::size_t count,
                     std::size_t at_once,
                     const std::function<Result<>(std::size_t)>& work);

}  // namespace tenon::archive

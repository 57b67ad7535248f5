#include "jobs.h"

#include "tenon/base/log.h"

#include <algorithm>

namespace tenon::archive {

void Jobs::start(Lane lane, const std::shared_ptr<Job>& job, std::function<Result<>()> work) {
  static constexpr std::array<std::pair<const char*, std::size_t>, 4> kThreads{
      {{"archive-put", 32},
       {"archive-bulk", 4},
       {"archive-pack", kMergeThreads},
       {"archive-drop", 1}}};
  auto& pool = pools_.at(static_cast<std::size_t>(lane));
  if (!pool) {
    const auto [name, threads] = kThreads.at(static_cast<std::size_t>(lane));
    pool = std::make_unique<WorkerPool>(WorkerPool::Options{name, threads, SIZE_MAX});
  }
  std::ignore = pool->try_post([job, run = std::move(work)] {
    job->result = without_exceptions([&]() -> Result<> {
      TENON_TRY(job->output.check_leads());
      return run();
    });
    job->done = true;
  });
}

Result<> in_parallel(std::size_t count,
                     std::size_t at_once,
                     const std::function<Result<>(std::size_t)>& work) {
  std::atomic<std::size_t> next{0};
  std::atomic<bool> failed{false};
  Result<> result = ok();
  const auto run = [&] {
    for (std::size_t i = next++; i < count && !failed; i = next++) {
      if (auto done = without_exceptions([&] { return work(i); });
          !done && !failed.exchange(true)) {
        result = std::move(done);
      }
    }
  };
  std::vector<std::thread> helpers;
  helpers.reserve(at_once);
  try {
    while (helpers.size() + 1 < std::min(count, at_once)) {
      helpers.push_back(start_thread("archive-help", run));
    }
  } catch (const std::exception& e) {
    log_debug("archive", "fewer threads share the requests: {}", e.what());
  }
  run();
  for (std::thread& helper : helpers) {
    helper.join();
  }
  return result;
}

}  // namespace tenon::archive

#include "upload_jobs.h"

#include "tenon/base/check.h"
#include "tenon/base/log.h"

#include <algorithm>

namespace tenon::archive {
namespace {

/// Many uploads of up to this size run at once, and few larger ones. That bounds their memory.
constexpr std::uint64_t kSmallUploadBytes = 4U << 20;
constexpr std::int64_t kUploadRetryMaxMs = 10'000;
constexpr std::int64_t kPositionsWaitMs = 60'000;

bool have_same_offsets(const ArchivedTopic& a, const ArchivedTopic& b) {
  return std::ranges::equal(a.queues, b.queues, [](const auto& x, const auto& y) {
    return x.first == y.first && x.second.next == y.second.next;
  });
}

/// Leaves the topic only what the plan wants copied. @return where that ends in the log
std::uint64_t narrow_to(const UnreadPlan& plan, Topic& topic) {
  const auto wanted = plan.copy_from.find(topic.name);
  std::erase_if(topic.queues, [&](const auto& queue) {
    return wanted == plan.copy_from.end() || !wanted->second.contains(queue.first);
  });
  for (auto& [id, queue] : topic.queues) {
    queue.expired_below = std::max(queue.expired_below, wanted->second.at(id));
  }
  return plan.copy_below;
}

}  // namespace

struct UploadJobs::Upload : Job {
  using Job::Job;
  std::int64_t due_ms = 0;
  ArchivedTopic before{};  ///< only its queues
  ArchivedTopic after{};   ///< the queues, and the new objects
  UploadOutcome outcome{};
};

void UploadJobs::make_due(const Catalog& draft, std::uint64_t safe_end, std::int64_t due_ms) {
  safe_end_ = safe_end;
  for (const auto& [name, entry] : draft.topics) {
    states_.try_emplace(name);
  }
  for (auto& [name, state] : states_) {
    state.due_ms = state.due_ms.value_or(due_ms);
  }
}

void UploadJobs::cancel(const std::string& topic) {
  if (const auto found = states_.find(topic); found != states_.end() && found->second.job) {
    found->second.job->output.cancel();
  }
}

void UploadJobs::start(const Catalog& draft) {
  auto retried = states_.end();
  bool retries = false;
  for (auto it = states_.begin(); it != states_.end(); ++it) {
    State& state = it->second;
    if (state.job) {
      retries = retries || state.failed_ms;
    } else if (state.failed_ms) {
      retried =
          retried == states_.end() || state.failed_ms < retried->second.failed_ms ? it : retried;
    } else if (state.due_ms) {
      start_one(draft, it->first, state);
    }
  }
  if (retried != states_.end() && !retries && output_.context().steady_ms() >= retry_ms_) {
    start_one(draft, retried->first, retried->second);
  }
  std::erase_if(states_, [](const auto& named) {
    return !named.second.job && !named.second.due_ms && named.second.problem.empty();
  });
}

void UploadJobs::start_one(const Catalog& draft, const std::string& name, State& state) {
  TENON_CHECK(!state.job, "two uploads would archive the same offsets");
  const TopicPtr shared = topics_.find(name);
  const ArchivedTopic* entry = shared && shared->writes() ? shared->entry_in(&draft) : nullptr;
  if (entry == nullptr) {
    state = {};
    return;
  }
  const auto job = std::make_shared<Upload>(output_);
  job->due_ms = state.due_ms.value_or(output_.context().steady_ms());
  job->before.queues = job->after.queues = entry->queues;
  if (draft.topics.size() > kFewTopics) {
    job->outcome.positions.emplace();
  }
  Topic topic = topics_.as_trusted(*shared);
  const std::uint64_t end =
      topic.uploads ? safe_end_ : std::min(safe_end_, narrow_to(*topics_.plan(), topic));
  const std::uint64_t bytes =
      bytes_to_upload(output_.context().local, topic, *entry, end, kSmallUploadBytes);
  const bool small = bytes <= kSmallUploadBytes;
  jobs_.start(small ? Jobs::Lane::kSmallUpload : Jobs::Lane::kLargeUpload,
              job,
              [job, trusted = std::move(topic), end, most = small ? bytes : UINT64_MAX] {
                return upload_topic(job->output, trusted, end, most, job->after, job->outcome);
              });
  state.job = job;
  state.due_ms.reset();
  ++running_;
}

bool UploadJobs::collect(Catalog& draft) {
  bool changed = false;
  for (auto& [name, state] : states_) {
    if (state.job && state.job->done) {
      changed = finish(name, state, draft) || changed;
    }
  }
  return changed;
}

bool UploadJobs::finish(const std::string& name, State& state, Catalog& draft) {
  const Context& context = output_.context();
  const std::shared_ptr<Upload> job = std::move(state.job);
  TENON_CHECK(job->done && running_ > 0, "the writer takes an entry on which a job still works");
  --running_;
  output_.names().merge(job->output.names());
  const auto entry = draft.topics.find(name);
  if (!job->output.check_leads() || entry == draft.topics.end() ||
      !have_same_offsets(entry->second, job->before)) {
    state = {.due_ms = job->due_ms};
    return false;
  }
  if (!job->result || job->outcome.more) {
    state.due_ms = job->due_ms;
  }
  state.problem = job->result ? job->outcome.problem : job->result.error().detail;
  if (!job->result) {
    if (state.failed_ms || retry_pause_ms_ == 0) {
      retry_pause_ms_ =
          std::min({2 * retry_pause_ms_ + 200, kUploadRetryMaxMs, context.options.upload_every_ms});
      retry_ms_ = context.steady_ms() + retry_pause_ms_;
    }
    state.failed_ms = context.steady_ms();
  } else if (state.failed_ms) {
    retry_pause_ms_ = 0;
    for (auto& [other_name, other] : states_) {
      other.failed_ms.reset();
    }
  }
  // An exception may have left the job's entry half changed.
  if (!job->outcome.changed || (!job->result && job->result.error().code == Errc::kInternal)) {
    return false;
  }
  entry->second.queues = std::move(job->after.queues);
  std::ranges::move(job->after.objects, std::back_inserter(entry->second.objects));
  unpublished_.take_earlier(job->due_ms, name);
  if (job->outcome.positions) {
    positions_since_ms_ = positions_.size() == 0 ? context.steady_ms() : positions_since_ms_;
    positions_.add(*job->outcome.positions);
  }
  return true;
}

bool UploadJobs::put_position_map() {
  if (positions_.size() == 0 ||
      (any_runs() && positions_.size() < kMappedPositions &&
       output_.context().steady_ms() - positions_since_ms_ < kPositionsWaitMs)) {
    return false;
  }
  if (const auto put = output_.put_position_map(std::exchange(positions_, {})); !put) {
    log_debug("archive", "a position map is left out: {}", put.error().detail);
  }
  return true;
}

DueUpload UploadJobs::earliest_due() const {
  DueUpload earliest = unpublished_;
  for (const auto& [name, state] : states_) {
    earliest.take_earlier(state.job ? state.job->due_ms : state.due_ms.value_or(INT64_MAX), name);
  }
  return earliest;
}

std::string UploadJobs::problem() const {
  const auto found =
      std::ranges::find_if(states_, [](const auto& one) { return !one.second.problem.empty(); });
  return found == states_.end() ? "" : found->second.problem;
}

}  // namespace tenon::archive

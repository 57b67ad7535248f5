#include "merge_jobs.h"

#include "merge.h"
#include "policy.h"

#include "tenon/base/check.h"

#include <fmt/format.h>

#include <algorithm>

namespace tenon::archive {

struct MergeJobs::Merge : Job {
  using Job::Job;
  std::vector<ObjectPtr> before{};
  ArchivedTopic after{};
  bool changed = false;
};

bool MergeJobs::is_due(const ArchivedTopic& entry) const {
  return is_merge_due(output_.context(), entry);
}

void MergeJobs::line_up(const Catalog& draft) {
  std::erase_if(problems_, [&](const auto& named) {
    const ArchivedTopic* entry = draft.find(named.first);
    return entry == nullptr || !is_due(*entry);
  });
  const std::set<std::string> waiting(line_.begin(), line_.end());
  for (const auto& [name, entry] : draft.topics) {
    if (!waiting.contains(name) && !runs(name) && is_due(entry)) {
      line_.push_back(name);
    }
  }
}

std::string MergeJobs::next() {
  std::string topic = std::move(line_.front());
  line_.pop_front();
  return topic;
}

void MergeJobs::start(const std::string& topic, const ArchivedTopic& entry) {
  TENON_CHECK(!runs(topic), "two merges would replace the same objects");
  if (!is_due(entry)) {
    return;
  }
  const auto job = std::make_shared<Merge>(output_);
  job->after = entry;
  if (const Context& context = output_.context(); !is_archived(context, entry.policy)) {
    // Copies of unread messages have gaps. A merged one would seem to have what the log has there.
    auto& objects = job->after.objects;
    const auto is_in_log = [log_min = context.local.log_bounds().min_phys](const ObjectPtr& o) {
      return o->end_phys > log_min;
    };
    objects.erase(std::ranges::find_if(objects, is_in_log), objects.end());
  }
  job->before = job->after.objects;
  jobs_.start(Jobs::Lane::kMerge, job, [job, topic]() -> Result<> {
    const Context& context = job->output.context();
    const std::int64_t began_ms = context.steady_ms();
    TENON_TRY(job->changed, merge_topic(job->output, topic, job->after));
    // `tenon archive check --clean` removes what no catalog has named for a day.
    if (context.steady_ms() - began_ms > kDayMs / 2) {
      for (const std::string& name : job->output.names()) {
        TENON_TRY(context.bucket.get(name, 0, 1));
      }
    }
    return ok();
  });
  running_[topic] = job;
}

void MergeJobs::cancel(const std::string& topic) {
  if (const auto found = running_.find(topic); found != running_.end()) {
    found->second->output.cancel();
  }
}

bool MergeJobs::collect(Catalog& draft) {
  bool changed = false;
  for (auto it = running_.begin(); it != running_.end();) {
    if (it->second->done) {
      changed = finish(it->first, *it->second, draft) || changed;
      it = running_.erase(it);
    } else {
      ++it;
    }
  }
  return changed;
}

bool MergeJobs::finish(const std::string& topic, Merge& job, Catalog& draft) {
  output_.names().merge(job.output.names());
  problems_.erase(topic);
  const auto found = draft.topics.find(topic);
  if (found == draft.topics.end() || !job.output.check_leads()) {
    return false;
  }
  ArchivedTopic& entry = found->second;
  const auto [unmatched, uploaded] = std::ranges::mismatch(job.before, entry.objects);
  if (unmatched != job.before.end()) {
    return false;
  }
  if (!job.result) {
    problems_[topic] =
        fmt::format("the objects of {} are not merged: {}", topic, job.result.error().detail);
    return false;
  }
  job.after.objects.insert(job.after.objects.end(), uploaded, entry.objects.end());
  entry.objects = std::move(job.after.objects);
  entry.compaction = job.after.compaction;
  entry.merged_ms = job.after.merged_ms;
  return job.changed;
}

}  // namespace tenon::archive

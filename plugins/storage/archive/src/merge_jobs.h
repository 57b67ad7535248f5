// Which topics are merged or compacted when. Their uploads go on meanwhile.
#pragma once

#include "jobs.h"

#include <deque>
#include <map>
#include <optional>

namespace tenon::archive {

/// Thread: the writer's.
class MergeJobs {
 public:
  MergeJobs(Output& output, Jobs& jobs)
      : output_(output),
        jobs_(jobs) {}

  /// The topics that are due get in line.
  void line_up(const Catalog& draft);
  bool any_waits() const { return !line_.empty(); }
  bool can_start() const { return any_waits() && running_.size() < Jobs::kMergeThreads; }
  /// Takes the first out of the line. Only if can_start().
  std::string next();
  void start(const std::string& topic, const ArchivedTopic& entry);
  /// If an object leaves the topic's entry meanwhile, the job's work does not count.
  bool runs(const std::string& topic) const { return running_.contains(topic); }
  void cancel(const std::string& topic);
  /// Enters what the finished jobs have written. @return whether the draft has to be published
  bool collect(Catalog& draft);
  std::string problem() const { return problems_.empty() ? "" : problems_.begin()->second; }

 private:
  struct Merge;

  bool is_due(const ArchivedTopic& entry) const;
  bool finish(const std::string& topic, Merge& job, Catalog& draft);

  Output& output_;
  Jobs& jobs_;
  std::deque<std::string> line_{};
  std::map<std::string, std::shared_ptr<Merge>> running_{};
  std::map<std::string, std::string> problems_{};
};

}  // namespace tenon::archive

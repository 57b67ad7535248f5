// Which topics are uploaded when. Each has its own job, so a slow or failing one holds up no other.
#pragma once

#include "jobs.h"
#include "overdue.h"
#include "upload.h"

#include <map>

namespace tenon::archive {

/// Thread: the writer's.
class UploadJobs {
 public:
  UploadJobs(Output& output, Jobs& jobs, const Topics& topics)
      : output_(output),
        jobs_(jobs),
        topics_(topics) {}

  /// All topics of the draft are to be uploaded up to `safe_end`.
  void make_due(const Catalog& draft, std::uint64_t safe_end, std::int64_t due_ms);
  /// For a topic whose entry has ended or begun anew: what its job has done does not count.
  void cancel(const std::string& topic);
  void start(const Catalog& draft);
  /// Enters what the finished jobs have uploaded. @return whether the draft has changed
  bool collect(Catalog& draft);
  /// Puts a position map for the collected uploads, unless more are about to join it.
  /// @return whether the next catalog has a new name to list
  bool put_position_map();
  /// A catalog has all that was collected.
  void published() { unpublished_ = {}; }

  bool any_runs() const { return running_ > 0; }
  DueUpload earliest_due() const;
  std::string problem() const;

 private:
  struct Upload;
  struct State {
    std::shared_ptr<Upload> job{};
    std::optional<std::int64_t> due_ms{};  ///< of what no job has taken on
    std::optional<std::int64_t> failed_ms{};
    std::string problem{};
  };

  void start_one(const Catalog& draft, const std::string& name, State& state);
  bool finish(const std::string& name, State& state, Catalog& draft);

  Output& output_;
  Jobs& jobs_;
  const Topics& topics_;
  std::map<std::string, State> states_{};
  std::size_t running_ = 0;
  std::uint64_t safe_end_ = 0;
  DueUpload unpublished_{};

  // The topics that have failed try again one at a time, until one succeeds.
  std::int64_t retry_pause_ms_ = 0;
  std::int64_t retry_ms_ = 0;

  PositionMapBuilder positions_{};
  std::int64_t positions_since_ms_ = 0;
};

}  // namespace tenon::archive

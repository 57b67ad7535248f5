// A master's rounds: it expires, starts the jobs that upload, merge and delete, and publishes what
// they have done in catalogs.
#pragma once

#include "merge_jobs.h"
#include "ownership.h"
#include "upload_jobs.h"

#include <map>
#include <optional>

namespace tenon::archive {

/// Lasts for one time as master. Thread: one, which may wait for the bucket.
class Writer {
 public:
  /// @param known  its catalog is the last marker's
  Writer(const Context& context,
         Markers& markers,
         Topics& topics,
         Overdue& overdue,
         const ArchiveState& known);
  /// Waits for its jobs, which stop at their next request.
  ~Writer() { output_.cancel(); }
  Writer(const Writer&) = delete;
  Writer& operator=(const Writer&) = delete;

  /// For a master whose log has lost its markers: appends one for the newest catalog in the bucket
  /// that does not lead past the log. @return false if there is none
  static Result<bool> recover_marker(const Context& context, Markers& markers, std::uint64_t lead);

  std::uint64_t lead() const { return lead_; }
  /// Does what is due. After an error, the next call goes on.
  Result<> step();
  /// Whether the next step should come soon.
  bool has_more() const { return publish_by_ms_.has_value() || merges_.can_start(); }
  /// What fails without stopping the rounds.
  std::string problem() const;

 private:
  struct Deletion;

  void adopt_leftovers();
  bool is_void(const Topic& topic, const ArchivedTopic& entry) const;
  /// Says whether an object of the topic is a copy of messages that are not unread any more.
  std::function<bool(const ObjectPtr&)> needless_in(const Topic& topic) const;
  bool is_round_due() const;
  void begin_round();
  void update_entry(const Topic& topic, std::uint64_t log_min);
  void start_merges();
  Result<> publish_when_ready();
  Tables tables() const;
  Result<> publish();
  Result<> delete_retired();
  void collect_deletion();
  void note_due_upload();

  const Context& context_;
  Markers& markers_;
  Topics& topics_;
  Overdue& overdue_;
  const std::uint64_t lead_;
  Output output_;
  Ownership ownership_{context_};
  Jobs jobs_{};
  UploadJobs uploads_{output_, jobs_, topics_};
  MergeJobs merges_{output_, jobs_};

  Catalog draft_{};  ///< `self` is the last that was published
  bool changed_ = false;
  std::optional<Catalog> base_{};
  std::uint64_t bytes_since_base_ = 0;

  bool round_wanted_ = true;
  bool round_ends_ = false;  ///< the next catalog ends a round, or a part of its uploads
  std::optional<std::int64_t> publish_by_ms_{};
  std::int64_t round_ms_ = 0;
  std::uint64_t round_segment_ = 0;
  std::uint64_t round_flushes_ = 0;
  std::shared_ptr<const UnreadPlan> round_plan_{};

  std::shared_ptr<Deletion> deletion_{};
  std::string deletion_problem_{};
  std::map<std::string, std::int64_t> retired_ms_{};  ///< since when a safe catalog has each
};

}  // namespace tenon::archive

// OffsetCheck keeps committed offsets in line with the queues that they are about.
#pragma once

#include "log/held_topic.h"
#include "log/last_run.h"
#include "log/log.h"
#include "tables/groups.h"
#include "tables/offsets.h"
#include "tables/topics.h"

#include <atomic>
#include <chrono>
#include <cstdint>
#include <filesystem>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace tenon::broker {

/// The check moves committed offsets that are beyond the end of their queue back to it: after a power
/// cut or a fail-over the next messages get those offsets, and would be skipped. Until that is
/// durable their topics take no messages. The broker starts all the same, so that a full disk can be
/// consumed. For the positions that consumers have not committed, it notes a cut (breaks.h).
///
/// Thread: any that may block on the disk.
class OffsetCheck {
 public:
  OffsetCheck(Log& log,
              const Topics& topics,
              const Groups& groups,
              Offsets& offsets,
              const std::filesystem::path& store_root,
              std::chrono::milliseconds groups_return = {})
      : log_(log),
        topics_(topics),
        groups_(groups),
        offsets_(offsets),
        root_(store_root),
        last_run_(log, store_root / "config" / "lastRun"),
        groups_return_(groups_return) {}

  /// A loss is marked in the store until its cut is stored: a start may fail or be stopped before.
  void log_recovered();
  /// Notes that this node is a replica, so that another node may go on without it.
  void follows();
  bool trailed() const noexcept { return last_run_.trailed(); }
  void stopped(std::optional<bool> trails) { last_run_.end(trails); }
  /// Tells whether the log may have lost its tail, and has not been continued as a master's since.
  bool crashed() const noexcept { return crashed_; }

  /// Tells the next run() that consumers may have read messages which this log lacks.
  void expect_lost_tail() noexcept { lost_tail_ = true; }
  void topic_deleted(std::string_view topic);  ///< The log already has the deletion.
  void run();                                  ///< A master calls it before it takes sends.
  bool cut_here();  ///< Serves tenon_host_feature.note_cut, and returns false on a replica.
  void repeat();    ///< Checks again while topics are held, and drops obsolete notes.

 private:
  void fit(std::chrono::milliseconds timeout);
  void note_cut();
  void note_groups(const GroupQueue& cut, std::int64_t end, bool has_all);
  void note_groups_when_due();
  void store_cut();
  void unmark();
  void note_ends(Offsets::Keep keep);
  void sweep();
  void keep_latest(Note kind);

  Log& log_;
  const Topics& topics_;
  const Groups& groups_;
  Offsets& offsets_;
  const std::filesystem::path root_;
  LastRun last_run_;
  std::atomic<bool> has_all_groups_{false};  ///< No consumer group was lost in the crash.
  std::atomic<bool> unmarked_{false};        ///< The mark of the cut could not be written.
  std::atomic<bool> crashed_{false};
  std::atomic<bool> lost_tail_{false};
  std::mutex mutex_;
  std::map<std::string, HeldTopic> held_{};
  /// Under Raft, a cut that was noted in this tenure is stored once the log is safe beyond it.
  std::optional<std::pair<Tenure, std::uint64_t>> proposed_{};
  std::uint64_t next_sweep_ns_ = 0;
  /// Within this time, running consumers create their lost consumer groups again.
  const std::chrono::milliseconds groups_return_;
  /// The consumer groups that are older than this cut have yet to be noted.
  struct UnlistedCut {
    GroupQueue key{};
    std::int64_t end = 0;
    std::uint64_t due_ns = 0;
  };
  std::optional<UnlistedCut> unlisted_{};
};

/// Removes the offsets that lie beyond the end of a queue of a new topic. They belong to an earlier
/// topic of that name. Thread: any; see Offsets::sync().
void drop_earlier_offsets(const Log& log, std::string_view topic, Offsets& offsets);

}  // namespace tenon::broker

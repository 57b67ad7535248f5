// Beside the log a replica needs metadata: topics, groups, their deletion, consumer offsets, queue
// locks, accounts, the progress of the master's services and where queues begin. This class exports
// it on a master and applies it on a replica (sections.h).
//
// Where the replication orders changes in its log, a creation or update takes effect on the leader at
// once and is proposed before anybody can use it, so no message is committed ahead of its topic. A
// deletion cannot be taken back, so it takes effect only once it is committed, on the leader too. At
// a start and at each change of role the tables are set to the committed state (group_state.h), so
// neither this node's files nor what a deposed leader had not got committed ever reach the group.
//
//   metadata.cpp        a master's changes and exports
//   metadata_apply.cpp  what a replica is told
//   metadata_lmq.cpp    the deletion of LMQs, which have no entry in a table
//   metadata_state.cpp  between the committed state and the tables
#pragma once

#include "client/queue_locks.h"
#include "log/log.h"
#include "role/deletions.h"
#include "state/accounts.h"
#include "state/group_state.h"
#include "state/later_tables.h"
#include "state/local_commits.h"
#include "state/proposals.h"
#include "state/replica_feed.h"
#include "state/sections.h"
#include "tables/groups.h"
#include "tables/offsets.h"
#include "tables/topics.h"

#include "tenon/base/clock.h"
#include "tenon/base/locks.h"
#include "tenon/base/result.h"

#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace tenon::broker {

/// Thread: any that may block on the disk, unless a function says more.
class Metadata final : public Deletions {
 public:
  explicit Metadata(RoleDeps deps)
      : Deletions(deps),
        local_commits_(deps.config.store_root),
        accounts_(deps.clock),
        proposals_(deps.log, deps.offsets, deps.clock) {}

  /// Prepares replication. Thread: start
  /// @param propose  empty if replicas poll
  /// @param state_kept  the replication stores the state, so the tables' files are only copies
  Result<> replicate(Proposals::Propose propose, bool state_kept);
  bool ordered() const noexcept { return proposals_.connected(); }

  Proposals& proposals() noexcept { return proposals_; }
  Accounts& accounts() noexcept { return accounts_; }
  LaterTables& later_tables() noexcept { return later_tables_; }
  ChangeLists& change_lists() noexcept { return change_lists_; }
  ReplicaFeed& feed() noexcept { return feed_; }

  /// Notes how the tables' own files were read. Call it before the log recovers.
  void files_loaded(Result<> outcome);

  // A master uses these functions.

  /// Makes this node's offsets the group's. A master calls it before it takes sends.
  void own_offsets();
  /// Waits until a fail-over cannot lose these accounts: a majority, or every replica, has them.
  Result<> await_accounts(Accounts::Version version);

  void export_tables(SectionWriter& out) const;
  /// @param known  what the last call for this replica has returned, if there was one
  std::string export_lmq_deletions(SectionWriter& out, std::string_view known);
  void export_seeds(SectionWriter& out, std::uint64_t phys) const;
  void export_progress(SectionWriter& out) const;
  /// Leaves out offsets and locks, which followers have from the log.
  void export_unlogged_progress(SectionWriter& out) const;
  void export_snapshot(SectionWriter& out, std::uint64_t phys);
  /// The version differs whenever a table does. Thread: any.
  std::string tables_version() const {
    return tables_version(d_.topics.version(), d_.groups.version());
  }
  static std::string tables_version(const proto::DataVersion& topics,
                                    const proto::DataVersion& groups);
  /// Runs `wake` once, at the next change of a table or wake_watchers(); it must not block or use
  /// the tables. Thread: any.
  void watch(std::function<void()> wake);
  void wake_watchers();

  // These functions need ordered().

  /// Recovery passes the stored state, which is empty if a snapshot will bring it, and then each
  /// change.
  Result<> restore(std::string_view state);
  Result<> replay(std::string_view change);
  /// Call it after recovery.
  /// @return the error of files_loaded(), unless the group's state makes up for it
  Result<> recovered();
  /// @return kCorrupt if the state is made of files that were damaged; `out` stays empty if it is
  /// useless
  Result<> export_state(std::string& out);
  Result<> begin_term();         ///< Call it before the gate opens.
  void propose_initial_state();  ///< Call it with the gate open, before clients are let in.
  void end_term();
  /// A follower's store may know of deletions that have no record in the log. It sends them with this
  /// verb, each as a field: kEarlierField and the name, the position.
  static constexpr std::string_view kEarlierDeletions = "earlier-deletions";
  static constexpr std::string_view kEarlierField = "at.";
  /// @return nothing until the group writes deletion records
  std::optional<std::vector<Deletion>> unlogged_deletions() const;

  // A replica uses these functions.

  /// Returns false until the group's offsets have arrived in this store. Thread: any
  bool has_offsets() const noexcept { return has_offsets_.load(); }
  /// Applies a committed change at log position `phys`.
  /// @param token  not 0 on the broker that proposed it
  Result<> apply_change(std::string_view change, std::uint64_t phys, tenon_token token);
  using AfterSection = std::function<Result<>(const Section&)>;
  Result<> adopt(std::string_view sections, const AfterSection& after = {});
  void offsets_replaced();  ///< The master's offsets have replaced this node's.
  Result<> adopt_progress(std::string_view sections);
  Result<> adopt_snapshot(std::string_view sections);
  /// A Java master tells no deletions: what its table has lost is deleted as of `phys`, our end of
  /// the log before the table was asked for.
  Result<> adopt_java_topics(std::string_view json, std::uint64_t phys);
  /// Applies the deletions that were told before the log had got to them. @param all  also those
  /// that it never will get to
  Result<> apply_late_deletions(bool all);
  /// The offsets here reflect the master's deletions below that log position.
  void offsets_are_as_of(std::uint64_t phys) noexcept { offsets_as_of_ = phys; }
  std::uint64_t offsets_as_of() const noexcept { return offsets_as_of_; }
  bool has_late_deletions();
  void forget_late_deletions();  ///< Their positions mean nothing in another master's log.
  /// Lists the topics that have messages from `phys` on but whose creation was never told.
  Result<> recover_topics(std::uint64_t phys);
  LocalCommits& local_commits() noexcept { return local_commits_; }

 private:
  void changed_here(SectionKind kind, std::string_view body);
  Result<> apply(const Section& section, std::uint64_t phys);
  Result<> confirm(const Section& section);
  Result<bool> drop_messages(std::string_view topic, std::uint64_t phys);
  Result<> forget_offsets(std::string_view topic);
  Result<> carry_out(const DeletionLog::Record& record, bool own, Tenure tenure, Held held) override
      TENON_REQUIRES(records_mutex_);
  bool records_groups() const noexcept override { return !ordered(); }
  void lmqs_deleted(std::span<const tenon_lmq_deletion> lmqs) override;
  void tables_changed() override { wake_watchers(); }
  void drop_offsets_of_topic(std::string_view topic) override;
  void drop_offsets_of_group(std::string_view group) override;
  Result<> remove_topic(const std::string& name, Held held) override;
  Result<> remove_group(std::string_view name, bool with_offsets) override;
  Result<> remove_lmqs(std::span<tenon_lmq_deletion> lmqs,
                       Tenure tenure,
                       std::shared_ptr<const void> held) override;
  Result<> drop_lmqs(std::span<tenon_lmq_deletion> lmqs);
  void drop_stale_lmq_offsets();
  Result<> copied(Result<> written) const;
  void take_state_from_tables() TENON_REQUIRES(state_mutex_);
  Result<> follow_state() TENON_REQUIRES(state_mutex_);

  LocalCommits local_commits_;
  Accounts accounts_;
  Proposals proposals_;
  LaterTables later_tables_{d_};
  ChangeLists change_lists_{d_.offsets};
  ReplicaFeed feed_{d_, *this};
  bool state_kept_ = false;

  Mutex state_mutex_;  ///< This mutex is held while a change goes to state and tables.
  GroupState state_{};
  enum class Source : std::uint8_t { kNone, kFiles, kGroup, kAwaited };
  Source source_ TENON_GUARDED_BY(state_mutex_) = Source::kNone;  ///< state_ has come from here.
  std::atomic<bool> has_offsets_{false};
  Result<> files_ = ok();
  bool used_backup_ = false;  ///< The topics or the groups were read from a backup.

  Mutex mutex_;
  std::vector<std::function<void()>> watchers_ TENON_GUARDED_BY(mutex_){};
  std::map<std::string, std::uint64_t> late_deletions_ TENON_GUARDED_BY(mutex_){};
  /// These LMQs were deleted last, at these log positions.
  std::deque<std::pair<std::string, std::uint64_t>> recent_lmqs_ TENON_GUARDED_BY(mutex_){};
  std::uint64_t lmqs_deleted_ TENON_GUARDED_BY(mutex_) = 0;
  /// This time tells this process from others.
  const std::uint64_t started_ns_ = d_.clock.mono_ns();
  std::atomic<std::uint64_t> offsets_as_of_{TENON_NO_LIMIT};
};

}  // namespace tenon::broker

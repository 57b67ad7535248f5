// One opening of a folder: what is in it, where the log ends, and what the queues lack.
#pragma once

#include "base/layout.h"
#include "base/markers.h"
#include "recovery/log_tail.h"
#include "write/dispatcher.h"
#include "write/indexer.h"
#include "write/parts.h"
#include "write/queue_keeper.h"

#include "tenon/store_format/log_judge.h"

#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_set>
#include <utility>
#include <vector>

namespace tenon::store_file {

using store_format::LogJudge;
using store_format::Verdict;

/// No other thread of the store runs, so it has the dispatch role without taking it. Thread: one, which
/// spreads the queues over several.
class Recovery final : private Replay {
 public:
  Recovery(const Parts& parts,
           FolderLock& lock,
           QueueKeeper& keeper,
           Indexer& indexer,
           Dispatcher& dispatcher);
  ~Recovery();
  Recovery(const Recovery&) = delete;
  Recovery& operator=(const Recovery&) = delete;

  /// Once, on parts that have nothing open.
  Result<tenon_recover_result> run(const tenon_recover_opts* o) TENON_REQUIRES(dispatch_role);

 private:
  struct Scan;
  /// The manifest, and how its queues compare with their files.
  struct Proof {
    struct Queue {
      const ManifestQueue* listed;
      std::uint64_t rebuild_from;  ///< log position; TENON_NO_LIMIT: it agrees
      bool is_read_whole;          ///< else only its end is compared
    };
    std::optional<Manifest> manifest;
    std::optional<Manifest> outdated;  ///< in its place, if the checkpoint is gone
    std::map<std::pair<std::string_view, std::uint32_t>, Queue> queues;
  };

  /// The units at the end of a queue that the log does not confirm.
  struct Ghosts {
    std::int64_t first;
    std::uint64_t sound_phys;  ///< max_phys() of the queue without them
  };

  Result<> open_folder(Layout& layout);
  Result<> open_log_folders() const;
  Result<> open_files(const Layout& layout) TENON_REQUIRES(dispatch_role);
  Result<> recover_queue(const Layout& layout, const QueueFolder& folder, ConsumeQueue& queue);
  Error lost_files(const ConsumeQueue& queue);
  store_format::LogEvidence find_evidence() TENON_REQUIRES(dispatch_role);
  Opening opening_of(const ConsumeQueue& queue) const;
  std::uint64_t skip_settled(const MappedFile& file) const;
  std::size_t choose_start(const std::vector<std::uint64_t>& bases, std::uint64_t known)
      TENON_REQUIRES(dispatch_role);
  Result<> scan_log(const tenon_recover_opts* o,
                    const std::vector<std::uint64_t>& bases,
                    Scan& scan) TENON_REQUIRES(dispatch_role);
  Result<> scan_files(const tenon_recover_opts* o, const LogJudge& judge, Scan& scan)
      TENON_REQUIRES(dispatch_role);
  Result<> scan_file(const tenon_recover_opts* o,
                     const LogJudge& judge,
                     MappedFile& file,
                     Scan& scan) TENON_REQUIRES(dispatch_role);
  Result<> settle(const Layout& layout, Scan& scan) TENON_REQUIRES(dispatch_role);
  Result<> settle_log(const Layout& layout, Scan& scan);
  Result<> settle_queue(ConsumeQueue& queue, std::uint64_t end) TENON_REQUIRES(dispatch_role);
  Result<std::uint64_t> index_start() TENON_REQUIRES(indexer_.step_mutex());

  // recovery_entries.cpp
  Result<> put_entry(ConsumeQueue& queue,
                     tenon_queue handle,
                     PlacedUnit placed,
                     const proto::MessageView& m,
                     bool inner) override TENON_REQUIRES(dispatch_role);
  bool forget_topic(std::string_view topic) override { return found_topics_.erase(topic) > 0; }
  Result<> keep_damaged(Verifier& verifier,
                        const std::uint8_t* at,
                        std::uint64_t pos,
                        const Verdict& verdict) TENON_REQUIRES(dispatch_role);
  Result<std::int64_t> first_ghost(ConsumeQueue& queue);
  std::uint64_t durable_limit() const;
  Result<> drop_ghosts(ConsumeQueue& queue, Ghosts ghosts);
  Result<> judge_ghosts() TENON_REQUIRES(dispatch_role);
  void find_holes(const LogJudge& judge, const MappedFile& file);
  bool is_in_hole(std::uint64_t phys) const;
  Result<> check_ends(ConsumeQueue& queue, const PlacedUnit& placed) TENON_REQUIRES(dispatch_role);
  Result<> cut_if_unsound(ConsumeQueue& queue, const PlacedUnit& wanted);
  Result<bool> is_place_of_another(ConsumeQueue& queue,
                                   const PlacedUnit& there,
                                   std::uint64_t phys);
  static Result<> recover_parts(ConsumeQueue& queue,
                                const PlacedUnit& placed,
                                std::span<const std::byte> body);

  // recovery_manifest.cpp
  void read_manifest(const Checkpoint& checkpoint);
  void distrust_manifest(std::string_view why);
  bool fits_log(const Manifest& manifest);
  void restore_origins(const Manifest& manifest);
  void open_manifest();
  Result<std::uint64_t> sound_end_of(ConsumeQueue& queue, const ManifestQueue& listed);
  Result<> prove_queue(ConsumeQueue& queue);
  bool is_wanted(std::string_view topic, std::uint32_t queue_id, const Unit& unit) const override;
  std::optional<bool> begins_anew(const ConsumeQueue& queue,
                                  const Unit& unit,
                                  bool own) const override;
  const ManifestQueue* proven_part_of(const ConsumeQueue& queue) const;
  bool is_rebuilt(const ConsumeQueue& queue) const;
  void plan_rebuilds();
  Result<> restore_next_offset(const ManifestQueue& listed);
  Result<> restore_next_offsets(std::uint64_t log_end);
  Result<> restore_expired_queues();

  const store::HostServices host_;
  const Options& options_;
  StoreStatus& status_;
  CommitLog& log_;
  QueueTable& queues_;
  KeyIndex& index_;
  OriginJournal& origins_;
  Integrity& integrity_;
  CheckpointFile& checkpoint_;
  ManifestFile& manifest_;
  FolderLock& lock_;
  QueueKeeper& keeper_;
  Indexer& indexer_;
  Dispatcher& dispatcher_;

  Opening opening_{};
  Proof proof_{};
  bool index_is_at_mark_ = false;
  bool is_foreign_ = false;     ///< RocketMQ or Tenon 1.0 has written last
  bool gaps_are_real_ = false;  ///< no queue misses what lies before the scan
  /// Sound queues have all up to here. What they do not have was removed with its topic, which may have
  /// been made again since.
  std::uint64_t settled_ = 0;
  std::optional<LogTail> tail_{};  ///< after a crash
  /// A queue has lost its units from here on to damage.
  std::atomic<std::uint64_t> rescan_from_{TENON_NO_LIMIT};
  /// The end of what the queues know. It stays in them also behind a lower visible limit.
  std::uint64_t once_visible_ = 0;
  /// Those that are left to judge_ghosts(), as the log may be damaged where they point.
  std::map<ConsumeQueue*, Ghosts> doubtful_{};
  std::mutex doubtful_mutex_{};
  /// The damage in the files that such units point into: where each stretch begins, by its end.
  std::map<std::uint64_t, std::uint64_t> holes_{};
  std::unordered_set<std::string_view> found_topics_{};  ///< have a queue in the folder
};

}  // namespace tenon::store_file

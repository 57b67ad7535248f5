// What the parts of the store share: its files, all positions, what went wrong, and its threads.
#pragma once

#include "commit_log.h"
#include "consume_queue.h"
#include "integrity.h"
#include "key_handover.h"
#include "key_index.h"
#include "markers.h"
#include "options.h"
#include "origin_journal.h"
#include "queue_table.h"
#include "scrubber.h"
#include "segment_age.h"
#include "trash.h"
#include "waker.h"

#include "tenon/plugin.hpp"
#include "tenon/store/host_services.h"
#include "tenon/store/record.h"

#include <array>
#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <unordered_set>
#include <vector>

namespace tenon::store_file {

using store_format::LogJudge;
using store_format::Manifest;
using store_format::ManifestQueue;
using store_format::Verdict;

/// The base of Store, for nobody else. Who may touch what: see the threads in store.h.
class StoreState {
 protected:
  enum class Phase : std::uint8_t { kIdle, kRecovered, kActive, kClosing };

  struct LightTarget {
    ConsumeQueue* queue = nullptr;
    tenon_queue handle = 0;
    std::int64_t offset = 0;
  };

  /// One of the single records that share a write.
  struct RunRecord {
    const tenon_record* record = nullptr;
    std::size_t bytes = 0;
    store::IndexedProperties indexed;
    ConsumeQueue* queue = nullptr;
    tenon_queue handle = 0;
    store::Stamp stamp{};
  };

  /// Recovery: the manifest, and how its queues compare with their files.
  struct Proof {
    struct Queue {
      const ManifestQueue* listed;
      std::uint64_t rebuild_from;  ///< log position; TENON_NO_LIMIT: it agrees
    };
    std::optional<Manifest> manifest;
    std::map<std::pair<std::string_view, std::uint32_t>, Queue> queues;
  };

  explicit StoreState(plugin::Host& host)
      : host_(host),
        options_(read_options(host)),
        index_(host_) {}

  store::HostServices host_;
  Options options_;
  std::uint64_t memory_bytes_ = 0;  ///< distance from the end within which data counts as hot
  std::atomic<Phase> phase_{Phase::kIdle};
  FolderLock lock_{};
  CommitLog log_{};
  QueueTable queues_{};
  KeyIndex index_;
  OriginJournal origins_{};
  Trash trash_{};
  Integrity integrity_{log_, host_};
  Scrubber scrubber_{log_, integrity_, options_, host_};
  std::atomic<std::uint64_t> rebuilds_{0};       ///< of queue entries and of the key index
  std::uint64_t rebuild_index_due_ns_ = 0;       ///< scrubber
  std::atomic<std::uint64_t> segment_bytes_{0};  ///< of the log's files, also before recovery

  // Locks, in the order in which they are taken; the dispatch role comes after the second.
  std::mutex retention_mutex_{};  ///< one round of retention, or a reset
  std::mutex origins_mutex_{};    ///< one deletion or seed, or a cut of the log
  std::mutex ahead_mutex_{};      ///< one step of the helper in the log, or a cut of it
  std::mutex trim_mutex_{};       ///< one removes files of a queue or moves its minimum

  std::mutex marks_mutex_{};  ///< one writes the checkpoint to its file; before checkpoint_mutex_
  std::mutex checkpoint_mutex_{};
  Checkpoint checkpoint_{};

  std::mutex manifest_mutex_{};    ///< one writes or removes its file; after all others
  Manifest blank_manifest_{};      ///< has the sizes of files, and vouches for nothing
  std::size_t manifest_hash_ = 0;  ///< of the bytes that were written last
  std::uint64_t opened_manifest_position_ = 0;  ///< dispatch role
  std::atomic<std::uint64_t> manifest_withdrawals_{0};
  std::atomic<bool> manifest_is_due_{false};
  std::atomic<bool> queues_are_short_{false};  ///< of entries that only a start can add

  std::mutex told_mutex_{};  ///< for the next two: see set_deletions_told()
  std::uint64_t deletions_told_from_ = TENON_NO_LIMIT;
  std::uint64_t deletions_told_to_ = TENON_NO_LIMIT;
  std::atomic<std::uint64_t> waits_at_{TENON_NO_LIMIT};  ///< the record that waits to be told

  alignas(64) std::atomic<bool> dispatch_role_{false};
  std::atomic<std::uint64_t> dispatched_{0};
  std::atomic<std::int64_t> last_dispatch_ms_{0};
  std::array<tenon_arrival, 256> arrivals_{};  ///< dispatch role
  std::size_t arrival_count_ = 0;
  std::vector<std::uint8_t> bitmap_{};  ///< dispatch role
  bool rebuilding_ = false;             ///< the log is read again; dispatch role
  /// Records that name an offset which another one has.
  struct Misplaced {
    std::uint64_t records = 0;
    std::uint64_t last_phys = 0;
  };
  std::map<std::string, Misplaced> misplaced_{};  ///< by topic; told_mutex_
  Opening opening_{};                             ///< what recovery found
  Proof proof_{};
  bool gaps_are_real_ = false;  ///< recovery: no queue misses what lies before the scan
  /// Recovery: sound queues have all up to here. What they do not have was
  /// removed with its topic, which may have been made again since.
  std::uint64_t settled_ = 0;
  /// Recovery: a queue has lost its units from here on to damage. By checkpoint_mutex_.
  std::uint64_t rescan_from_ = TENON_NO_LIMIT;
  /// Recovery: the end of what the queues know. It stays in them also behind a lower visible limit.
  std::uint64_t once_visible_ = 0;
  /// Recovery: topics that have a queue in the folder.
  std::unordered_set<std::string_view> found_topics_{};

  std::atomic<std::uint64_t> visible_limit_{TENON_NO_LIMIT};
  /// As log_.durable(), which follows once synchronous flush has dispatched the records.
  std::atomic<std::uint64_t> synced_{0};
  std::atomic<std::uint64_t> floor_{TENON_NO_LIMIT};
  std::atomic<std::int64_t> last_append_ms_{0};
  std::atomic<std::int64_t> append_since_ms_{0};  ///< 0 = no append is running
  std::atomic<tenon_status> failed_{TENON_OK};    ///< a failed sync: no further appends
  std::atomic<bool> queue_error_{false};
  std::atomic<bool> index_error_{false};
  std::atomic<bool> ext_error_{false};
  std::atomic<bool> read_error_{false};             ///< told that a queue cannot be read
  std::atomic<bool> disk_full_{false};              ///< by the policy of retention
  std::atomic<bool> append_full_{false};            ///< the last append found no space
  SegmentAge segment_age_{};                        ///< by retention_mutex_
  std::uint64_t held_since_ns_ = 0;                 ///< readers hold deleted files; retention
  std::atomic<std::uint64_t> log_error_due_ns_{0};  ///< when to tell of an unreadable page again
  std::atomic<bool> replica_{false};
  std::atomic<std::uint64_t> raw_end_{0};    ///< up to here append_raw may have written
  std::uint64_t stuck_at_ = TENON_NO_LIMIT;  ///< told that dispatch cannot pass; dispatch role
  std::atomic<bool> origins_error_{false};   ///< told that their file cannot be written
  std::atomic<std::uint64_t> appended_records_{0};

  std::vector<RunRecord> run_{};
  std::vector<std::byte> notes_room_{};  ///< for a batch that the host has not had surveyed
  std::string counted_text_{};           ///< properties of the record that is appended: see torn.h
  std::string inner_text_{};             ///< properties of the inner batch that is appended
  std::atomic<std::uint32_t> queue_rounds_{0};  ///< of the flusher

  std::vector<LightTarget> light_targets_{};  ///< of the record that is appended
  std::string light_text_{};                  ///< its properties
  std::atomic<bool> light_misfit_{false};     ///< told of offsets that do not fit
  std::atomic<bool> light_full_{false};       ///< told that there are too many

  std::mutex index_step_mutex_{};  ///< one step of the key index, or a truncate
  KeyGroup key_group_{};           ///< under index_step_mutex_
  KeyHandover key_handover_{};     ///< taken from under index_step_mutex_
  KeyHandover copied_keys_{};      ///< the same for what append_raw brings, from the dispatch role
  KeyGroup run_keys_{};            ///< dispatch role
  std::atomic<std::uint64_t> indexed_{0};
  std::atomic<std::uint64_t> reindex_to_{0};  ///< below this the index is being rebuilt
  std::mutex indexed_mutex_{};
  std::condition_variable indexed_cv_{};

  std::mutex sync_mutex_{};  ///< one sync of the log, or a truncate
  std::mutex durable_mutex_{};
  std::condition_variable durable_cv_{};
  bool fault_told_ = false;  ///< failed_ is set and the host was told; guarded by durable_mutex_
  std::atomic<std::uint64_t> wanted_{0};  ///< somebody waits for this durable position
  bool flush_late_ = false;  ///< told that something cannot be brought to the disk now; flusher
  std::uint64_t log_thorough_ns_ = 0;
  std::uint64_t log_round_ns_ = 0;
  std::uint64_t queue_thorough_ns_ = 0;
  std::uint64_t queue_thorough_phys_ = 0;  ///< how far the log was dispatched then
  std::uint64_t queue_round_ns_ = 0;

  std::atomic<std::uint64_t> window_{1u << 20};  ///< bytes that the helper keeps ready
  std::atomic<std::uint64_t> given_back_{0};
  std::uint64_t swept_ = 0;         ///< position of the sweep that is under way
  std::uint64_t sweep_due_ns_ = 0;  ///< in the past while one is

  Waker follower_waker_{};
  Waker flusher_waker_{};
  Waker helper_waker_{};
  std::atomic<bool> stop_follower_{false};
  std::atomic<bool> stop_others_{false};
  std::thread follower_{};
  std::thread flusher_{};
  std::thread helper_{};
};

}  // namespace tenon::store_file

// The store: commit log, consume queues and key index behind tenon.storage/1, compatible with the
// files of RocketMQ 4.9 (plug-in ABI §11, spec: store).
//
// It owns the files and those who work on them, and itself reads, expires and cuts. See README.md.
#pragma once

#include "base/layout.h"
#include "integrity/checked_batches.h"
#include "integrity/scrubber.h"
#include "log/segment_age.h"
#include "queue/entries_ahead.h"
#include "write/appender.h"
#include "write/dispatcher.h"
#include "write/flusher.h"
#include "write/helper.h"
#include "write/indexer.h"
#include "write/parts.h"
#include "write/queue_keeper.h"

#include "tenon/plugin.hpp"
#include "tenon/proto/message.h"
#include "tenon/store/record.h"

#include <atomic>
#include <cstdint>
#include <functional>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <string_view>

namespace tenon::store_file {

class Store {
 public:
  static constexpr plugin::About kAbout{
      .id = "tenon.store.file",
      .version = TENON_VERSION,
      .name = "File store",
      .vendor = "Tenon",
      .url = nullptr,
      .doc = "Commit log, consume queues and key index in the file format of RocketMQ 4.9",
      .flags = TENON_PLUGIN_OWNS_STATE | TENON_PLUGIN_STARTS_THREADS};
  static constexpr const auto& kKeys = kOptionKeys;
  static constexpr std::uint32_t kStorageCaps =
      TENON_STORAGE_SENDFILE | TENON_STORAGE_COLD | TENON_STORAGE_BITMAP | TENON_STORAGE_RAW |
      TENON_STORAGE_INNER_BATCH | TENON_STORAGE_PACKED_BATCH |
      std::uint32_t{TENON_STORAGE_AT_OFFSET};
  using Interfaces = plugin::Offers<plugin::Storage, plugin::Findings>;

  explicit Store(plugin::Host& host);
  ~Store();
  void activate();
  void deactivate();
  void status(const tenon_sink& out) { stats(&out); }
  void list_findings(const plugin::FindingSink& out) {
    flusher_.delay().list_findings(out, appender_.busy_ms(), status_.is_replica());
  }

  // tenon.storage/1; contracts in tenon/abi/storage.h.
  tenon_status recover(const tenon_recover_opts* o, tenon_recover_result* r, tenon_error* err);
  tenon_status append(const tenon_record* recs,
                      std::size_t stride,
                      std::size_t n,
                      tenon_append_result* out,
                      std::size_t out_stride,
                      tenon_error* err) {
    return appender_.append(recs, stride, n, out, out_stride, err);
  }
  tenon_status open_queue(tenon_str topic,
                          std::uint32_t queue_id,
                          std::uint32_t flags,
                          tenon_queue* out,
                          tenon_error* err);
  tenon_status queue_bounds(tenon_queue q, tenon_queue_bounds* out);
  tenon_status index_read(tenon_queue q,
                          std::int64_t from,
                          tenon_index_entry* out,
                          std::size_t stride,
                          std::size_t cap,
                          std::size_t* n,
                          std::int64_t* next,
                          tenon_hold* hold);
  tenon_status index_probe(tenon_queue q, std::int64_t from, std::size_t cap, std::uint32_t* flags);
  tenon_status fetch(const tenon_extent* ext,
                     std::size_t n,
                     std::uint32_t flags,
                     tenon_view* out,
                     std::size_t stride,
                     std::uint64_t* next_file,
                     tenon_hold* hold,
                     tenon_error* err);
  tenon_status message_at(std::uint64_t phys, tenon_view* out, tenon_hold* hold, tenon_error* err);
  tenon_status read_log(std::uint64_t phys,
                        std::uint32_t max_bytes,
                        std::uint32_t flags,
                        tenon_view* out,
                        tenon_hold* hold,
                        tenon_error* err);
  tenon_status log_bounds(tenon_log_bounds* out);
  tenon_status offset_by_time(
      tenon_queue q, std::int64_t ms, std::uint32_t boundary, std::int64_t* out, tenon_error* err);
  tenon_status time_of(tenon_queue q, std::int64_t offset, std::int64_t* ms, tenon_error* err);
  tenon_status request_flush(std::uint64_t upto) { return flusher_.request_flush(upto); }
  tenon_status flush_now(std::uint64_t upto, std::uint32_t timeout_ms, tenon_error* err) {
    return flusher_.flush_now(upto, timeout_ms, err);
  }
  tenon_status query_keys(const tenon_key_query* q,
                          tenon_extent* out,
                          std::size_t stride,
                          tenon_key_result* r,
                          tenon_error* err);
  tenon_status retention(const tenon_retention* p, tenon_retention_result* r, tenon_error* err);
  tenon_status set_floor(std::uint64_t phys);
  tenon_status drop_topics(const tenon_str* keep,
                           std::size_t n,
                           std::uint32_t* dropped,
                           tenon_error* err);
  tenon_status append_raw(std::uint64_t phys,
                          const tenon_bytes* pieces,
                          std::size_t n,
                          tenon_error* err) {
    return appender_.append_raw(phys, pieces, n, err);
  }
  tenon_status truncate(std::uint64_t phys, std::uint32_t flags, tenon_error* err);
  tenon_status reset(std::uint64_t start, tenon_error* err);
  tenon_status set_visible_limit(std::uint64_t phys);
  tenon_status rebuild_counters(tenon_error* err);
  void stats(const tenon_sink* out);
  tenon_status set_role(std::uint32_t role);
  tenon_status describe(tenon_storage_info* out);
  tenon_status disk_use(tenon_disk_use* out);
  tenon_status drop_topic(tenon_str topic, std::uint64_t phys, tenon_error* err);
  tenon_status drop_lmqs(tenon_lmq_deletion* lmqs, std::size_t n, tenon_error* err);
  tenon_status list_lmqs(tenon_str from, std::size_t cap, const tenon_queue_sink* out);
  tenon_status list_dropped(const tenon_queue_sink* out);
  tenon_status deleted_at(tenon_str topic, std::uint64_t* phys);
  tenon_status list_queues(std::uint64_t phys, const tenon_queue_sink* out);
  tenon_status seed_queue(tenon_str topic,
                          std::uint32_t queue_id,
                          std::int64_t next,
                          tenon_error* err);
  tenon_status list_damage(tenon_extent* out, std::size_t cap, std::size_t* n);
  tenon_status repair(std::uint64_t phys, tenon_bytes copy, tenon_error* err);
  tenon_status report_damage(const tenon_extent* range, const std::uint32_t* crc);
  void survey_batch(tenon_record* batch, void* notes, std::size_t notes_bytes) {
    Appender::survey_batch(batch, notes, notes_bytes);
  }
  void prepare_append(tenon_queue q) { queues_.prefetch(q); }
  tenon_status set_deletions_told(std::uint64_t from, std::uint64_t to);

 private:
  using Phase = StoreStatus::Phase;

  bool is_active() const noexcept { return status_.is_active(); }
  /// False while a reader holds a file.
  bool forget_all() TENON_REQUIRES(dispatch_role);

  // store_inner_batch.cpp
  /// The message of an inner batch that has this position, as a record; empty if none has.
  std::string inner_message_at(MappedFile& file, std::uint64_t phys, std::uint64_t limit);
  bool is_queued(const proto::MessageView& m);

  // store_lmq_deletion.cpp
  void fold_light_deletions();

  // store_retention.cpp
  struct Pressure;
  static Pressure pressure_of(const tenon_retention& p, std::uint32_t use);
  bool has_expired(const MappedFile& segment, const tenon_retention& p);
  void delete_log_files(const tenon_retention& p, bool force, tenon_retention_result& result);
  bool save_offsets(std::uint64_t log_min);
  void record_expired_queues(std::uint64_t log_min);
  void trim_queue(ConsumeQueue& queue);
  void trim_wiped_queues();
  void set_disk_full(const tenon_retention& p, std::uint32_t use, std::uint64_t disk_bytes);
  void report_held(std::size_t files);

  // store_read.cpp
  tenon_status unreadable(const ConsumeQueue& queue, const Error& error);
  tenon_status unreadable_log(const Error& error, tenon_error* err);
  tenon_view view_of(MappedFile& file, std::uint64_t phys, std::uint32_t bytes) const;
  std::uint32_t health() const noexcept;

  // store_search.cpp
  Result<std::int64_t> store_time_of(const Unit& unit);
  Result<std::optional<tenon_extent>> match_at(std::uint64_t phys, const tenon_key_query& q);
  Result<std::int64_t> time_at(ConsumeQueue& queue, std::int64_t number);

  // store_scrub.cpp
  void start_scrubber();
  std::uint32_t verify(Verifier& verifier, const std::uint8_t* at, const tenon_extent& e);
  void suspect_entry(ConsumeQueue& queue, std::int64_t offset);
  bool check_derived(const proto::MessageView& m);
  bool check_batch_entry(ConsumeQueue& queue, const PlacedUnit& wanted);
  bool add_missing_entry(ConsumeQueue& queue, const proto::MessageView& m);
  void report_rebuilt(const ConsumeQueue& queue, const PlacedUnit& entry);
  bool check_parts(const proto::MessageView& m);
  bool check_entry(const proto::MessageView& m, std::string_view topic, std::int64_t offset);
  void rebuild_index(const std::optional<std::string>& path);

  // store_replica.cpp
  tenon_status cut_log(std::uint64_t phys, bool durably, tenon_error* err);
  Result<> cut_to(std::uint64_t phys, bool durably) TENON_REQUIRES(dispatch_role,
                                                                   indexer_.step_mutex(),
                                                                   flusher_.sync_mutex(),
                                                                   helper_.ahead_mutex());
  bool is_frame_boundary(std::uint64_t phys);
  Result<> wait_for_readers(std::uint64_t phys, const std::function<bool()>& are_gone);
  Result<> remove_log_from(std::uint64_t phys) TENON_REQUIRES(helper_.ahead_mutex());
  void set_positions(std::uint64_t start)
      TENON_REQUIRES(dispatch_role, indexer_.step_mutex(), flusher_.sync_mutex());
  Result<> begin_at(std::uint64_t start) TENON_REQUIRES(dispatch_role,
                                                        indexer_.step_mutex(),
                                                        flusher_.sync_mutex(),
                                                        helper_.ahead_mutex());

  store::HostServices host_;
  Options options_;
  StoreStatus status_{host_};
  FolderLock lock_{};
  CommitLog log_{};
  QueueTable queues_{};
  KeyIndex index_{host_};
  OriginJournal origins_{};
  Integrity integrity_{log_, host_};
  CheckpointFile checkpoint_{host_, options_, status_, integrity_.sums()};
  ManifestFile manifest_{options_};
  const Parts parts_{host_,
                     options_,
                     status_,
                     log_,
                     queues_,
                     index_,
                     origins_,
                     integrity_,
                     checkpoint_,
                     manifest_};

  // Each knows only those before it.
  QueueKeeper keeper_{parts_};
  Indexer indexer_{parts_};
  Dispatcher dispatcher_{parts_, keeper_, indexer_};
  Flusher flusher_{parts_, keeper_, indexer_, dispatcher_};
  Helper helper_{parts_, dispatcher_.role(), flusher_};
  Appender appender_{parts_, indexer_.appended_keys(), dispatcher_, flusher_, helper_};
  EntriesAhead entries_ahead_{};
  Scrubber scrubber_{log_, integrity_, options_, host_};

  std::uint64_t memory_bytes_ = 0;  ///< distance from the end within which data counts as hot
  std::atomic<std::uint64_t> segment_bytes_{0};  ///< of the log's files, also before recovery
  std::atomic<bool> read_error_{false};          ///< told that a queue cannot be read
  CheckedBatches checked_batches_{};
  std::atomic<std::uint64_t> log_error_due_ns_{0};  ///< when to tell of an unreadable page again

  std::mutex retention_mutex_{};  ///< one round of retention, or a reset
  std::mutex origins_mutex_{};    ///< one deletion or seed, or a cut of the log
  std::atomic<std::uint64_t> floor_{TENON_NO_LIMIT};
  SegmentAge segment_age_{};       ///< by retention_mutex_
  std::set<tenon_queue> wiped_{};  ///< see trim_queue(); by retention_mutex_
  /// The size of the log when the disk became full; by retention_mutex_.
  std::optional<std::uint64_t> full_at_log_bytes_{};
  std::uint64_t held_since_ns_ = 0;  ///< readers hold deleted files; by retention_mutex_
};

}  // namespace tenon::store_file

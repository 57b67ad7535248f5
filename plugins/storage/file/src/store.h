// The store: commit log, consume queues and key index behind tenon.storage/1, compatible with the
// files of RocketMQ 4.9 (plug-in ABI §11, spec: store).
//
// Who does what:
//   append sequence   encodes into the log, assigns offsets; writes queue units itself as long as
//                     nothing is behind ("dispatch role")
//   follower thread   dispatches what the appender could not (recovery, visible limit, errors), and
//                     feeds the key index at its own pace, from the log or with what the appender hashed
//   flusher thread    brings log and queues to the disk, moves the durable position
//   helper thread     makes files and pages ready ahead of the appender, gives back those behind
//   scrubber thread   writes the log's checksums and searches for damage
#pragma once

#include "batch_notes.h"
#include "layout.h"
#include "store_state.h"

#include "tenon/plugin.hpp"
#include "tenon/plugin/deletion_record.hpp"
#include "tenon/proto/message.h"
#include "tenon/store/record.h"

#include <cstdint>
#include <functional>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

namespace tenon::store_file {

class Store : private StoreState {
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
  static constexpr std::uint32_t kStorageCaps = TENON_STORAGE_SENDFILE | TENON_STORAGE_COLD |
                                                TENON_STORAGE_BITMAP | TENON_STORAGE_RAW |
                                                TENON_STORAGE_INNER_BATCH;
  using Interfaces = plugin::Offers<plugin::Storage>;

  explicit Store(plugin::Host& host);
  ~Store();
  void activate();
  void deactivate();
  void status(const tenon_sink& out) { stats(&out); }

  // tenon.storage/1; contracts in tenon/abi/storage.h.
  tenon_status recover(const tenon_recover_opts* o, tenon_recover_result* r, tenon_error* err);
  tenon_status append(const tenon_record* recs,
                      std::size_t stride,
                      std::size_t n,
                      tenon_append_result* out,
                      std::size_t out_stride,
                      tenon_error* err);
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
  tenon_status request_flush(std::uint64_t upto);
  tenon_status flush_now(std::uint64_t upto, std::uint32_t timeout_ms, tenon_error* err);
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
                          tenon_error* err);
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
  void survey_batch(tenon_record* batch, void* notes, std::size_t notes_bytes);
  void prepare_append(tenon_queue q);
  tenon_status set_deletions_told(std::uint64_t from, std::uint64_t to);

 private:
  /// Waits for the dispatch role and has it for a scope.
  class DispatchRole {
   public:
    explicit DispatchRole(Store& store) noexcept
        : store_(store) {
      store_.wait_dispatch_role();
    }
    ~DispatchRole() { store_.give_dispatch_role(); }
    DispatchRole(const DispatchRole&) = delete;
    DispatchRole& operator=(const DispatchRole&) = delete;

   private:
    Store& store_;
  };

  // store_origins.cpp
  void drop_queue(ConsumeQueue& queue);
  Result<> restart_queue(ConsumeQueue& queue, std::int64_t offset);
  Result<> apply_origin(ConsumeQueue& queue, bool sound);
  std::uint32_t drop_queues_of(std::string_view topic, std::uint64_t phys);
  void open_origins(store_format::OriginsFile file);
  Result<> apply_origins();

  // dispatcher_deletions.cpp
  /// Topics, each with the log position at which its present life begins.
  using Lives = std::map<std::string, std::uint64_t, std::less<>>;
  std::vector<plugin::Deletion> deletions_at(std::uint64_t phys);
  bool has_entries_before(std::string_view topic, std::uint64_t phys);
  std::vector<std::string> lmqs_between(const plugin::Deletion& deletion) const;
  void drop_deleted_topic(const std::string& topic, std::uint64_t phys);
  Result<> dispatch_deletions(std::uint64_t phys);
  Result<Lives> lives_cut_at(std::uint64_t phys);

  // dispatcher_rebuild.cpp
  Result<> empty_queues(const std::vector<ConsumeQueue*>& queues);
  Result<> put_again(std::string_view topic,
                     std::uint32_t queue_id,
                     std::int64_t offset,
                     const proto::MessageView& m);
  Result<> read_again(std::uint64_t from,
                      std::uint64_t to,
                      const std::function<bool(std::string_view)>& chosen);
  Result<> rebuild_topics(const Lives& lives, std::uint64_t to);
  Result<> complete_light_queues(std::uint64_t to);

  // dispatcher_lower_offset.cpp
  enum class LowerOffset : std::uint8_t { kBeginsAnew, kDamage, kNotKnown };
  void forget_deletions_told(std::uint64_t phys);
  LowerOffset judge_lower_offset(ConsumeQueue& queue, const PlacedUnit& placed, bool own);
  Result<> misplace(ConsumeQueue& queue, const PlacedUnit& placed, bool own);
  std::uint64_t misplaced_records();
  Result<> follow_offset(ConsumeQueue& queue, const PlacedUnit& placed, bool own);

  // flusher_manifest.cpp
  /// A manifest without its checksums, and what they are to cover for each of its queues.
  struct ManifestDraft {
    struct Source {
      ConsumeQueue* queue = nullptr;
      Unflushed entries{};
      Unflushed extension{};
    };
    Manifest manifest{};
    std::vector<Source> sources{};
    std::uint64_t withdrawals = 0;
  };
  std::optional<std::uint32_t> log_crc_before(std::uint64_t position);
  std::optional<ManifestDraft> draft_manifest();
  Result<> write_manifest(ManifestDraft draft);
  void save_manifest(std::optional<ManifestDraft> draft);
  Result<> withdraw_manifest();

  // recovery_manifest.cpp
  void read_manifest(const Checkpoint& checkpoint);
  void distrust_manifest(std::string_view why);
  void open_manifest();
  Result<std::uint64_t> sound_end_of(ConsumeQueue& queue, const ManifestQueue& listed);
  Result<> prove_queue(ConsumeQueue& queue);
  bool is_wanted(std::string_view topic, std::uint32_t queue_id, const Unit& unit) const;
  const ManifestQueue* proven_part_of(const ConsumeQueue& queue) const;
  bool is_rebuilt(const ConsumeQueue& queue) const;
  void plan_rebuilds();
  Result<> restore_next_offsets(std::uint64_t log_end);

  // recovery.cpp
  struct Scan;
  Result<> open_folder(Layout& layout);
  Result<> open_log_folders() const;
  Result<> open_files(const Layout& layout);
  Result<> recover_queue(const Layout& layout, const QueueFolder& folder, ConsumeQueue& queue);
  Error lost_files(const ConsumeQueue& queue);
  std::size_t choose_start(const std::vector<std::uint64_t>& bases, std::uint64_t known);
  Result<> scan_log(const tenon_recover_opts* o,
                    const std::vector<std::uint64_t>& bases,
                    Scan& scan);
  Result<> scan_files(const tenon_recover_opts* o, const LogJudge& judge, Scan& scan);
  Result<> scan_file(const tenon_recover_opts* o,
                     const LogJudge& judge,
                     MappedFile& file,
                     Scan& scan);
  Result<> settle(const Layout& layout, Scan& scan);
  Result<> settle_log(const Layout& layout, Scan& scan);
  Result<> settle_queue(ConsumeQueue& queue, std::uint64_t end);
  Result<> drop_ghosts(ConsumeQueue& queue);
  bool is_record_of(const ConsumeQueue& queue,
                    std::int64_t offset,
                    const Unit& unit,
                    std::int64_t* store_ms = nullptr);
  Result<> cut_if_unsound(ConsumeQueue& queue, const PlacedUnit& wanted);
  Result<bool> is_place_of_another(ConsumeQueue& queue,
                                   const PlacedUnit& there,
                                   std::uint64_t phys);
  Result<std::uint64_t> index_start();
  void limit_mappings();
  void relieve(ConsumeQueue& queue);
  bool forget_all();  ///< false while a reader holds a file

  // appender.cpp
  /// One call of append.
  struct Batch {
    std::int64_t now_ms = 0;
    bool in_line = false;          ///< this call holds the dispatch role
    std::uint64_t dispatched = 0;  ///< up to here, while in_line
    std::uint64_t records = 0;
    tenon_error* err = nullptr;

    std::int64_t store_ms_of(const tenon_record& r) const noexcept {
      return r.store_ms != 0 ? r.store_ms : now_ms;
    }
  };
  tenon_status append_one(const tenon_record& r, Batch& batch, tenon_append_result& out);
  Result<std::uint8_t*> write_record(const tenon_record& r,
                                     std::int64_t queue_offset,
                                     Batch& batch,
                                     tenon_append_result& out);
  ConsumeQueue* queue_of(const tenon_record& r, tenon_queue& handle, tenon_status& status);
  tenon_status append_encoded(const tenon_record& r,
                              ConsumeQueue* queue,
                              tenon_queue handle,
                              Batch& batch,
                              tenon_append_result& out);
  void dispatch_in_line(Batch& batch,
                        ConsumeQueue& queue,
                        tenon_queue handle,
                        const PlacedUnit& placed,
                        tenon_bytes properties) {
    batch.in_line = batch.in_line && dispatch_one(queue, handle, placed, properties);
    batch.dispatched = batch.in_line ? placed.unit.phys + placed.unit.bytes : batch.dispatched;
  }
  tenon_status append_failed(const Error& error, tenon_error* err);
  void finish_append(Batch& batch);

  // appender_batch.cpp
  const BatchNotes* notes_of(const tenon_record& r);
  tenon_status append_batch(const tenon_record& r,
                            ConsumeQueue* queue,
                            tenon_queue handle,
                            Batch& batch,
                            tenon_append_result& out);
  tenon_status write_inner_batch(tenon_record r,
                                 const ConsumeQueue& queue,
                                 Batch& batch,
                                 tenon_append_result& out);
  tenon_status write_records(const tenon_record& r,
                             const BatchNotes& notes,
                             const ConsumeQueue& queue,
                             Batch& batch,
                             tenon_append_result& out);
  void hand_over_keys(const BatchNotes& notes,
                      bool inner,
                      const tenon_append_result& stored) noexcept;

  // appender_run.cpp
  std::size_t collect_run(const tenon_record* recs, std::size_t stride, std::size_t n);
  Result<> append_run(std::size_t bytes, Batch& batch);

  // store_inner_batch.cpp
  tenon_status with_inner_offsets(tenon_record& r, std::int64_t first, tenon_error* err);
  Result<> put_inner(ConsumeQueue& queue,
                     const PlacedUnit& placed,
                     std::span<const std::byte> body);
  Result<> recover_parts(ConsumeQueue& queue,
                         const PlacedUnit& placed,
                         std::span<const std::byte> body);
  /// As dispatch_one(), with an arrival for each message of the body.
  bool dispatch_inner(ConsumeQueue& queue,
                      tenon_queue handle,
                      const PlacedUnit& placed,
                      std::span<const std::byte> body,
                      const BatchNotes* notes = nullptr);
  /// The message of an inner batch that has this position, as a record; empty if none has.
  std::string inner_message_at(MappedFile& file, std::uint64_t phys, std::uint64_t limit);
  bool is_queued(const proto::MessageView& m);

  // store_lmq_deletion.cpp
  void drop_light_queues(const std::vector<ConsumeQueue*>& queues);
  void fold_light_deletions();

  // appender_light.cpp
  bool awaits_deletions(std::string_view name, std::uint64_t phys);
  std::optional<tenon_record> with_light_offsets(const tenon_record& r);
  ConsumeQueue* light_queue(std::string_view name, tenon_queue& handle);
  void advance_light_targets() noexcept;
  bool dispatch_light_targets(const Unit& unit, std::int64_t store_ms, tenon_bytes properties);
  Result<> dispatch_light_record(const proto::MessageView& m, const Unit& unit);

  // dispatcher.cpp
  bool take_dispatch_role() noexcept { return !dispatch_role_.exchange(true); }
  void give_dispatch_role() noexcept { dispatch_role_.store(false, std::memory_order_release); }
  void wait_dispatch_role() noexcept;
  /// Adds one entry to its queue and to the arrivals. False: the queue could not be written.
  bool dispatch_one(ConsumeQueue& queue,
                    tenon_queue handle,
                    const PlacedUnit& placed,
                    tenon_bytes properties);
  /// Keeps what pulls with a filter want to know in the queue's extension. @return what the queue
  /// unit holds in place of the tags code; that itself, if it cannot be kept.
  std::int64_t extend_unit(ConsumeQueue& queue, const tenon_arrival& entry, std::uint32_t bytes);
  Result<> dispatch_record(const proto::MessageView& m, std::uint64_t phys);
  Result<> check_ends(ConsumeQueue& queue, const PlacedUnit& placed);
  Result<> dispatch_entry(ConsumeQueue& queue,
                          tenon_queue handle,
                          std::int64_t offset,
                          Unit unit,
                          const proto::MessageView& m);
  void flush_arrivals(std::uint64_t dispatched);
  bool shows_only_synced() const noexcept {
    return options_.sync_flush && visible_limit_.load(std::memory_order_acquire) == TENON_NO_LIMIT;
  }
  void dispatch_synced();
  std::uint64_t dispatch_limit() const noexcept;
  enum class Pumped : std::uint8_t { kNothing, kMoved, kRoleTaken };
  Pumped pump();
  std::uint64_t pump_file(MappedFile& file, std::uint64_t pos, std::uint64_t limit);
  std::uint64_t pump_run(MappedFile& file,
                         const proto::MessageView& previous,
                         std::uint64_t pos,
                         std::uint64_t limit);
  bool index_some();
  std::uint64_t collect_keys(std::uint64_t pos, std::uint64_t limit);
  void run_follower();
  void index_failed(const Error& error);
  bool is_drained() const noexcept;

  // flusher.cpp
  void run_flusher();
  void run_helper();
  void wake_helper_if_due();
  void flush_log_round(std::uint64_t now_ns);
  void flush_queues_round(std::uint64_t now_ns);
  void flush_many_queues(std::uint32_t least_pages);
  [[nodiscard]] bool flush_queues(std::uint32_t least_pages);
  void allocate_ahead();
  void write_back(std::uint64_t upto);
  /// A failure stops the store or is tried again; log_.durable() tells how far it came.
  void sync_log(std::uint64_t target);
  Result<> sync_erasures();
  void flush_is_late();
  [[nodiscard]] bool flush_everything();
  bool commit_origins();
  void save_marks();
  void fail(const Error& error);
  void give_back_pages();
  bool sweep_pages(std::uint64_t now_ns);
  void unmap_queues();
  void publish(std::uint32_t changed);

  // store_retention.cpp
  struct Pressure;
  static Pressure pressure_of(const tenon_retention& p, std::uint32_t use);
  bool has_expired(const MappedFile& segment, const tenon_retention& p);
  void delete_log_files(const tenon_retention& p, bool force, tenon_retention_result& result);
  void set_disk_full(const tenon_retention& p, std::uint32_t use);
  void report_held(std::size_t files);

  // store_read.cpp
  tenon_status unreadable(const ConsumeQueue& queue, const Error& error);
  tenon_status unreadable_log(const Error& error, tenon_error* err);
  tenon_view view_of(MappedFile& file, std::uint64_t phys, std::uint32_t bytes) const;
  std::uint32_t health() const noexcept;

  // store_search.cpp
  Result<std::int64_t> store_time_of(const Unit& unit);
  std::optional<tenon_extent> match_at(std::uint64_t phys, const tenon_key_query& q);
  Result<std::int64_t> time_at(ConsumeQueue& queue, std::int64_t number);

  // store_scrub.cpp
  void start_scrubber();
  Result<> keep_damaged(Verifier& verifier,
                        const std::uint8_t* at,
                        std::uint64_t pos,
                        const Verdict& verdict);
  bool is_damaged(const Unit& unit);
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
  Result<> cut_to(std::uint64_t phys, bool durably);
  bool is_frame_boundary(std::uint64_t phys);
  Result<> cut_index(std::uint64_t phys, bool durably);
  Result<> remove_log_from(std::uint64_t phys);
  Result<> begin_at(std::uint64_t start);
  void rebuild_counters_now();
  void count_undispatched(std::uint64_t from, std::string_view only_topic);

  bool is_active() const noexcept {
    return phase_.load(std::memory_order_acquire) == Phase::kActive;
  }
};

}  // namespace tenon::store_file

// The message log of this broker, and the only way to the storage plug-in. It owns the write gate,
// the append sequence (one lock), the visible limit and the puts that wait for a watermark, and it
// hands the storage's events to the parts that listen.
#pragma once

#include "log/gate_pass.h"
#include "log/log_view.h"
#include "log/reserve.h"
#include "log/waiters.h"

#include "tenon/abi/plugin.h"
#include "tenon/base/clock.h"
#include "tenon/base/result.h"
#include "tenon/broker/broker.h"
#include "tenon/host/plugin_registry.h"
#include "tenon/host/storage_chain.h"
#include "tenon/record/delay_levels.h"

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::broker {

using record::DelayLevels;

/// Told about entries that became readable. Thread: the storage's, one call at a time, often with
/// the append lock held: must be short and must not append.
class ArrivalListener {
 public:
  virtual ~ArrivalListener() = default;
  virtual void arrived(std::span<const tenon_arrival> arrivals) noexcept = 0;
  /// Whether an arrival with TENON_WHOLE_BATCH will do. Thread: any.
  virtual bool takes_whole_batches(std::string_view /*topic*/) const noexcept { return true; }
};

/// Says beforehand which groups want a message. Thread: the storage's dispatch, also while it
/// recovers, one call at a time.
class IndexBitsSource {
 public:
  virtual ~IndexBitsSource() = default;
  /// @param bits  receives the map; all bits set: nothing is known
  virtual void fill_bits(const tenon_arrival& arrival,
                         std::uint8_t* bits,
                         std::size_t bytes) noexcept = 0;
};

/// Sees each record of an append around the storage's call, with the append lock held.
class Admission {
 public:
  virtual ~Admission() = default;
  /// @return false: the record is not stored, and `result` is filled
  virtual bool admit(std::size_t index, tenon_append_result& result) noexcept = 0;
  virtual void appended(std::size_t index, const tenon_append_result& result) noexcept = 0;
};

/// How the wait of a put for its watermarks ended.
enum class PutOutcome : std::uint8_t {
  kOk,
  kDiskTimeout,     ///< stored, not known to be durable; it hides the next two
  kReplicaTimeout,  ///< stored, not known to be on a replica
  kNoReplica,       ///< stored; no replica is near enough to be waited for
  kUnknown          ///< not known to be committed: the next leader may or may not have it
};
/// Whether the records stay in this broker's log, also through a power cut if flush is synchronous.
constexpr bool is_kept(PutOutcome outcome) noexcept {
  return outcome != PutOutcome::kDiskTimeout && outcome != PutOutcome::kUnknown;
}

/// Who may append.
enum class Gate : std::uint8_t { kClosed, kBroker /* its own puts only */, kOpen };

/// Options of every plug-in instance of a broker.
host::InstanceOptions instance_options(const BrokerConfig& config,
                                       const Clock& clock,
                                       std::string name,
                                       const PluginSlot& slot);

/// Life cycle: create() → wrap() → bind() if replicated → recover() → add listeners → activate() → close().
class Log final : public LogView, public host::StorageEvents {
 public:
  static Result<std::unique_ptr<Log>> create(const BrokerConfig& config,
                                             host::PluginRegistry& registry,
                                             const PluginSlot& slot,
                                             const Clock& clock,
                                             const DelayLevels& levels,
                                             std::function<void(std::string_view)> on_fault,
                                             IndexBitsSource* index_bits = nullptr);
  ~Log() override;
  Log(const Log&) = delete;
  Log& operator=(const Log&) = delete;

  /// Puts wrappers around the storage, the first outermost. Before bind().
  Result<> wrap(host::PluginRegistry& registry, std::span<const PluginSlot> slots);
  /// Those that are features too, the innermost first.
  std::span<const std::shared_ptr<host::Instance>> feature_wrappers() const noexcept {
    return feature_wrappers_;
  }
  const Clock& group_clock() const noexcept { return group_clock_; }
  host::Loads& loads() noexcept { return loads_; }
  /// Gives the storage to a replication plug-in, which must outlive close(); closes the gate.
  Result<> bind(const host::Interface<tenon_replication>& replication);
  Result<> recover();  ///< may take minutes
  std::int64_t recovered_store_ms() const noexcept { return recovered_.last_store_ms; }
  bool recovered_from_crash() const noexcept { return recovered_.was_abnormal != 0; }
  /// From now on it has the end of what clients may have seen, which outlives a killed process: the
  /// durable position under synchronous flush, else the log's end. It may be null.
  void show_end_in(std::shared_ptr<std::uint64_t> witness);
  void add(ArrivalListener& listener);
  Result<> activate();
  void close();  ///< deactivates the storage; idempotent

  // Appending. Thread: any.

  /// A put of the broker itself. Stamps store times and, for the schedule topic, delivery times.
  /// Every result has a status afterwards. Blocks while others append or the gate is paused. Does
  /// not allocate.
  /// @param tenure  if it is over, nothing is appended
  /// @param origins  as in tenon_host_feature.append_from
  void append(std::span<tenon_record> records,
              std::span<tenon_append_result> results,
              Tenure tenure,
              std::span<const tenon_origin> origins = {}) noexcept;
  /// The same for one message in the current tenure. Offsets and store time of `m` are ignored.
  /// @param queue  of m.topic; 0 = by its name
  [[nodiscard]] tenon_append_result put(const proto::MessageRecord& m,
                                        tenon_queue queue = 0) noexcept;
  /// The same for sends of clients, but gives up if others have the lock for `patience`, the gate is
  /// paused or too much is uncommitted. While producers are stopped, the sends that the Reserve does
  /// not admit get TENON_FULL. @return false: nothing happened
  [[nodiscard]] bool try_append(std::span<tenon_record> records,
                                std::span<tenon_append_result> results,
                                std::chrono::microseconds patience,
                                Admission* admission = nullptr) noexcept;
  /// Whether this disk is full, or the replication finds no room. The broker's own puts go on.
  bool stops_producers() const noexcept;
  /// For an Admission, which has the lock.
  bool is_held(std::string_view topic) const noexcept { return held_topics_.contains(topic); }
  /// Whether one append has held the lock for longer than the limit (spec: broker §3.2).
  bool page_cache_busy() const noexcept;

  // Waiting for watermarks. Thread: any.

  Tenure tenure() const noexcept {
    return tenure_.load(std::memory_order_acquire);
  }  ///< sample it before the append
  /// Whether the storage or the configuration asks for that.
  bool waits_for_disk() const noexcept { return config_.sync_flush || flushes_synchronously(); }
  /// Whether a put has anything to wait for; if not, the two functions below end at once.
  bool puts_wait() const noexcept {
    return waits_for_disk() || has(TENON_REPLICATION_WAITS | TENON_REPLICATION_COMMITS);
  }
  /// Whether records are visible, and safe from being cut, only once a majority has them.
  bool commits() const noexcept { return has(TENON_REPLICATION_COMMITS); }
  /// Runs `done` once, when the log up to `end` is as safe as the configuration asks or the wait is
  /// over; perhaps at once, else on a thread that must not block. @param puts  how many it stands for
  void when_settled(std::uint64_t end,
                    Tenure tenure,
                    std::function<void(PutOutcome)> done,
                    std::size_t puts = 1);
  [[nodiscard]] PutOutcome await(std::uint64_t end,
                                 Tenure tenure);  ///< the same, blocking; not on an I/O thread
  std::size_t waiting_puts() const noexcept {
    return waiting_puts_.load(std::memory_order_relaxed);
  }
  /// Ends the waits whose deadline has passed; kNoDeadline ends all.
  void expire_waits(std::uint64_t now_ns);
  /// Up to here the log is durable and, where it commits, committed.
  std::uint64_t safe_end() const noexcept;
  /// Asks for a flush and waits for safe_end(). @return false: timed out, or the tenure ended
  [[nodiscard]] bool wait_safe(std::uint64_t end, std::chrono::milliseconds timeout) const;
  /// Waits until the records in front of `position` are in their queues.
  /// @return kStale if the tenure ends first, kTimeout if the dispatcher stands still for `patience`
  Result<> wait_dispatched(std::uint64_t position,
                           Tenure tenure,
                           std::chrono::milliseconds patience = std::chrono::seconds(30)) const;
  void request_flush(std::uint64_t upto) const noexcept;

  // The gate. Thread: any but one that is inside of a call of the storage.

  bool writable() const noexcept { return gate_.load(std::memory_order_acquire) != Gate::kClosed; }
  bool is_replicated() const noexcept { return replicated_; }
  /// Whether this is a replicated log that takes no sends.
  bool is_replica() const noexcept {
    return replicated_ && gate_.load(std::memory_order_acquire) != Gate::kOpen;
  }
  /// Of a replicated log: false unless the gate is open and not about to be paused or lowered.
  GatePass pass_gate() noexcept;
  /// For an admitted request that goes on in a queue or on another thread.
  GatePass extend_pass() noexcept { return GatePass(replicated_ ? &admitted_ : nullptr); }
  /// Ends the tenure: on return no append runs or starts, and no put waits for replicas.
  void close_gate();
  /// @return false if that tenure is over or the storage has failed
  bool open_gate(Gate gate, Tenure tenure);
  void pause_gate(bool on);  ///< appends wait; on return none runs
  /// Waits until all records are in their queues, then lets the queues count on from there.
  /// @return kStale if the tenure ended first
  Result<> catch_up(Tenure tenure);
  void set_storage_role(std::uint32_t role);
  /// See the storage's function. A replication that orders deletions in the log calls that itself.
  void set_deletions_told(std::uint64_t from, std::uint64_t to);
  void set_put_timeout(std::chrono::milliseconds timeout) noexcept;
  void replication_progress(const tenon_progress& p) noexcept;

  // Removing and seeding. Thread: one that may block on the disk.

  /// While a topic is held, puts to it fail with kNotReady. On return none is running.
  /// So do those that name a held LMQ, but try_append() lets them wait.
  void hold_topic(const std::string& topic, bool held);
  /// Deletes the topic's messages below `phys` for good. @return false if that was done before;
  /// kUnsupported from a storage that cannot record it
  Result<bool> drop_topic(std::string_view topic, std::uint64_t phys);
  tenon_status drop_topics(const tenon_str* keep,
                           std::size_t n,
                           std::uint32_t* dropped,
                           tenon_error* error) const noexcept {
    return call(storage_->drop_topics, keep, n, dropped, error);
  }
  tenon_status retention(const tenon_retention* policy,
                         tenon_retention_result* result,
                         tenon_error* error) const noexcept;
  Result<> seed_queue(std::string_view topic, std::uint32_t queue_id, std::int64_t next);
  /// Offers the storage another broker's copy of a range of damage().
  Result<> repair(std::uint64_t phys, std::string_view copy);
  Result<> flush();  ///< all that was appended or seeded

  // host::StorageEvents
  void progress(const tenon_progress& p) noexcept override;
  void arrivals(const tenon_arrival* first, std::size_t stride, std::size_t n) noexcept override;
  bool takes_whole_batches(std::string_view topic) const noexcept override;
  void index_bits(const tenon_arrival* first,
                  std::size_t stride,
                  std::size_t n,
                  std::uint8_t* bits,
                  std::size_t bits_stride) noexcept override;
  tenon_status deliver_time(std::uint32_t level,
                            std::int64_t store_ms,
                            std::int64_t& out) noexcept override;
  void fault(tenon_status why, std::string_view what) noexcept override;
  void loading(const void* plugin, std::uint64_t load) override { loads_.loading({plugin, load}); }
  void loaded(const void* plugin,
              std::uint64_t load,
              tenon_status status,
              std::string_view reason) override {
    loads_.loaded({plugin, load}, status, reason);
  }
  /// Takes no put any more and tells the program to stop. Does not wait for a running append.
  void fail(std::string_view what) noexcept;

 private:
  Log(const BrokerConfig& config,
      const Clock& clock,
      const DelayLevels& levels,
      std::function<void(std::string_view)> on_fault);
  bool has(std::uint32_t caps) const noexcept { return (replication_->caps & caps) != 0; }
  bool flushes_synchronously() const noexcept { return (info_.flags & TENON_INFO_SYNC_FLUSH) != 0; }
  void show_end(std::uint64_t end) noexcept;
  void finish_admitted();
  /// Why nothing can be appended now, or TENON_OK; TENON_FULL stops only producers. With the lock.
  tenon_status refusal(Gate needed) const noexcept;
  bool is_at_head(std::span<const tenon_origin> origins) const noexcept;
  bool names_held_lmq(const tenon_record& record) const noexcept;  ///< with the lock
  void append_locked(std::span<tenon_record> records,
                     std::span<tenon_append_result> results,
                     Admission* admission,
                     Reserve* reserve = nullptr) noexcept;
  void store(std::span<tenon_record> records, std::span<tenon_append_result> results) noexcept;

  const BrokerConfig& config_;
  const Clock& clock_;
  const GroupClock group_clock_{clock_, doubts()};
  const DelayLevels& levels_;
  std::function<void(std::string_view)> on_fault_;
  IndexBitsSource* index_bits_ = nullptr;
  std::vector<ArrivalListener*> arrival_listeners_{};
  host::Loads loads_{};
  std::unique_ptr<host::Instance> instance_{};
  std::optional<host::StorageChain> chain_{};
  std::vector<std::shared_ptr<host::Instance>> wrappers_{};  ///< the innermost first
  std::vector<std::shared_ptr<host::Instance>> feature_wrappers_{};
  host::Interface<tenon_replication> replication_{};
  bool replicated_ = false;
  tenon_recover_result recovered_{};
  bool active_ = false;

  std::timed_mutex append_mutex_;
  std::mutex witness_mutex_;
  std::shared_ptr<std::uint64_t> witness_{};  ///< by witness_mutex_
  std::condition_variable_any resumed_;
  bool paused_ = false;                                    ///< by append_mutex_
  std::multiset<std::string, std::less<>> held_topics_{};  ///< by append_mutex_
  std::atomic<std::int64_t> append_since_ms_{0};           ///< 0 = nobody appends
  std::atomic<Gate> gate_{Gate::kOpen};
  std::atomic<bool> admits_{true};
  std::atomic<std::int32_t> admitted_{0};
  std::atomic<bool> failed_{false};  ///< after a fault or a stop the gate stays closed
  std::atomic<Tenure> tenure_{0};
  mutable Reserve reserve_{};  ///< retention() keeps it informed

  Waiters for_disk_{};
  Waiters for_replicas_{};
  std::atomic<std::uint64_t> committed_{0};
  std::atomic<std::uint64_t> put_timeout_ns_{0};
  std::atomic<std::size_t> waiting_puts_{0};
};

}  // namespace tenon::broker

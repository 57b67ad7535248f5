// Derives the consume queues from the log, and tells the host of their new entries. An append does that
// in line while nothing is behind. The dispatcher's thread does the rest, and drives the Indexer.
#pragma once

#include "base/waker.h"
#include "queue/dispatch_role.h"
#include "write/batch_notes.h"
#include "write/indexer.h"
#include "write/parts.h"
#include "write/queue_keeper.h"

#include "tenon/plugin/deletion_record.hpp"
#include "tenon/proto/message.h"

#include <array>
#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

namespace tenon::store_file {

/// What dispatch asks a recovery, whose queues may have any part of their entries already.
class Replay {
 public:
  /// Whether a record that no origin hides has to be put into a queue, or compared.
  virtual bool is_wanted(std::string_view topic,
                         std::uint32_t queue_id,
                         const Unit& unit) const = 0;
  /// @param inner  `m` is an inner batch, and this is its own queue
  virtual Result<> put_entry(ConsumeQueue& queue,
                             tenon_queue handle,
                             PlacedUnit placed,
                             const proto::MessageView& m,
                             bool inner) TENON_REQUIRES(dispatch_role) = 0;
  /// Of a record with offset 0 in a queue that has messages. Nothing if the store has not met it before.
  virtual std::optional<bool> begins_anew(const ConsumeQueue& queue,
                                          const Unit& unit,
                                          bool own) const = 0;
  /// For a deleted topic. @return whether the folder had a queue of it
  virtual bool forget_topic(std::string_view topic) = 0;

 protected:
  ~Replay() = default;
};

/// Thread: start() and stop() control, the rest any.
class Dispatcher {
 public:
  /// Topics, each with the log position at which its present life begins.
  using Lives = std::map<std::string, std::uint64_t, std::less<>>;
  enum class Pumped : std::uint8_t { kNothing, kMoved, kRoleTaken };

  Dispatcher(const Parts& parts, QueueKeeper& keeper, Indexer& indexer)
      : host_(parts.host),
        options_(parts.options),
        status_(parts.status),
        log_(parts.log),
        queues_(parts.queues),
        origins_(parts.origins),
        integrity_(parts.integrity),
        manifest_(parts.manifest),
        keeper_(keeper),
        indexer_(indexer) {}

  void start();
  /// Once all is dispatched and indexed, or cannot be.
  void stop();
  void wake() { waker_.wake(); }
  DispatchRole& role() noexcept { return role_; }

  std::uint64_t dispatched() const noexcept { return dispatched_.load(); }
  /// Store time of the newest entry.
  std::int64_t newest_ms() const noexcept { return newest_ms_.load(std::memory_order_acquire); }
  bool has_error() const noexcept { return queue_error_.load(std::memory_order_relaxed); }
  bool is_drained() const noexcept;
  /// Tells the host all positions.
  void publish(std::uint32_t changed);

  std::uint64_t visible_limit() const noexcept { return visible_limit_.load(); }
  void set_visible_limit(std::uint64_t phys);
  bool shows_only_synced() const noexcept {
    return options_.sync_flush && visible_limit() == TENON_NO_LIMIT;
  }
  /// As CommitLog::durable(), which follows once synchronous flush has dispatched the records.
  void set_synced(std::uint64_t phys) noexcept { synced_.store(phys, std::memory_order_release); }
  std::uint64_t dispatch_limit() const noexcept;
  Pumped pump() TENON_EXCLUDES(dispatch_role);
  void dispatch_synced() TENON_EXCLUDES(dispatch_role);

  /// Takes the role for an append, if it is free and nothing is behind.
  bool begin_in_line(std::uint64_t end) noexcept TENON_TRIES(dispatch_role) TENON_UNCHECKED {
    if (visible_limit() != TENON_NO_LIMIT || dispatched() != end || has_error() || !role_.take()) {
      return false;
    }
    if (dispatched() != end) {
      role_.give();
      return false;
    }
    return true;
  }
  /// Adds one entry to its queue and to the arrivals. False: the queue could not be written.
  bool dispatch_one(ConsumeQueue& queue,
                    tenon_queue handle,
                    const PlacedUnit& placed,
                    tenon_bytes properties) TENON_REQUIRES(dispatch_role);
  /// As dispatch_one(), with an arrival for each message of the plain body.
  /// @param whole  one for all of them instead
  bool dispatch_inner(ConsumeQueue& queue,
                      tenon_queue handle,
                      const PlacedUnit& placed,
                      std::span<const std::byte> body,
                      bool whole,
                      const BatchNotes* notes = nullptr) TENON_REQUIRES(dispatch_role);
  bool dispatch_inner(ConsumeQueue& queue,
                      tenon_queue handle,
                      const PlacedUnit& placed,
                      const proto::MessageView& m) TENON_REQUIRES(dispatch_role);
  Result<> dispatch_record(const proto::MessageView& m, std::uint64_t phys)
      TENON_REQUIRES(dispatch_role);
  void flush_arrivals(std::uint64_t dispatched) TENON_REQUIRES(dispatch_role);
  /// Keeps what pulls with a filter want to know in the queue's extension. @return what the queue
  /// unit holds in place of the tags code; that itself, if it cannot be kept.
  std::int64_t extend_unit(ConsumeQueue& queue, const tenon_arrival& entry, std::uint32_t bytes)
      TENON_REQUIRES(dispatch_role);

  /// For the time of a recovery; null after it.
  void set_replay(Replay* replay) TENON_REQUIRES(dispatch_role);
  /// Goes on at `phys`, up to which the queues have all.
  void begin_at(std::uint64_t phys, std::int64_t newest_ms) TENON_REQUIRES(dispatch_role);
  /// For a log and queues that were cut there.
  void cut_to(std::uint64_t phys) TENON_REQUIRES(dispatch_role);

  // dispatcher_deletions.cpp
  Result<Lives> lives_cut_at(std::uint64_t phys) TENON_REQUIRES(dispatch_role);

  // dispatcher_rebuild.cpp
  Result<> rebuild_topics(const Lives& lives, std::uint64_t to) TENON_REQUIRES(dispatch_role);
  Result<> find_foreign_deletions(bool is_foreign, std::uint64_t to) TENON_REQUIRES(dispatch_role);
  Result<> complete_lmqs(std::uint64_t to) TENON_REQUIRES(dispatch_role);
  Result<> complete_packed_batches(std::uint64_t to) TENON_REQUIRES(dispatch_role);
  void rebuild_counters() TENON_REQUIRES(dispatch_role);
  void count_undispatched(std::uint64_t from, std::string_view only_topic)
      TENON_REQUIRES(dispatch_role);

  // dispatcher_lower_offset.cpp
  Result<> follow_offset(ConsumeQueue& queue, const PlacedUnit& placed, bool own)
      TENON_REQUIRES(dispatch_role);
  /// See tenon_storage.set_deletions_told.
  void set_deletions_told(std::uint64_t from, std::uint64_t to);
  void forget_deletions_told(std::uint64_t phys);
  std::uint64_t misplaced_records();
  std::uint64_t deletions_told_from();

 private:
  enum class LowerOffset : std::uint8_t { kBeginsAnew, kDamage, kNotKnown };
  /// Records that name an offset which another one has.
  struct Misplaced {
    std::uint64_t records = 0;
    std::uint64_t last_phys = 0;
  };

  void run();
  std::uint64_t pump_file(MappedFile& file, std::uint64_t pos, std::uint64_t limit)
      TENON_REQUIRES(dispatch_role);
  std::uint64_t pump_run(MappedFile& file,
                         const proto::MessageView& previous,
                         std::uint64_t pos,
                         std::uint64_t limit) TENON_REQUIRES(dispatch_role);
  bool is_wanted(std::string_view topic, std::uint32_t queue_id, const Unit& unit) const
      TENON_REQUIRES(dispatch_role) {
    return !origins_.hides(topic, queue_id, unit.phys) &&
           (replay_ == nullptr || replay_->is_wanted(topic, queue_id, unit));
  }
  Result<> dispatch_entry(ConsumeQueue& queue,
                          tenon_queue handle,
                          std::int64_t offset,
                          Unit unit,
                          const proto::MessageView& m) TENON_REQUIRES(dispatch_role);
  bool awaits_deletions(std::string_view name, std::uint64_t phys);
  Result<> dispatch_light_record(const proto::MessageView& m, const Unit& unit)
      TENON_REQUIRES(dispatch_role);
  void index_failed(const Error& error);

  // dispatcher_deletions.cpp
  std::vector<plugin::Deletion> deletions_at(std::uint64_t phys);
  bool has_entries_before(std::string_view topic, std::uint64_t phys) TENON_REQUIRES(dispatch_role);
  std::vector<std::string> lmqs_between(const plugin::Deletion& deletion) const
      TENON_REQUIRES(dispatch_role);
  void drop_deleted_topic(const std::string& topic, std::uint64_t phys)
      TENON_REQUIRES(dispatch_role);
  Result<> dispatch_deletions(std::uint64_t phys) TENON_REQUIRES(dispatch_role);

  // dispatcher_rebuild.cpp
  Result<> empty_queues(const std::vector<ConsumeQueue*>& queues) TENON_REQUIRES(dispatch_role);
  Result<> put_again(std::string_view topic,
                     std::uint32_t queue_id,
                     std::int64_t offset,
                     const proto::MessageView& m) TENON_REQUIRES(dispatch_role);
  Result<> for_each_record(std::uint64_t from,
                           std::uint64_t to,
                           const std::function<Result<>(const proto::MessageView&)>& use)
      TENON_REQUIRES(dispatch_role);
  Result<> read_again(std::uint64_t from,
                      std::uint64_t to,
                      const std::function<bool(std::string_view)>& chosen)
      TENON_REQUIRES(dispatch_role);

  // dispatcher_lower_offset.cpp
  LowerOffset judge_lower_offset(ConsumeQueue& queue, const PlacedUnit& placed, bool own)
      TENON_REQUIRES(dispatch_role);
  Result<> misplace(ConsumeQueue& queue, const PlacedUnit& placed, bool own)
      TENON_REQUIRES(dispatch_role);

  const store::HostServices host_;
  const Options& options_;
  StoreStatus& status_;
  CommitLog& log_;
  QueueTable& queues_;
  OriginJournal& origins_;
  Integrity& integrity_;
  ManifestFile& manifest_;
  QueueKeeper& keeper_;
  Indexer& indexer_;

  std::atomic<std::uint64_t> visible_limit_{TENON_NO_LIMIT};
  std::atomic<std::uint64_t> synced_{0};
  std::atomic<bool> queue_error_{false};
  std::atomic<bool> ext_error_{false};
  std::atomic<bool> light_misfit_{false};  ///< told of offsets that do not fit

  alignas(64) DispatchRole role_{};
  std::atomic<std::uint64_t> dispatched_{0};
  std::atomic<std::int64_t> newest_ms_{0};
  std::array<tenon_arrival, 256> arrivals_ TENON_GUARDED_BY(dispatch_role){};
  std::size_t arrival_count_ TENON_GUARDED_BY(dispatch_role) = 0;
  std::vector<std::uint8_t> bitmap_ TENON_GUARDED_BY(dispatch_role){};
  KeyGroup run_keys_ TENON_GUARDED_BY(dispatch_role){};
  Replay* replay_ TENON_GUARDED_BY(dispatch_role) = nullptr;
  bool rebuilding_ TENON_GUARDED_BY(dispatch_role) = false;  ///< the log is read again
  /// Told that dispatch cannot pass it.
  std::uint64_t stuck_at_ TENON_GUARDED_BY(dispatch_role) = TENON_NO_LIMIT;

  Mutex told_mutex_{};
  std::uint64_t deletions_told_from_ TENON_GUARDED_BY(told_mutex_) = TENON_NO_LIMIT;
  std::uint64_t deletions_told_to_ TENON_GUARDED_BY(told_mutex_) = TENON_NO_LIMIT;
  std::map<std::string, Misplaced> misplaced_ TENON_GUARDED_BY(told_mutex_){};  ///< by topic
  std::atomic<std::uint64_t> waits_at_{TENON_NO_LIMIT};  ///< the record that waits to be told

  Waker waker_{};
  std::atomic<bool> stopping_{false};
  std::thread thread_{};
};

}  // namespace tenon::store_file

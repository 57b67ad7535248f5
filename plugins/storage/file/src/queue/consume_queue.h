// One consume queue: units that point into the commit log (spec: store §5). Units are counted by their
// number, messages by their queue offset; the two are the same unless it is a batch queue.
#pragma once

#include "queue/consume_queue_ext.h"
#include "queue/queue_files.h"
#include "queue/queue_survey.h"

#include "tenon/base/result.h"
#include "tenon/store_format/batch_queue.h"
#include "tenon/store_format/unit.h"

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace tenon::store_file {

using store_format::kUnitBytes;
using store_format::load_unit;
using store_format::PlacedUnit;
using store_format::QueueType;
using store_format::store_unit;
using store_format::Unit;

/// Threads: put() and everything marked "dispatch role" belongs to whoever dispatches; next() and
/// advance() to the append sequence; reads are for any thread.
class ConsumeQueue {
 public:
  ConsumeQueue(std::string topic,
               std::uint32_t id,
               QueueType type,
               std::string folder,
               std::uint64_t file_bytes,
               QueueShared& shared);

  const std::string& topic() const noexcept { return topic_; }
  std::uint32_t id() const noexcept { return id_; }
  QueueType type() const noexcept { return type_; }
  QueueFiles& files() noexcept { return files_; }
  /// The extension; null without one.
  ConsumeQueueExt* ext() const noexcept { return ext_.get(); }
  /// Gives the queue an extension in that folder. Dispatch role, before use.
  void extend(std::string folder, std::uint64_t file_bytes) {
    ext_ = std::make_unique<ConsumeQueueExt>(std::move(folder), file_bytes, shared_);
    files_.write_after(ext_->files());
  }

  std::int64_t min_offset() const noexcept {
    return (type_ == QueueType::kBatch ? batch_min_ : min_).load(std::memory_order_acquire);
  }
  std::int64_t max_offset() const noexcept {
    return (type_ == QueueType::kBatch ? batch_max_ : max_).load(std::memory_order_acquire);
  }
  /// The same two as numbers of units.
  std::int64_t first_unit() const noexcept { return min_.load(std::memory_order_acquire); }
  std::int64_t end_unit() const noexcept { return max_.load(std::memory_order_acquire); }
  std::int64_t units_per_file() const noexcept { return number_at(files_.file_bytes()); }
  /// Where in files() the unit with that number lies.
  std::uint64_t position_of(std::int64_t number) const noexcept {
    return static_cast<std::uint64_t>(number) * unit_bytes();
  }
  std::int64_t number_at(std::uint64_t position) const noexcept {
    return static_cast<std::int64_t>(position / unit_bytes());
  }
  /// 0: not known. A minimum that is read after this is at least the one that it belongs to.
  std::uint64_t min_phys() const noexcept { return min_phys_.load(std::memory_order_acquire); }
  std::int64_t last_store_ms() const noexcept {
    return last_store_ms_.load(std::memory_order_relaxed);
  }
  void set_last_store_ms(std::int64_t ms) noexcept {
    last_store_ms_.store(ms, std::memory_order_relaxed);
  }

  /// Next queue offset of the append sequence.
  std::int64_t next() const noexcept { return next_; }
  void advance(std::int64_t by) noexcept { next_ += by; }
  void rebuild_counter() noexcept { next_ = max_offset(); }
  /// For a record that is in the log and not here yet.
  void set_next(std::int64_t offset) noexcept { next_ = offset; }

  /// Loads what the files say: end, last physical offset. Dispatch role, before use.
  Result<> recover(const Opening& opening);
  /// Right after recover(): whether a damaged unit has ended the queue.
  bool ends_at_damage() const noexcept { return survey_ != nullptr && survey_->damaged_behind; }
  bool is_vouched_for() const noexcept { return survey_ != nullptr && survey_->is_vouched_for; }
  /// Ends what recover() began, once the queue agrees with the log: nothing stale stays behind its end
  /// (spec: store §13.3) or that of the extension, and it begins with the first message that the log has.
  /// Dispatch role, while nobody else knows the queue.
  Result<> settle(const Opening& opening);
  /// Adds the unit of a record, unless the queue has it already. A gap is padded with filler (a batch
  /// queue needs none), so that offsets never shift (spec: store §5.2 trap). Dispatch role.
  Result<> put(const PlacedUnit& placed) {
    if (placed.unit.phys + placed.unit.bytes <= max_phys()) {
      return ok();
    }
    if (placed.offset == max_.load(std::memory_order_relaxed) && type_ == QueueType::kSimple &&
        try_append(placed.unit)) [[likely]] {
      note_added(placed);
      max_.store(placed.offset + 1, std::memory_order_release);
      return ok();
    }
    return put_slow(placed);
  }
  /// put(), whatever record the last unit names.
  Result<> put_slow(const PlacedUnit& placed);
  /// Adds a further unit of the record that the last unit names, unless the queue has it already.
  Result<> put_further(const PlacedUnit& part) {
    const bool is_next =
        part.offset == max_offset() && part.unit.phys + part.unit.bytes == max_phys();
    return is_next ? put_slow(part) : ok();
  }
  /// Adds filler up to that offset. Dispatch role; not for batch queues.
  Result<> pad_to(std::int64_t offset);
  /// Whether put() would pad up to that offset; a longer gap is damage, unless the queue is new.
  bool can_reach(std::int64_t offset) const noexcept;
  std::int64_t widest_gap() const noexcept;
  /// Removes all units and files, whoever reads them; the next unit is to have that offset. next() stays.
  /// Dispatch role.
  void begin_anew(std::int64_t offset);
  /// Makes a unit that unit_at() has given say what its record says: after a power cut a
  /// page may be an older one, or zero. Dispatch role. Not for batch queues.
  Result<> repair(const PlacedUnit& there, const Unit& unit);
  /// The same for the unit with that number in a batch queue.
  Result<> repair_batch(std::int64_t number, const PlacedUnit& placed);
  /// Whether the unit has an extension that says this tags code.
  bool extends(const Unit& unit, std::int64_t tags_code);
  /// End of the last record that the queue knows. Dispatch role.
  std::uint64_t max_phys() const noexcept { return max_phys_.load(std::memory_order_relaxed); }
  /// Removes the units of records at or behind phys, zeroing them, whoever reads or syncs them.
  /// Dispatch role.
  Result<> truncate(std::uint64_t phys);
  /// Removes the units from number `end` on, likewise.
  Result<> cut_units(std::int64_t end);
  /// What max_phys() would be after that.
  Result<std::uint64_t> max_phys_before(std::int64_t end);
  /// Whether units were zeroed that a power cut could bring back.
  bool has_erasure() const noexcept { return files_.has_erasure(); }
  /// Makes that and the removal of files durable. Dispatch role.
  /// @param written  a sync of the file system has taken the zeros along
  Result<> sync_erasure(bool written);
  /// Moves the minimum to the first unit of a record at or behind log_min, never backwards. It stays
  /// if a file cannot be read now. Any one thread at a time.
  /// @param wiped_until  with it, the minimum also stays if wiped units lie right before the new one.
  /// It then gets a position behind their records.
  Result<> correct_min(std::uint64_t log_min, std::uint64_t* wiped_until = nullptr);
  /// The number of the first unit of a record at or behind phys; end_unit() if there is none.
  Result<std::int64_t> first_unit_from(std::uint64_t phys);
  /// Removes files whose last unit is below log_min, never the last one.
  std::uint32_t remove_expired(std::uint64_t log_min);
  /// Writes the buffer if it has the entry of a record before phys. Thread: any.
  Result<> write_before(std::uint64_t phys);

  /// Reads up to n units from offset on, to the end of the file of that unit. A batch queue gives
  /// the unit of a record once for each of its offsets, and filler for a hole.
  /// @return how many, 0 if they are not there; an error if their file cannot be read now
  Result<std::size_t> read(std::int64_t offset, Unit* out, std::size_t n);
  /// The same by the number of the first unit, and with each unit once.
  Result<std::size_t> units_from(std::int64_t number, std::span<PlacedUnit> out);
  /// The unit with that number; nothing if it is not there. This and the next three fail like read().
  Result<std::optional<PlacedUnit>> unit_at(std::int64_t number);
  /// The number of the unit that has this offset, or else of the one behind it.
  Result<std::int64_t> number_of(std::int64_t offset);
  /// Has number_of() try that unit and the next one first.
  void look_first_at(std::int64_t number) noexcept {
    last_found_.store(number, std::memory_order_relaxed);
  }
  /// Of a batch queue: whether number_of() and a read from there need no disk.
  bool is_search_in_memory(std::int64_t offset);
  /// The first offset of the unit with that number; max_offset() for end_unit().
  Result<std::int64_t> offset_of(std::int64_t number);
  /// The offset at which a reader goes on behind the record that has this one.
  Result<std::int64_t> record_after(std::int64_t offset);

  /// The checksums of its files, for the manifest. Thread: flusher.
  GrowingSums& sums() noexcept { return sums_; }

  /// Given by the table, before anybody else knows the queue.
  std::uint64_t handle() const noexcept { return handle_; }
  void set_handle(std::uint64_t handle) noexcept { handle_ = handle; }
  bool is_dropped() const noexcept { return dropped_.load(std::memory_order_acquire); }
  void drop() noexcept { dropped_.store(true, std::memory_order_release); }

 private:
  class Cursor;

  std::uint64_t unit_bytes() const noexcept { return store_format::unit_bytes_of(type_); }
  /// Where the first file begins; the units from there to first_unit() have expired.
  std::int64_t first_stored_unit() const { return number_at(files_.first_base()); }
  Result<> put_batch(const PlacedUnit& placed);
  Result<std::size_t> read_batches(std::int64_t offset, Unit* out, std::size_t n);
  /// Makes the offsets follow the numbers. @param if_empty  where a batch queue without units goes on
  Result<> settle_offsets(std::int64_t if_empty);
  Result<> set_first_unit(std::int64_t number);
  bool try_append(const Unit& unit) noexcept {
    return files_.try_append<kUnitBytes>([&unit](std::uint8_t* to) { store_unit(to, unit); });
  }
  void note_added(const PlacedUnit& placed) noexcept {
    max_phys_.store(placed.unit.phys + placed.unit.bytes, std::memory_order_relaxed);
    last_store_ms_.store(placed.store_ms, std::memory_order_relaxed);
  }
  /// Cuts the extension behind what the queue refers to.
  Result<> settle_ext();
  /// Before the files are written.
  void forget_survey() noexcept {
    if (survey_ != nullptr) {  // no store once there are readers
      survey_.reset();
    }
  }
  bool is_expired(std::uint64_t base, std::uint64_t log_min);
  /// Copies as many units as fit, to the end of the queue or of their file. @return how many
  Result<std::size_t> copy_units(std::int64_t number, std::span<std::uint8_t> out);
  Result<std::int64_t> search(std::uint64_t phys, Cursor& cursor);
  Result<> append_unit(const Unit& unit);
  Result<> append_filler(std::int64_t end);
  Result<> begin_files(const PlacedUnit& first);

  // What an append needs comes first: with many queues, each cache line of these is a miss.
  const std::string topic_;
  const std::uint32_t id_;
  const QueueType type_;
  std::atomic<bool> dropped_{false};
  bool blank_behind_ = true;  ///< recover() has found only zeros in the rest of the last file
  std::uint64_t handle_ = 0;
  std::int64_t next_ = 0;
  std::atomic<std::int64_t> min_{0};  ///< these two are numbers of units
  std::atomic<std::int64_t> max_{0};
  std::atomic<std::uint64_t> max_phys_{0};
  std::atomic<std::int64_t> last_store_ms_{0};
  std::unique_ptr<ConsumeQueueExt> ext_{};
  /// From recover() to settle() or the first change: a queue that needs none is read once at a start.
  std::unique_ptr<const QueueSurvey> survey_{};
  QueueFiles files_;

  QueueShared& shared_;
  std::atomic<std::int64_t> batch_min_{0};  ///< these two are the offsets of a batch queue
  std::atomic<std::int64_t> batch_max_{0};
  std::atomic<std::int64_t> last_found_{0};  ///< by number_of(), which tries there first
  std::atomic<std::uint64_t> min_phys_{0};
  GrowingSums sums_{};
};

}  // namespace tenon::store_file

// One consume queue: units that point into the commit log (spec: store §5). Units are counted by their
// number, messages by their queue offset; the two are the same unless it is a batch queue.
#pragma once

#include "consume_queue_ext.h"
#include "mapped_file.h"
#include "pages_ahead.h"
#include "queue_survey.h"

#include "tenon/base/result.h"
#include "tenon/store_format/batch_queue.h"
#include "tenon/store_format/unit.h"

#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <shared_mutex>
#include <string>
#include <string_view>

namespace tenon::store_file {

using store_format::kUnitBytes;
using store_format::load_unit;
using store_format::PlacedUnit;
using store_format::QueueType;
using store_format::store_unit;
using store_format::Unit;

/// What all queues of a store share.
struct QueueShared {
  MappingCount mappings{};
  PageOrders orders{};
};

/// What a flush of a queue came to.
enum class Flushed : std::uint8_t {
  kNothing,  ///< too little was to be written
  kAll,
  kPart,  ///< a file cannot be mapped now: its pages are not lost, try again
};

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
  FileSet& files() noexcept { return files_; }
  /// The extension; null without one.
  ConsumeQueueExt* ext() const noexcept { return ext_.get(); }
  /// Gives the queue an extension in that folder. Dispatch role, before use.
  void extend(std::string folder, std::uint64_t file_bytes) {
    ext_ = std::make_unique<ConsumeQueueExt>(
        std::move(folder), file_bytes, shared_.mappings, shared_.orders);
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
  /// Ends what recover() began, once the queue agrees with the log: nothing stale stays behind its end
  /// (spec: store §13.3) or that of the extension, and it begins with the first message that the log has.
  /// Dispatch role, while nobody else knows the queue.
  Result<> settle(const Opening& opening);
  /// Adds the unit of a record, unless the queue has it already. A gap is padded with filler (a batch
  /// queue needs none), so that offsets never shift (spec: store §5.2 trap). Dispatch role. Does not
  /// allocate, except when a file is full.
  Result<> put(const PlacedUnit& placed) {
    if (placed.unit.phys + placed.unit.bytes <= max_phys_) {
      return ok();
    }
    if (placed.offset == max_.load(std::memory_order_relaxed) && room_ > 0 &&
        type_ == QueueType::kSimple) [[likely]] {
      store_unit(tail_at_, placed.unit);
      note_written(placed.unit, placed.store_ms);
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
        part.offset == max_offset() && part.unit.phys + part.unit.bytes == max_phys_;
    return is_next ? put_slow(part) : ok();
  }
  /// Makes the page of the next unit writable, once in each round. Thread: any.
  void prepare_put(std::uint32_t round);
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
  std::uint64_t max_phys() const noexcept { return max_phys_; }
  /// Removes the units of records at or behind phys, zeroing them, whoever reads or syncs them.
  /// Dispatch role.
  Result<> truncate(std::uint64_t phys);
  /// Removes the units from number `end` on, likewise.
  Result<> cut_units(std::int64_t end);
  /// What max_phys() would be after that.
  Result<std::uint64_t> max_phys_before(std::int64_t end);
  /// Whether units were zeroed that a power cut could bring back.
  bool has_erasure() const noexcept { return erased_; }
  /// Makes that and the removal of files durable. Dispatch role.
  /// @param written  a sync of the file system has taken the zeros along
  Result<> sync_erasure(bool written);
  /// Moves the minimum to the first unit of a record at or behind log_min, never backwards. It stays
  /// if a file cannot be read now. Any one thread at a time.
  Result<> correct_min(std::uint64_t log_min);
  /// The number of the first unit of a record at or behind phys; end_unit() if there is none.
  Result<std::int64_t> first_unit_from(std::uint64_t phys);
  /// Removes files whose last unit is below log_min, never the last one.
  std::uint32_t remove_expired(std::uint64_t log_min);
  /// Ends the mappings of files that nobody reads; the next use maps them again. Dispatch role.
  void unmap_unheld();
  /// Whether files were looked for since the last call.
  bool take_used() noexcept;
  /// Before files of the queue or its extension are cut or removed: see PagesAhead. Dispatch role.
  void cancel_ahead();

  /// Reads up to n units from offset on, to the end of the file of that unit. A batch queue gives
  /// the unit of a record once for each of its offsets, and filler for a hole.
  /// @return how many, 0 if they are not there; an error if their file cannot be read now
  Result<std::size_t> read(std::int64_t offset, Unit* out, std::size_t n);
  /// A unit without copying. Empty pin if its file is not there.
  Result<FilePin> pin_unit(std::int64_t number, const std::uint8_t*& at);
  /// The unit with that number; nothing if it is not there. This and the next three fail like read().
  Result<std::optional<PlacedUnit>> unit_at(std::int64_t number);
  /// The number of the unit that has this offset, or else of the one behind it.
  Result<std::int64_t> number_of(std::int64_t offset);
  /// Of a batch queue: whether number_of() and a read from there need no disk.
  bool is_search_in_memory(std::int64_t offset);
  /// The first offset of the unit with that number; max_offset() for end_unit().
  Result<std::int64_t> offset_of(std::int64_t number);
  /// The offset at which a reader goes on behind the record that has this one.
  Result<std::int64_t> record_after(std::int64_t offset);

  /// Writes dirty pages, the extension's first; least_pages as in spec: store §9.4. An error is a failed
  /// sync, which cannot be repeated. Thread: flusher.
  Result<Flushed> flush(std::uint32_t least_pages);
  /// For a sync of many queues at once: what flush(least_pages) would write, to be marked as written
  /// afterwards. Thread: flusher.
  Unflushed unflushed(std::uint32_t least_pages);
  void mark_flushed(const Unflushed& written);
  /// How far its files are written, and their checksums, for the manifest. Thread: flusher.
  Unflushed extent();
  GrowingSums& sums() noexcept { return sums_; }

  /// Whether a reader holds one of its files, or the helper has an order for them.
  bool is_held() const {
    return files_.has_pins() || (ext_ != nullptr && ext_->files().has_pins());
  }
  bool is_ordered() const noexcept {
    return ahead_.is_ordered() || (ext_ != nullptr && ext_->is_ordered());
  }
  /// Given by the table, before anybody else knows the queue.
  std::uint64_t handle() const noexcept { return handle_; }
  void set_handle(std::uint64_t handle) noexcept { handle_ = handle; }
  bool is_dropped() const noexcept { return dropped_.load(std::memory_order_acquire); }
  void drop() noexcept { dropped_.store(true, std::memory_order_release); }

 private:
  std::uint64_t unit_bytes() const noexcept { return store_format::unit_bytes_of(type_); }
  /// Where the first file begins; the units from there to first_unit() have expired.
  std::int64_t first_stored_unit() const { return number_at(files_.first_base()); }
  Result<> put_batch(const PlacedUnit& placed);
  Result<std::size_t> read_batches(std::int64_t offset, Unit* out, std::size_t n);
  /// Makes the offsets follow the numbers. @param if_empty  where a batch queue without units goes on
  Result<> settle_offsets(std::int64_t if_empty);
  Result<> set_first_unit(std::int64_t number);
  void note_written(const Unit& unit, std::int64_t store_ms) noexcept {
    tail_at_ += unit_bytes();
    --room_;
    max_phys_ = unit.phys + unit.bytes;
    last_store_ms_.store(store_ms, std::memory_order_relaxed);
  }
  /// Cuts the extension behind what the queue refers to.
  Result<> settle_ext();
  /// Zeroes whatever lies behind the end; if not `always`, only when there is something right behind it.
  Result<> erase_tail(bool always);
  /// Before the files are written.
  void forget_survey() noexcept {
    if (survey_ != nullptr) {  // no store once there are readers
      survey_.reset();
    }
  }
  bool is_expired(std::uint64_t base, std::uint64_t log_min);
  Result<std::uint64_t> phys_from(std::int64_t& number, std::int64_t max);
  Result<> begin_files(std::int64_t offset);
  Result<> put_filler(std::int64_t number);
  void forget_flushed(std::uint64_t from);
  /// Sets tail_at_ and room_ for the next unit, if they are not, creating its file and reserving its page.
  Result<> make_room(std::int64_t number);
  void forget_tail() noexcept {
    tail_at_ = nullptr;
    room_ = 0;
  }

  const std::string topic_;
  const std::uint32_t id_;
  const QueueType type_;
  std::uint64_t handle_ = 0;
  QueueShared& shared_;
  FileSet files_;
  PagesAhead ahead_{files_, shared_.orders};
  std::unique_ptr<ConsumeQueueExt> ext_{};
  /// From recover() to settle() or the first change: a queue that needs none is not mapped at a start.
  std::unique_ptr<const QueueSurvey> survey_{};

  std::atomic<std::int64_t> min_{0};  ///< these two are numbers of units
  std::atomic<std::int64_t> max_{0};
  std::atomic<std::int64_t> batch_min_{0};  ///< and these the offsets of a batch queue
  std::atomic<std::int64_t> batch_max_{0};
  std::atomic<std::int64_t> last_found_{0};  ///< by number_of(), which tries there first
  std::atomic<std::uint64_t> min_phys_{0};
  std::atomic<std::int64_t> last_store_ms_{0};
  std::atomic<bool> dropped_{false};
  std::atomic<std::uint32_t> prepared_round_{0};

  GrowingSums sums_{};
  bool erased_ = false;
  std::int64_t next_ = 0;
  std::uint64_t max_phys_ = 0;
  std::uint8_t* tail_at_ = nullptr;  ///< where the next unit goes
  std::uint32_t room_ = 0;           ///< units that fit into the reserved page

  /// Readers share it while they copy units, so that none sees half of a repair. Taken last.
  std::shared_mutex repair_mutex_{};
  std::mutex flush_mutex_{};
  std::uint64_t flushed_ = 0;  ///< byte position up to which the disk has it; by flush_mutex_
  std::uint32_t cuts_ = 0;     ///< how often units were cut off; by flush_mutex_
};

}  // namespace tenon::store_file

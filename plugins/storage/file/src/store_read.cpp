// Reading: queues and the log.
#include "base/page_run.h"
#include "base/prefetch.h"
#include "base/read_ahead.h"
#include "store.h"

#include "tenon/base/endian.h"
#include "tenon/store/light_queues.h"

#include <algorithm>
#include <cstdlib>
#include <memory>
#include <utility>
#include <vector>

#include <sys/mman.h>

namespace tenon::store_file {

namespace {

/// So near to the end of the log all pages are in memory.
constexpr std::uint64_t kHotBytes = 16u << 20;
/// So long after an append the end of its queue is in memory.
constexpr std::int64_t kHotMs = 1'000;
constexpr std::uint64_t kRepeatNs = 60'000'000'000;
/// Records with less between them are read from the disk together.
constexpr std::uint64_t kRunGapMax = 16u << 10;
/// The head of a record is mostly in no cache: it is asked for so many records before it is checked.
constexpr std::size_t kFetchLookAhead = 4;

/// End of the records from ext[i] on that lie side by side in one file.
std::uint64_t end_of_run(const tenon_extent* ext,
                         std::size_t i,
                         std::size_t n,
                         std::uint64_t file_end) {
  std::uint64_t end = ext[i].phys + ext[i].bytes;
  while (++i < n && ext[i].phys >= end && ext[i].phys - end <= kRunGapMax &&
         ext[i].phys + ext[i].bytes <= file_end) {
    end = ext[i].phys + ext[i].bytes;
  }
  return end;
}

/// Asks the disk at once for the records from ext[i] on that lie in this file.
/// @return the number of the first one that is left
std::size_t announce_runs(const MappedFile& file,
                          const tenon_extent* ext,
                          std::size_t i,
                          std::size_t n) {
  for (std::uint64_t end = 0; i < n && ext[i].phys - file.base() < file.bytes(); ++i) {
    if (ext[i].phys >= end || ext[i].phys < ext[i - 1].phys) {
      end = end_of_run(ext, i, n, file.end());
      announce_read(file, ext[i].phys, end);
    }
  }
  return i;
}

/// One or two pinned files travel in the hold itself.
void release_views(void* one, std::uint64_t other) noexcept {
  static_cast<MappedFile*>(one)->unpin();
  if (other != 0) {
    reinterpret_cast<MappedFile*>(other)->unpin();
  }
}

void release_copy(void* bytes, std::uint64_t) noexcept {
  delete static_cast<std::vector<std::uint8_t>*>(bytes);
}

void fill_hold(tenon_hold* hold, FilePin one, FilePin other) noexcept {
  *hold = {};
  if (one) {
    const auto id = reinterpret_cast<std::uint64_t>(other.release());
    *hold = {one.release(), &release_views, id};
  }
}

/// The files that the views of one call lie in. Trap: each is pinned, for one between two others may be
/// removed and unmapped while those stay.
class ViewPins {
 public:
  void add(FilePin pin) {
    if (pin.get() == last_.get() || pin.get() == first_.get()) {
      return;
    }
    if (!first_) {
      first_ = std::move(pin);
      return;
    }
    if (last_) {
      more_.push_back(std::move(last_));  // a file that comes again is pinned again
    }
    last_ = std::move(pin);
  }
  void keep(tenon_hold* hold) {
    if (more_.empty()) {
      fill_hold(hold, std::move(first_), std::move(last_));
      return;
    }
    more_.push_back(std::move(first_));
    more_.push_back(std::move(last_));
    *hold = {new std::vector<FilePin>(std::move(more_)), &release_list, 0};
  }

 private:
  static void release_list(void* pins, std::uint64_t) noexcept {
    delete static_cast<std::vector<FilePin>*>(pins);
  }

  FilePin first_;
  FilePin last_;
  std::vector<FilePin> more_{};
};

/// Entries of queues with an extension: tags code, store time and bit map come from there. Keeps
/// the copies that bit maps lie in.
class ExtReader {
 public:
  explicit ExtReader(ConsumeQueueExt* ext)
      : ext_(ext) {}
  /// Trap: an address that leads nowhere stays: filters take it as "unknown, may match" (spec:
  /// broker §9.1).
  void fill(tenon_index_entry& entry, bool with_bitmap) {
    const auto unit = ext_ != nullptr ? ext_->read(entry.tags_code, copies_) : std::nullopt;
    if (!unit) {
      return;
    }
    entry.flags |= TENON_EXTENDED;
    entry.tags_code = unit->tags_code;
    entry.store_ms = unit->store_ms;
    if (with_bitmap && !unit->bitmap.empty()) {
      entry.bitmap = {unit->bitmap.data(), unit->bitmap.size()};
      bitmaps_ = true;
    }
  }
  void keep(tenon_hold* hold) {
    if (bitmaps_) {
      *hold = {new ExtCopies(std::move(copies_)), &release, 0};
    }
  }

 private:
  static void release(void* copies, std::uint64_t) noexcept {
    delete static_cast<ExtCopies*>(copies);
  }

  ConsumeQueueExt* ext_;
  ExtCopies copies_{};
  bool bitmaps_ = false;
};

/// The first offset from `from` on that has an entry; the queue's end if none has.
Result<std::int64_t> next_entry(ConsumeQueue& queue, std::int64_t from, std::int64_t max) {
  TENON_TRY(std::int64_t number, queue.number_of(from));
  for (const std::int64_t end = queue.end_unit(); number < end; ++number) {
    TENON_TRY(const auto placed, queue.unit_at(number));
    if (placed && !placed->unit.is_filler()) {
      return std::clamp(placed->offset, from, max);
    }
  }
  return max;
}

/// Where the extension of an entry lies, if it has one.
std::optional<std::uint64_t> ext_position(ConsumeQueue& queue, std::int64_t offset) {
  Unit unit;
  if (queue.ext() == nullptr || !queue.read(offset, &unit, 1) || !is_ext_address(unit.tags_code)) {
    return std::nullopt;
  }
  return store_format::ext_position_of(unit.tags_code);
}

/// Whether the entries from `first` to `last`, of one file, can be read without the disk.
bool are_in_memory(ConsumeQueue& queue, std::int64_t first, std::int64_t last) {
  if (!queue.files().is_in_memory(queue.position_of(first), queue.position_of(last + 1))) {
    return false;
  }
  const auto from = ext_position(queue, first);
  return !from ||
         queue.ext()->files().is_in_memory(*from, ext_position(queue, last).value_or(*from) + 1);
}

/// A check otherwise waits for memory about as long as it computes.
[[gnu::always_inline]] inline void prefetch_extent(const MappedFile& file,
                                                   const tenon_extent& e) noexcept {
  const std::size_t bytes = std::min<std::size_t>(e.bytes, 32 * kCacheLineBytes);
  if (e.phys >= file.base() && e.phys < file.end() && bytes <= file.end() - e.phys) {
    prefetch_for_read(file.at(e.phys), bytes);
  }
}

}  // namespace

tenon_status Store::open_queue(tenon_str topic,
                               std::uint32_t queue_id,
                               std::uint32_t flags,
                               tenon_queue* out,
                               tenon_error* err) {
  const std::string_view name = plugin::text(topic);
  if (queues_.find(name, queue_id, *out) != nullptr) {
    return TENON_OK;
  }
  if ((flags & TENON_OPEN_FOR_BATCHES) != 0) {
    queues_.expect_batches(name);
  }
  if ((flags & TENON_OPEN_CREATE) == 0) {
    return plugin::fail(err, TENON_NOT_FOUND, "no such queue");
  }
  if (!store::is_queue_name(name) || queue_id > 0x7fff'ffffu) {
    return plugin::fail(err, TENON_INVALID, "the topic is empty, too long or no file name");
  }
  if (options_.multi_dispatch && store::is_light(name) &&
      queues_.light_count() >= options_.light_queues_max) {
    return plugin::fail(err, TENON_LIMIT, "there are light_queues_max LMQs already");
  }
  if (queues_.find_or_create(name, queue_id, *out) == nullptr) {
    return store::report(err, too_many_queues());
  }
  return TENON_OK;
}

tenon_status Store::queue_bounds(tenon_queue q, tenon_queue_bounds* out) {
  tenon_status status = TENON_OK;
  const QueueTable::Visit visit(queues_);
  ConsumeQueue* queue = queues_.at(q, status);
  if (queue == nullptr) {
    return status;
  }
  // The minimum first: it never passes a maximum that is read later.
  const std::int64_t min = queue->min_offset();
  const std::int64_t max = queue->max_offset();
  out->min_offset = std::min(min, max);
  out->max_offset = max;
  out->min_phys = queue->min_phys();
  out->last_store_ms = queue->last_store_ms();
  return TENON_OK;
}

tenon_status Store::index_read(tenon_queue q,
                               std::int64_t from,
                               tenon_index_entry* out,
                               std::size_t stride,
                               std::size_t cap,
                               std::size_t* n,
                               std::int64_t* next,
                               tenon_hold* hold) {
  *n = 0;
  *next = from;
  if (hold != nullptr) {
    *hold = {};
  }
  tenon_status status = TENON_OK;
  const QueueTable::Visit visit(queues_);
  ConsumeQueue* queue = queues_.at(q, status);
  if (queue == nullptr) {
    return status;
  }
  const std::int64_t min = queue->min_offset();
  const std::int64_t max = queue->max_offset();
  if (max == 0) {
    return TENON_EMPTY;
  }
  if (from < min) {
    *next = min;
    return TENON_RANGE_LOW;
  }
  if (from >= max) {
    *next = max;
    return from == max ? TENON_RANGE_END : TENON_RANGE_HIGH;
  }
  // Trap: this end covers only the entries below `max`. Later ones would look damaged.
  const std::uint64_t end = log_.end();
  cap = std::min(cap, static_cast<std::size_t>(max - from));
  const std::uint64_t log_min = log_.min();
  ExtReader ext(queue->ext());
  Unit units[64];
  while (*n < cap) {
    const std::int64_t at = from + static_cast<std::int64_t>(*n);
    const auto read = queue->read(at, units, std::min(cap - *n, std::size(units)));
    if (!read && *n == 0) {
      return unreadable(*queue, read.error());
    }
    const std::size_t got = read ? read.value() : 0;
    std::size_t i = 0;
    for (; i < got && !units[i].is_filler(); ++i) {
      const bool outside =
          units[i].is_end() || units[i].phys + units[i].bytes > end ||
          (units[i].phys < log_min && queue->min_phys() >= log_min && from >= queue->min_offset());
      if (outside || (i > 0 && units[i].phys < units[i - 1].phys)) [[unlikely]] {
        suspect_entry(*queue, at + static_cast<std::int64_t>(i));
        if (*n + i == 0) {
          return TENON_IO;
        }
        break;
      }
      auto& entry = *TENON_AT_MUT(tenon_index_entry, out, stride, *n + i);
      entry = {};
      entry.phys = units[i].phys;
      entry.bytes = units[i].bytes;
      entry.tags_code = units[i].tags_code;
      entry.flags = queue->type() == QueueType::kBatch ? std::uint32_t{TENON_INNER} : 0;
      if (units[i].phys < end && end - units[i].phys > memory_bytes_) {
        entry.flags |= TENON_COLD;
      }
      if (is_ext_address(entry.tags_code)) [[unlikely]] {
        ext.fill(entry, hold != nullptr);
      }
    }
    *n += i;
    // Short: filler, or the end of the queue or of this file; a pull never crosses one.
    const bool file_ends =
        queue->position_of(at + static_cast<std::int64_t>(got)) % queue->files().file_bytes() == 0;
    if (i < got || got < std::size(units) || file_ends) {
      break;
    }
  }
  *next = from + static_cast<std::int64_t>(*n);
  if (*n > 0) {
    if (queue->type() == QueueType::kBatch) [[unlikely]] {
      const auto behind = queue->record_after(*next - 1);
      *next = behind ? behind.value() : *next;
    }
    if (read_error_.load(std::memory_order_relaxed)) [[unlikely]] {
      read_error_.store(false, std::memory_order_relaxed);
    }
    if (hold != nullptr) {
      ext.keep(hold);
    }
    return TENON_OK;
  }
  if (from < queue->min_offset() || from >= queue->max_offset()) {
    // Expiry, a deletion or a truncation has come in between.
    return index_read(q, from, out, stride, cap, n, next, hold);
  }
  // Filler at `from`, or the file is gone.
  const auto skip = next_entry(*queue, from, max);
  if (!skip) {
    return unreadable(*queue, skip.error());
  }
  *next = skip.value();
  return TENON_GAP;
}

tenon_status Store::index_probe(tenon_queue q,
                                std::int64_t from,
                                std::size_t cap,
                                std::uint32_t* flags) {
  *flags = 0;
  tenon_status status = TENON_OK;
  const QueueTable::Visit visit(queues_);
  ConsumeQueue* queue = queues_.at(q, status);
  if (queue == nullptr) {
    return status;
  }
  const std::int64_t max = queue->max_offset();
  if (cap == 0 || from < queue->min_offset() || from >= max) {
    return TENON_OK;
  }
  // A consumer that keeps up reads what was just added, and costs no system call.
  const std::uint64_t pos = queue->position_of(from);
  if (queue->position_of(max) - pos <= kPageBytes &&
      queue->last_store_ms() > host_.wall_ms() - kHotMs && queue->files().is_recent(pos)) {
    return TENON_OK;
  }
  if (queue->type() == QueueType::kBatch) {
    *flags = queue->is_search_in_memory(from) ? 0 : std::uint32_t{TENON_COLD};
    return TENON_OK;
  }
  const QueueFiles& files = queue->files();
  const std::uint64_t stop =
      std::min(queue->position_of(max), files.base_of(pos) + files.file_bytes());
  const auto count =
      static_cast<std::int64_t>(std::min<std::uint64_t>(cap, (stop - pos) / kUnitBytes));
  if (!are_in_memory(*queue, from, from + count - 1)) {
    *flags = TENON_COLD;
  }
  return TENON_OK;
}

/// Trap: a queue file that cannot be read now is no gap: whoever asks would go on behind its messages.
tenon_status Store::unreadable(const ConsumeQueue& queue, const Error& error) {
  if (!read_error_.exchange(true, std::memory_order_relaxed)) {
    host_.log(LogLevel::kError,
              "consume queue cannot be read, readers have to try again queue={}/{}: {}",
              queue.topic(),
              queue.id(),
              error.detail);
  }
  return static_cast<tenon_status>(error.code);
}

/// Readers come again and again: said once a minute.
tenon_status Store::unreadable_log(const Error& error, tenon_error* err) {
  const std::uint64_t now_ns = host_.mono_ns();
  if (now_ns >= log_error_due_ns_.load(std::memory_order_relaxed)) {
    log_error_due_ns_.store(now_ns + kRepeatNs, std::memory_order_relaxed);
    host_.log(LogLevel::kError,
              "a page of the log cannot be read, and its consumers get no further; see the "
              "kernel's log (dmesg), restore the file or move their offsets: {}",
              error.detail);
  }
  return store::report(err, error);
}

tenon_view Store::view_of(MappedFile& file, std::uint64_t phys, std::uint32_t bytes) const {
  tenon_view view{};
  view.ptr = file.at(phys);
  view.len = bytes;
  view.phys = phys;
  view.fd = file.fd();
  view.file_offset = phys - file.base();
  return view;
}

tenon_status Store::fetch(const tenon_extent* ext,
                          std::size_t n,
                          std::uint32_t flags,
                          tenon_view* out,
                          std::size_t stride,
                          std::uint64_t* next_file,
                          tenon_hold* hold,
                          tenon_error* err) {
  if (next_file != nullptr) {
    *next_file = 0;
  }
  *hold = {};
  const bool may_wait = (flags & TENON_FETCH_NO_FAULT) == 0;
  const std::uint64_t now_ns = host_.mono_ns();
  ViewPins pins;
  Verifier verifier(integrity_, may_wait, n == 0 ? 0 : ext[n - 1].phys + ext[n - 1].bytes);
  PageRun pages;
  std::size_t announced = 0;
  MappedFile* pin = nullptr;  // of the record before, held by `unkept` or by `pins`
  FilePin unkept;
  for (std::size_t i = 0; i < n; ++i) {
    const tenon_extent& e = ext[i];
    auto& view = *TENON_AT_MUT(tenon_view, out, stride, i);
    view = {};
    view.phys = e.phys;
    view.fd = -1;
    if (e.bytes == 0) {
      continue;  // stands for an entry that is gone
    }
    const std::uint8_t* at = nullptr;
    if (pin != nullptr && e.phys >= std::max(pin->base(), log_.min()) && e.phys < pin->end() &&
        e.phys + e.bytes <= std::min(pin->end(), log_.end())) {
      at = pin->at(e.phys);
    } else {
      auto pinned = log_.pin_range(e.phys, e.bytes, at);
      if (!pinned) {
        return store::report(err, pinned.error());
      }
      unkept = std::move(pinned).value();
      pin = unkept.get();
    }
    if (pin == nullptr) {
      if (e.phys >= log_.min() && e.phys + e.bytes <= log_.end()) {
        scrubber_.suspect(e.phys);  // no record lies in two segments
        view.flags = TENON_DAMAGED;
      }
      if (next_file != nullptr && *next_file == 0) {
        *next_file = log_.files().next_base(e.phys);
      }
      continue;
    }
    if (i + 2 < n) {
      prefetch_extent(*pin, ext[i + 2]);
    }
    if (e.phys + kHotBytes < log_.end()) {
      const auto missing = [&] { return !pages.holds(at, at + e.bytes, pin->at(pin->end())); };
      if (!may_wait && (pin->stream().flows(now_ns) || missing())) {
        view.flags = TENON_COLD;
        continue;
      }
      if (may_wait && missing()) {
        pin->stream().missed(now_ns);
        announced = i < announced ? announced : announce_runs(*pin, ext, i, n);
        const std::uint64_t stop = end_of_run(ext, i, n, pin->end());
        pages.load(at, pin->at(stop));
        if (const auto loaded = pin->check_loaded(e.phys, stop); !loaded) {
          if (integrity_.first_damaged(e.phys, stop) == stop) {
            scrubber_.suspect(e.phys);  // it lists the page for repair
          }
          return unreadable_log(loaded.error(), err);
        }
      }
    }
    if (i + kFetchLookAhead < n && ext[i + kFetchLookAhead].phys - pin->base() < pin->bytes()) {
      prefetch_for_read(pin->at(ext[i + kFetchLookAhead].phys));
    }
    // A damaged queue must not send somebody arbitrary bytes of the log.
    view.flags = verify(verifier, at, e);
    if (view.flags != 0) {
      continue;
    }
    view = view_of(*pin, e.phys, e.bytes);
    if (unkept) {
      pins.add(std::exchange(unkept, FilePin{}));
    }
  }
  pins.keep(hold);
  return TENON_OK;
}

tenon_status Store::message_at(std::uint64_t phys,
                               tenon_view* out,
                               tenon_hold* hold,
                               tenon_error* err) {
  *out = {};
  *hold = {};
  out->fd = -1;
  const std::uint8_t* at = nullptr;
  auto pinned = log_.pin_range(phys, store::kBlankBytes, at);
  if (!pinned) {
    return store::report(err, pinned.error());
  }
  FilePin pin = std::move(pinned).value();
  const std::uint64_t limit = dispatcher_.dispatch_limit();
  if (!pin || phys >= limit) {
    return plugin::fail(err, TENON_NOT_FOUND, "the offset is outside the log");
  }
  const std::uint64_t stop = std::min(limit, pin->end());
  const std::span<const std::uint8_t> rest{at, static_cast<std::size_t>(stop - phys)};
  if (!integrity_.is_fresh(phys) && integrity_.first_damaged(phys, phys + 1) != phys) {
    announce_record(*pin.get(), phys);
  }
  Verifier verifier(integrity_, true);
  const bool sound_head = verifier.sound_until(at, phys, phys + 1) != phys;
  const auto m = sound_record(sound_head ? rest : rest.first(0), phys, false);
  if (const std::string inner = sound_head && !m ? inner_message_at(*pin.get(), phys, stop) : "";
      !inner.empty()) {
    auto copy = std::make_unique<std::vector<std::uint8_t>>(inner.begin(), inner.end());
    out->ptr = copy->data();
    out->len = static_cast<std::uint32_t>(copy->size());
    out->phys = phys;
    *hold = {copy.release(), &release_copy, 0};
    return TENON_OK;
  }
  const std::uint64_t end =
      std::min<std::uint64_t>(stop, phys + (sound_head ? store::peek_frame(rest).bytes : 1));
  if (m ? verify(verifier, at, {phys, static_cast<std::uint32_t>(end - phys), 0}) != 0
        : end > phys && verifier.sound_until(at, phys, end) != end) {
    return plugin::fail(err, TENON_IO, "the log is damaged there");
  }
  if (!m) {
    return plugin::fail(err, TENON_CORRUPT, "no record begins at the offset");
  }
  *out = view_of(*pin.get(), phys, static_cast<std::uint32_t>(m.value().total_bytes));
  fill_hold(hold, std::move(pin), FilePin{});
  return TENON_OK;
}

tenon_status Store::read_log(std::uint64_t phys,
                             std::uint32_t max_bytes,
                             std::uint32_t flags,
                             tenon_view* out,
                             tenon_hold* hold,
                             tenon_error* err) {
  *out = {};
  *hold = {};
  out->fd = -1;
  std::uint64_t limit = log_.frame_end();
  if ((flags & TENON_READ_TO_END) != 0 && phys >= limit) {
    auto part = std::make_unique<std::vector<std::uint8_t>>(log_.copy_open_frame(phys, max_bytes));
    if (!part->empty()) {
      out->ptr = part->data();
      out->len = static_cast<std::uint32_t>(part->size());
      out->phys = phys;
      *hold = {part.release(), &release_copy, 0};
      return TENON_OK;
    }
    // The frame may be whole by now; bytes that came meanwhile are for the next call.
    limit = std::max(log_.frame_end(), std::min(phys, log_.end()));
  }
  if (phys < log_.min()) {
    return plugin::fail(err, TENON_RANGE_LOW, "the position is below the log");
  }
  if (phys >= limit) {
    return plugin::fail(
        err, phys == limit ? TENON_RANGE_END : TENON_RANGE_HIGH, "the position is not written yet");
  }
  if (const auto written = log_.write_up_to(std::min(limit, phys + max_bytes)); !written) {
    return store::report(err, written.error());
  }
  const std::uint8_t* at = nullptr;
  auto pinned = log_.pin_range(phys, 0, at);
  limit = std::min(limit, log_.frame_end());  // a cut may have ended meanwhile
  if (!pinned || phys >= limit) {
    return plugin::fail(err, TENON_BUSY, "the log is being truncated there");
  }
  FilePin pin = std::move(pinned).value();
  if (!pin) {
    return plugin::fail(err, TENON_GAP, "the file of the position is gone");
  }
  std::uint64_t stop = std::min({limit, pin->end(), phys + max_bytes});
  if ((flags & TENON_READ_VERIFIED) != 0 && stop > phys) {
    stop = integrity_.is_fresh(phys)
               ? integrity_.first_damaged(phys, stop)
               : Verifier(integrity_, true).sound_until(at, phys, stop).value_or(phys);
    if (stop == phys) {
      return plugin::fail(err, TENON_CORRUPT, "the log is damaged there");
    }
  }
  *out = view_of(*pin.get(), phys, static_cast<std::uint32_t>(stop - phys));
  fill_hold(hold, std::move(pin), FilePin{});
  return TENON_OK;
}

std::uint32_t Store::health() const noexcept {
  std::uint32_t bits = 0;
  if (appender_.busy_ms() > 1000) {
    bits |= TENON_HEALTH_PAGE_CACHE_BUSY;
  }
  if (status_.failure() != TENON_OK || dispatcher_.has_error()) {
    bits |= TENON_HEALTH_NOT_WRITABLE;
  }
  if (appender_.is_full()) {
    bits |= TENON_HEALTH_DISK_FULL;
  }
  if (indexer_.has_error() || dispatcher_.has_error() || flusher_.cannot_write_queues()) {
    bits |= TENON_HEALTH_INDEX_ERROR;
  }
  if (!is_active()) {
    bits |= TENON_HEALTH_NOT_READABLE | TENON_HEALTH_NOT_WRITABLE;
  }
  return bits;
}

tenon_status Store::log_bounds(tenon_log_bounds* out) {
  // Ascending: each is read before one that is never smaller, so the order holds in the snapshot.
  out->min_phys = log_.min();
  out->dispatched = dispatcher_.dispatched();
  out->durable = std::max(log_.durable(), dispatcher_.shows_only_synced() ? out->dispatched : 0);
  out->visible_limit = dispatcher_.visible_limit();
  out->frame_end = log_.frame_end();
  out->end = log_.end();
  out->health = health();
  return TENON_OK;
}

}  // namespace tenon::store_file

#include "write/indexer.h"

#include "base/prefetch.h"

#include "tenon/store/record.h"

#include <algorithm>
#include <chrono>

namespace tenon::store_file {

namespace {
constexpr std::uint32_t kIndexStep = 64;
/// An index that differs again after its rebuild is not rebuilt without end.
constexpr std::uint64_t kRebuildIndexAgainNs = 3'600'000'000'000;
}  // namespace

Indexer::Indexer(const Parts& parts)
    : host_(parts.host),
      options_(parts.options),
      status_(parts.status),
      log_(parts.log),
      index_(parts.index),
      checkpoint_(parts.checkpoint) {
  index_.on_complete = [this](const IndexFile& full) {
    if (const auto synced = full.sync(); !synced) {
      status_.fail(synced.error());
      return;
    }
    checkpoint_.update([&](Checkpoint& c) {
      c.index_ms = full.header().end_ms;
      c.index_done = full.header().end_phys;
    });
    checkpoint_.save();
  };
}

/// Reads the keys of a few records from `pos` on into key_group_. @return how far it came
std::uint64_t Indexer::collect_keys(std::uint64_t pos, std::uint64_t limit) {
  key_group_.clear();
  FilePin pin = log_.files().pin(pos);
  // Trap: a file below the minimum counts until its name is gone: a crash before that brings it back.
  if (!pin && pos < log_.min()) {
    pos = log_.min();
    pin = log_.files().pin(pos);
  }
  for (std::uint32_t i = 0; pin && i < kIndexStep && pos < limit && pos < pin->end(); ++i) {
    const std::span<const std::uint8_t> rest{pin->at(pos),
                                             static_cast<std::size_t>(pin->end() - pos)};
    const store::FrameHead head = store::peek_frame(rest);
    if (head.kind == store::FrameKind::kBlank) {
      pos = pin->end();
      break;
    }
    prefetch_later_record(rest, head.bytes);
    const auto m = sound_record(rest, pos, false);
    if (!m) {  // the scrubber adds its keys after a repair
      pos = SegmentReader(*pin.get(), SegmentReader::From::kCache)
                .next_frame(pos, std::min(limit, pin->end()));
      break;
    }
    if (options_.key_index) {
      KeyIndex::collect(m.value(), key_group_);
    }
    pos += head.bytes;
  }
  return pos;
}

/// Feeds the key index with a few records. True if something moved.
bool Indexer::index_some(const std::atomic<std::uint64_t>& dispatched) {
  const std::scoped_lock lock(step_mutex_);
  const std::uint64_t begin = indexed_.load(std::memory_order_relaxed);
  const std::uint64_t limit = dispatched.load(std::memory_order_acquire);
  if (begin >= limit) {
    return false;
  }
  KeyHandover& handover = begin < log_.raw_end() ? copied_keys_ : appended_keys_;
  const KeyHandover::KeyRange* const next = handover.first_from(begin);
  const bool hashed = next != nullptr && next->from == begin && next->to <= limit;
  const bool is_ahead = next != nullptr && next->from > std::max(begin, log_.min());
  std::uint64_t pos = hashed ? handover.take_first(key_group_)
                             : collect_keys(begin, is_ahead ? std::min(limit, next->from) : limit);
  if (const auto added = index_.insert(key_group_); !added) {
    if (!index_error_.exchange(true)) {
      host_.log(LogLevel::kError, "key index cannot be written: {}", added.error().detail);
    }
    pos = key_group_.records.front().phys;
  } else {
    index_error_.store(false, std::memory_order_relaxed);
  }
  pos = std::min(pos, limit);
  TENON_CHECK(pos >= begin, "the key index goes back from {} to {}", begin, pos);
  if (pos != begin) {
    const std::scoped_lock notify(indexed_mutex_);
    indexed_.store(pos, std::memory_order_release);
    indexed_cv_.notify_all();
  }
  return pos != begin;
}

bool Indexer::is_rebuilding(std::uint64_t phys) const noexcept {
  return indexed() < std::min(phys, reindex_to_.load());
}

void Indexer::wait_for(std::uint64_t phys) {
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(1);
  std::unique_lock lock(indexed_mutex_);
  while (indexed() < phys && !has_error() && status_.is_active() &&
         indexed_cv_.wait_until(lock, deadline) == std::cv_status::no_timeout) {
  }
}

void Indexer::wake_waiters() {
  const std::scoped_lock lock(indexed_mutex_);
  indexed_cv_.notify_all();
}

bool Indexer::rebuild_from(const std::string& path, std::uint64_t dispatched) {
  if (host_.mono_ns() < rebuild_due_ns_) {
    return false;
  }
  rebuild_due_ns_ = host_.mono_ns() + kRebuildIndexAgainNs;
  host_.log(LogLevel::kWarn,
            "the key index differs from the log and is rebuilt; check the disk file={}",
            path);
  const std::scoped_lock lock(step_mutex_);
  reindex_to_ = dispatched;
  index_.remove_from(path);
  const std::uint64_t newest = index_.last_phys();  // more of its keys may have been in that file
  checkpoint_.update([&](Checkpoint& c) { c.index_done = std::max<std::uint64_t>(newest, 2) - 1; });
  checkpoint_.save();
  if (const auto cut = cut_index(newest, true); !cut) {
    status_.fail(cut.error());
  }
  indexed_.store(std::max(newest, log_.min()), std::memory_order_release);
  status_.count_rebuilds(1);
  return true;
}

void Indexer::mark() {
  if (!options_.key_index) {
    return;
  }
  IndexMark mark;
  std::optional<IndexMark> last;
  std::shared_ptr<const IndexFile> file;
  std::uint64_t cuts = 0;
  {
    const std::scoped_lock lock(step_mutex_);
    file = index_.newest_file();
    if (has_error()) {
      return;  // The last record may lack some of its keys.
    }
    mark = {.header = file ? file->header() : IndexHeader{}, .indexed = indexed()};
    last = checkpoint_.get().index_mark;
    cuts = cuts_;
  }
  if (last && last->header == mark.header) {
    mark.crc = last->crc;
  } else if (file) {
    const auto crc = file->crc_at(mark.header.next_item);
    if (const auto synced = crc ? index_.sync() : crc.error(); !synced) {
      host_.log(LogLevel::kWarn, "the key index gets no checkpoint: {}", synced.error().detail);
      if (crc && !was_not_tried(synced.error())) {
        status_.fail(synced.error());
      }
      return;
    }
    mark.crc = crc.value();
  }
  const std::scoped_lock lock(step_mutex_);
  if (cuts == cuts_) {
    checkpoint_.update([&](Checkpoint& c) { c.index_mark = mark; });
  }
}

/// Forgets a mark that speaks of the records from phys on.
void Indexer::withdraw_mark(std::uint64_t phys) {
  ++cuts_;
  const auto mark = checkpoint_.get().index_mark;
  if (mark && (mark->indexed > phys || mark->header.end_phys >= phys)) {
    checkpoint_.update([](Checkpoint& c) { c.index_mark.reset(); });
    checkpoint_.save();
  }
}

/// After a crash the checkpoint vouches for full files. It takes its word back before one of them is
/// touched: a file that was cut half would be believed otherwise.
Result<> Indexer::cut_index(std::uint64_t phys, bool durably) {
  withdraw_mark(phys);
  if (index_.count() == 0 || index_.last_phys() < phys) {
    return ok();
  }
  checkpoint_.update([phys](Checkpoint& c) {
    if (c.index_done == 0 || c.index_done >= phys) {
      c.index_done = phys == 0 ? 1 : phys - 1;
    }
  });
  checkpoint_.save();
  if (index_.cut(phys) && durably) {
    TENON_TRY(index_.sync());
  }
  return ok();
}

void Indexer::begin_at(std::uint64_t phys) {
  ++cuts_;
  appended_keys_.clear();
  copied_keys_.clear();
  indexed_.store(phys, std::memory_order_release);
}

void Indexer::opened(std::uint64_t indexed, std::uint64_t dispatched) {
  TENON_CHECK(indexed <= dispatched, "indexed to {}, but dispatched to {}", indexed, dispatched);
  begin_at(indexed);
  reindex_to_ = dispatched;
  index_error_ = false;
}

}  // namespace tenon::store_file

#include "cache.h"

#include "tenon/base/log.h"

#include <algorithm>

namespace tenon::archive {
namespace {

constexpr std::array<std::pair<const char*, std::size_t>, 3> kLoadThreads{
    {{"archive-read", 8}, {"archive-find", 4}, {"archive-key", 2}}};
constexpr std::int64_t kTidyMs = 5000;
constexpr std::size_t kWaitingLoads = 4096;
/// Also bounds the time that find() takes.
constexpr std::size_t kEntryMinBytes = 8192;
/// Nothing is evicted before the reader that asked for it has had time to come back.
constexpr std::int64_t kKeepNewMs = 1000;
constexpr std::int64_t kKeepUsedMs = 30;

}  // namespace

LoadedPtr Cache::touch(Entries::iterator entry) {
  entries_.splice(entries_.begin(), entries_, entry);
  unused_bytes_ -= std::exchange(entry->used, true) ? 0 : entry->bytes;
  entry->read = true;
  entry->kept_until_ms = context_.steady_ms() + kKeepUsedMs;
  return entry->value;
}

Cache::Entry& Cache::insert(const std::string& key, Loaded value, bool used, Lane lane) {
  if (const auto found = by_key_.find(key); found != by_key_.end()) {
    return *found->second;
  }
  const std::size_t bytes = kEntryMinBytes + key.size() + value.block.bytes.capacity() +
                            value.block.records.capacity() * sizeof(BlockRecord) +
                            value.index.blocks.size() * sizeof(BlockPlace);
  entries_.push_front({key,
                       std::make_shared<const Loaded>(std::move(value)),
                       bytes,
                       used ? 0 : context_.steady_ms() + kKeepNewMs,
                       used});
  by_key_[entries_.front().key] = entries_.begin();
  bytes_ += bytes;
  unused_bytes_ += used ? 0 : bytes;
  Entry& entry = entries_.front();
  entry.favored = lane == Lane::kKey || !entry.value->index.pages.empty();
  favored_bytes_ += entry.favored ? bytes : 0;
  return entry;
}

Cache::Entries::iterator Cache::erase(Entries::iterator entry) {
  bytes_ -= entry->bytes;
  unused_bytes_ -= entry->used ? 0 : entry->bytes;
  favored_bytes_ -= entry->favored ? entry->bytes : 0;
  by_key_.erase(entry->key);
  return entries_.erase(entry);
}

bool Cache::make_room(std::unique_lock<std::mutex>& lock) {
  const std::uint64_t limit = context_.options.cache_bytes;
  const std::int64_t now_ms = context_.steady_ms();
  for (auto it = entries_.end(); bytes_ >= limit && it != entries_.begin();) {
    --it;
    if (it->kept_until_ms > now_ms || it->spilling ||
        (it->favored && favored_bytes_ <= limit / 4)) {
      continue;
    }
    if (!it->unfinished) {
      it = erase(it);
      continue;
    }
    it->spilling = true;
    const Entry leaving = *it;
    lock.unlock();
    std::ignore = without_exceptions([&]() -> Result<> {
      spill_.keep(leaving.key, leaving.value->block);
      return ok();
    });
    lock.lock();
    if (const auto found = by_key_.find(leaving.key); found != by_key_.end()) {
      found->second->spilling = found->second->unfinished = false;
    }
    it = entries_.end();
  }
  return bytes_ < limit;
}

bool Cache::start(const std::string& key, Lane lane, bool unfinished, Load load) {
  if (stopped_ || loading_.contains(key)) {
    return !stopped_;
  }
  auto& pool = pools_.at(static_cast<std::size_t>(lane));
  if (!pool) {
    const auto [name, threads] = kLoadThreads.at(static_cast<std::size_t>(lane));
    pool = std::make_unique<WorkerPool>(WorkerPool::Options{name, threads, kWaitingLoads});
  }
  if (!pool->try_post([this, key, lane, unfinished, work = std::move(load)] {
        run(key, lane, unfinished, work);
      })) {
    return false;
  }
  loading_[key] = ++numbers_;
  return true;
}

void Cache::run(const std::string& key, Lane lane, bool unfinished, const Load& load) {
  std::unique_lock lock(mutex_);
  while (!stopped_ && !make_room(lock)) {
    stopping_.wait_for(lock, std::chrono::milliseconds(kKeepUsedMs / 3));
  }
  Result<Loaded> loaded = Error{Errc::kClosed, "the broker is stopping"};
  if (!stopped_) {
    lock.unlock();
    ++context_.counters.loads;
    loaded = without_exceptions(load);
    lock.lock();
  }
  const std::uint64_t number = loading_[key];
  loading_.erase(key);
  if (loaded) {
    Entry& entry = insert(key, std::move(loaded.value()), false, lane);
    entry.unfinished = unfinished && !entry.value->block.records.empty();
    lock.unlock();
    context_.host.storage.loaded(context_.host.ctx(), number, TENON_OK, {});
  } else {
    lock.unlock();
    report(number, loaded.error().detail);
  }
}

void Cache::report(std::uint64_t number, std::string_view reason) {
  const std::string text = "the archive cannot be read: " + std::string(reason);
  ++context_.counters.failed_reads;
  if (const std::int64_t now_ms = context_.steady_ms(); now_ms >= next_warning_ms_) {
    next_warning_ms_ = now_ms + 60'000;
    log_warn("archive", "{}", text);
  }
  context_.host.storage.loaded(context_.host.ctx(), number, TENON_IO, plugin::str(text));
}

tenon_status Cache::fail(std::string_view reason) {
  const std::uint64_t number = ++numbers_;
  context_.host.storage.loading(context_.host.ctx(), number);
  report(number, reason);
  return TENON_NOT_READY;
}

tenon_status Cache::lack_catalog() {
  if (const std::scoped_lock lock(mutex_); catalog_load_ != 0) {
    context_.host.storage.loading(context_.host.ctx(), catalog_load_);
    return TENON_NOT_READY;
  }
  return fail(kNoCatalog);
}

void Cache::expect_catalog() {
  const std::scoped_lock lock(mutex_);
  catalog_load_ = ++numbers_;
}

void Cache::end_wait_for_catalog() {
  std::unique_lock lock(mutex_);
  if (const std::uint64_t number = std::exchange(catalog_load_, 0); number != 0) {
    lock.unlock();
    context_.host.storage.loaded(context_.host.ctx(), number, TENON_OK, {});
  }
}

LoadedPtr Cache::get_or_park(const std::string& key, Lane lane, Load load) {
  return get_or_park(key, lane, false, std::move(load));
}

LoadedPtr Cache::block_or_park(const std::string& key, std::int64_t from, Load load) {
  const auto slice = spill_.find(key, from);
  if (!slice) {
    return get_or_park(key, Lane::kRead, true, std::move(load));
  }
  return get_or_park(
      slice->key,
      Lane::kRead,
      [this, key, read = slice->read, download = std::move(load)]() -> Result<Loaded> {
        if (Result<Block> block = read()) {
          return Loaded{.block = std::move(block.value())};
        }
        spill_.erase(key);
        return download();
      });
}

void Cache::follow(tenon_queue queue, std::int64_t from, const std::string& key, std::int64_t end) {
  const std::scoped_lock lock(mutex_);
  auto& [last_key, last_end] = followed_[queue];
  if (last_end == from) {
    spill_.erase(last_key);
    if (const auto found = by_key_.find(last_key); found != by_key_.end()) {
      found->second->unfinished = false;
    }
  }
  last_key = key;
  last_end = end;
}

LoadedPtr Cache::get_or_park(const std::string& key, Lane lane, bool unfinished, Load load) {
  std::unique_lock lock(mutex_);
  if (const auto found = by_key_.find(key); found != by_key_.end()) {
    Entry& entry = *found->second;
    entry.unfinished = entry.unfinished || (unfinished && !entry.value->lost);
    return touch(found->second);
  }
  if (start(key, lane, unfinished, std::move(load))) {
    context_.host.storage.loading(context_.host.ctx(), loading_[key]);
  } else {
    const bool stopped = stopped_;
    lock.unlock();
    fail(stopped ? "the broker is stopping" : "too many downloads are waiting");
  }
  return nullptr;
}

LoadedPtr Cache::expect(const std::string& key, Load load) {
  const std::scoped_lock lock(mutex_);
  if (const auto found = by_key_.find(key); found != by_key_.end()) {
    return found->second->value;
  }
  if (unused_bytes_ + loading_.size() * kBlockBytes < context_.options.cache_bytes / 3 &&
      !spill_.has(key)) {
    start(key, Lane::kRead, true, std::move(load));
  }
  return nullptr;
}

bool Cache::was_read(const std::string& key) {
  const std::scoped_lock lock(mutex_);
  const auto found = by_key_.find(key);
  return found != by_key_.end() && found->second->read;
}

Result<LoadedPtr> Cache::load_now(const std::string& key, const Load& load) {
  std::unique_lock lock(mutex_);
  if (const auto found = by_key_.find(key); found != by_key_.end()) {
    return found->second->value;
  }
  lock.unlock();
  TENON_TRY(Loaded loaded, load());
  lock.lock();
  make_room(lock);
  return insert(key, std::move(loaded), true, Lane::kRead).value;
}

LoadedPtr Cache::find(std::uint64_t phys) {
  const std::scoped_lock lock(mutex_);
  const auto found = std::ranges::find_if(
      entries_, [&](const Entry& entry) { return entry.value->block.find(phys) != nullptr; });
  return found == entries_.end() ? nullptr : touch(found);
}

void Cache::tidy() {
  const std::int64_t now_ms = context_.steady_ms();
  if (now_ms < next_tidy_ms_) {
    return;
  }
  next_tidy_ms_ = now_ms + kTidyMs;
  spill_.tidy();
  const std::scoped_lock lock(mutex_);
  for (auto it = entries_.begin(); it != entries_.end();) {
    it = it->value->lost && it->kept_until_ms <= now_ms ? erase(it) : std::next(it);
  }
  if (followed_.size() > kWaitingLoads * 16) {
    followed_.clear();  // most are of deleted topics
  }
}

void Cache::clear() {
  const std::scoped_lock lock(mutex_);
  by_key_.clear();
  entries_.clear();
  bytes_ = unused_bytes_ = favored_bytes_ = 0;
}

void Cache::stop() {
  {
    const std::scoped_lock lock(mutex_);
    stopped_ = true;
  }
  stopping_.notify_all();
  pools_ = {};
}

}  // namespace tenon::archive

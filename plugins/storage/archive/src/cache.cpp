#include "cache.h"

#include "tenon/base/log.h"

#include <algorithm>

namespace tenon::archive {
namespace {

constexpr std::size_t kReadThreads = 8;
constexpr std::size_t kSearchThreads = 2;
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
  entry->kept_until_ms = context_.steady_ms() + kKeepUsedMs;
  return entry->value;
}

LoadedPtr Cache::insert(const std::string& key, Loaded value, bool used) {
  if (const auto found = by_key_.find(key); found != by_key_.end()) {
    return found->second->value;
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
  return entries_.front().value;
}

bool Cache::make_room() {
  const std::int64_t now_ms = context_.steady_ms();
  for (auto it = entries_.end();
       bytes_ >= context_.options.cache_bytes && it != entries_.begin();) {
    if (--it; it->kept_until_ms <= now_ms) {
      bytes_ -= it->bytes;
      unused_bytes_ -= it->used ? 0 : it->bytes;
      by_key_.erase(it->key);
      it = entries_.erase(it);
    }
  }
  return bytes_ < context_.options.cache_bytes;
}

bool Cache::start(const std::string& key, Lane lane, Load load) {
  if (stopped_ || loading_.contains(key)) {
    return !stopped_;
  }
  auto& pool = pools_.at(static_cast<std::size_t>(lane));
  if (!pool) {
    pool = std::make_unique<WorkerPool>(
        lane == Lane::kRead ? WorkerPool::Options{"archive-read", kReadThreads, kWaitingLoads}
                            : WorkerPool::Options{"archive-find", kSearchThreads, kWaitingLoads});
  }
  if (!pool->try_post([this, key, work = std::move(load)] { run(key, work); })) {
    return false;
  }
  loading_[key] = ++numbers_;
  return true;
}

void Cache::run(const std::string& key, const Load& load) {
  std::unique_lock lock(mutex_);
  while (!stopped_ && !make_room()) {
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
    insert(key, std::move(loaded.value()), false);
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

LoadedPtr Cache::get_or_park(const std::string& key, Lane lane, Load load) {
  std::unique_lock lock(mutex_);
  if (const auto found = by_key_.find(key); found != by_key_.end()) {
    return touch(found->second);
  }
  if (start(key, lane, std::move(load))) {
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
  if (unused_bytes_ + loading_.size() * kBlockBytes < context_.options.cache_bytes / 3) {
    start(key, Lane::kRead, std::move(load));
  }
  return nullptr;
}

Result<LoadedPtr> Cache::load_now(const std::string& key, const Load& load) {
  std::unique_lock lock(mutex_);
  if (const auto found = by_key_.find(key); found != by_key_.end()) {
    return found->second->value;
  }
  lock.unlock();
  TENON_TRY(Loaded loaded, load());
  lock.lock();
  make_room();
  return insert(key, std::move(loaded), true);
}

LoadedPtr Cache::find(std::uint64_t phys) {
  const std::scoped_lock lock(mutex_);
  const auto found = std::ranges::find_if(
      entries_, [&](const Entry& entry) { return entry.value->block.find(phys) != nullptr; });
  return found == entries_.end() ? nullptr : touch(found);
}

void Cache::clear() {
  const std::scoped_lock lock(mutex_);
  by_key_.clear();
  entries_.clear();
  bytes_ = unused_bytes_ = 0;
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

// What was downloaded, and the downloads for which readers are parked.
#pragma once

#include "context.h"

#include "tenon/archive/object.h"
#include "tenon/base/worker_pool.h"

#include <array>
#include <condition_variable>
#include <functional>
#include <list>
#include <memory>
#include <mutex>
#include <unordered_map>

namespace tenon::archive {

/// An object's index, one of its blocks, or the records that a search has found.
struct Loaded {
  ObjectIndex index{};
  Block block{};
};
using LoadedPtr = std::shared_ptr<const Loaded>;

/// Readers copy what they need, so a stalled client holds nothing here. Thread: any; only load_now()
/// and stop() block.
class Cache {
 public:
  using Load = std::function<Result<Loaded>()>;
  /// A search makes many requests, so searches have threads of their own.
  enum class Lane : std::uint8_t { kRead, kSearch };

  explicit Cache(const Context& context)
      : context_(context) {}
  ~Cache() { stop(); }
  Cache(const Cache&) = delete;
  Cache& operator=(const Cache&) = delete;

  /// Within a read of the storage. @return null: the read is parked, and returns TENON_NOT_READY
  LoadedPtr get_or_park(const std::string& key, Lane lane, Load load);
  /// Loads ahead if there is room. @return null unless it is there already
  LoadedPtr expect(const std::string& key, Load load);
  /// For a search, on its thread.
  Result<LoadedPtr> load_now(const std::string& key, const Load& load);
  /// Whatever has the message at a position; null if nothing does.
  LoadedPtr find(std::uint64_t phys);
  /// Within a read of the storage: fails it with a reason. @return what the read returns
  tenon_status fail(std::string_view reason);

  void clear();
  void stop();

 private:
  struct Entry {
    std::string key{};
    LoadedPtr value{};
    std::size_t bytes = 0;
    std::int64_t kept_until_ms = 0;
    bool used = false;
  };
  using Entries = std::list<Entry>;

  // These need the lock.
  LoadedPtr touch(Entries::iterator entry);
  LoadedPtr insert(const std::string& key, Loaded value, bool used);
  bool make_room();
  bool start(const std::string& key, Lane lane, Load load);

  void run(const std::string& key, const Load& load);
  void report(std::uint64_t number, std::string_view reason);

  const Context& context_;
  std::atomic<std::uint64_t> numbers_{0};
  std::atomic<std::int64_t> next_warning_ms_{0};
  std::mutex mutex_;
  std::condition_variable stopping_;
  bool stopped_ = false;
  Entries entries_{};  ///< the most recently used first
  std::unordered_map<std::string_view, Entries::iterator> by_key_{};
  std::unordered_map<std::string, std::uint64_t>
      loading_{};  ///< with the number that the host knows
  std::size_t bytes_ = 0;
  std::size_t unused_bytes_ = 0;
  std::array<std::unique_ptr<WorkerPool>, 2> pools_{};  ///< by lane; made when first needed
};

}  // namespace tenon::archive

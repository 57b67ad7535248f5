// What was downloaded, and the downloads for which readers are parked.
#pragma once

#include "spill.h"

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

inline constexpr std::string_view kNoCatalog =
    "this broker has not read a catalog that has these messages; see its log";

/// An object's index, one of its blocks, or the records that a search has found.
struct Loaded {
  ObjectIndex index{};
  Block block{};
  bool lost = false;  ///< skip_damaged has given it up, and it is empty
};
using LoadedPtr = std::shared_ptr<const Loaded>;

/// Readers copy what they need, so a stalled client holds nothing here. Thread: any; only load_now(),
/// tidy() and stop() block.
class Cache {
 public:
  using Load = std::function<Result<Loaded>()>;
  /// A search makes many requests, so each kind has threads of its own.
  enum class Lane : std::uint8_t { kRead, kPosition, kKey };

  explicit Cache(const Context& context)
      : context_(context) {}
  ~Cache() { stop(); }
  Cache(const Cache&) = delete;
  Cache& operator=(const Cache&) = delete;

  /// Within a read of the storage. @return null: the read is parked, and returns TENON_NOT_READY
  LoadedPtr get_or_park(const std::string& key, Lane lane, Load load);
  /// The same for a queue's block, which is kept until its reader has passed it.
  /// @return at least the part with the first record that ends above `from`
  LoadedPtr block_or_park(const std::string& key, std::int64_t from, Load load);
  /// A consumer reads from an offset on, in the block that ends at `end`.
  void follow(tenon_queue queue, std::int64_t from, const std::string& key, std::int64_t end);
  /// Loads ahead if there is room. @return null unless it is there already
  LoadedPtr expect(const std::string& key, Load load);
  /// Whether it is here, and a reader has asked for it, not only a search.
  bool was_read(const std::string& key);
  /// For a search, on its thread.
  Result<LoadedPtr> load_now(const std::string& key, const Load& load);
  /// Whatever has the message at a position; null if nothing does.
  LoadedPtr find(std::uint64_t phys);
  /// Within a read of the storage: fails it with a reason. @return what the read returns
  tenon_status fail(std::string_view reason);
  /// The same for a read that needs a catalog. Between the next two calls it is parked instead.
  tenon_status lack_catalog();
  void expect_catalog();
  void end_wait_for_catalog();

  /// To be called often. Forgets what was lost, as it may be copied back, and what readers have left.
  void tidy();
  void clear();
  void stop();

 private:
  struct Entry {
    std::string key{};
    LoadedPtr value{};
    std::size_t bytes = 0;
    std::int64_t kept_until_ms = 0;
    bool used = false;
    bool read = false;
    bool favored = false;  ///< an index or a part of a key query: small, and needed again and again
    bool unfinished = false;  ///< a block that a reader has not passed
    bool spilling = false;
  };
  using Entries = std::list<Entry>;

  // These need the lock.
  LoadedPtr touch(Entries::iterator entry);
  Entry& insert(const std::string& key, Loaded value, bool used, Lane lane);
  Entries::iterator erase(Entries::iterator entry);
  /// Releases the lock while it writes to the disk.
  bool make_room(std::unique_lock<std::mutex>& lock);
  bool start(const std::string& key, Lane lane, bool unfinished, Load load);

  LoadedPtr get_or_park(const std::string& key, Lane lane, bool unfinished, Load load);
  void run(const std::string& key, Lane lane, bool unfinished, const Load& load);
  void report(std::uint64_t number, std::string_view reason);

  const Context& context_;
  std::atomic<std::uint64_t> numbers_{0};
  std::atomic<std::int64_t> next_warning_ms_{0};
  std::atomic<std::int64_t> next_tidy_ms_{0};
  Spill spill_{context_};
  std::mutex mutex_;
  std::condition_variable stopping_;
  bool stopped_ = false;
  std::uint64_t catalog_load_ = 0;  ///< the number that the host knows; 0 = none is expected
  Entries entries_{};               ///< the most recently used first
  std::unordered_map<std::string_view, Entries::iterator> by_key_{};
  std::unordered_map<std::string, std::uint64_t>
      loading_{};  ///< with the number that the host knows
  std::size_t bytes_ = 0;
  std::size_t unused_bytes_ = 0;
  std::size_t favored_bytes_ = 0;
  /// The key and the end of the block in which each queue was read last.
  std::unordered_map<tenon_queue, std::pair<std::string, std::int64_t>> followed_{};
  std::array<std::unique_ptr<WorkerPool>, 3> pools_{};  ///< by lane; made when first needed
};

}  // namespace tenon::archive

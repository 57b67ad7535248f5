// The named statistics of RocketMQ that tools read one by one: sums and rates of the last minute,
// hour and day per topic and group (spec: broker §16.1).
#pragma once

#include "util/hashing.h"

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

namespace tenon::broker {

namespace stat {
inline constexpr std::string_view kTopicPutNums = "TOPIC_PUT_NUMS";
inline constexpr std::string_view kTopicPutSize = "TOPIC_PUT_SIZE";
inline constexpr std::string_view kQueuePutNums = "QUEUE_PUT_NUMS";
inline constexpr std::string_view kQueuePutSize = "QUEUE_PUT_SIZE";
inline constexpr std::string_view kGroupGetNums = "GROUP_GET_NUMS";
inline constexpr std::string_view kGroupGetSize = "GROUP_GET_SIZE";
inline constexpr std::string_view kGroupGetLatency = "GROUP_GET_LATENCY";
inline constexpr std::string_view kBrokerPutNums = "BROKER_PUT_NUMS";
inline constexpr std::string_view kBrokerGetNums = "BROKER_GET_NUMS";
inline constexpr std::string_view kGroupDiskNums = "GROUP_GET_FROM_DISK_NUMS";
inline constexpr std::string_view kGroupDiskSize = "GROUP_GET_FROM_DISK_SIZE";
}  // namespace stat

/// A counter and what it was at earlier times. Counting: any thread; the rest: see StatsItems.
class StatsItem {
 public:
  void add(std::uint64_t value, std::uint64_t times = 1) noexcept {
    value_.fetch_add(value, std::memory_order_relaxed);
    times_.fetch_add(times, std::memory_order_relaxed);
  }
  void set(std::uint64_t value, std::uint64_t times) noexcept {
    value_.store(value, std::memory_order_relaxed);
    times_.store(times, std::memory_order_relaxed);
  }

 private:
  friend class StatsItems;
  struct Sample {
    std::int64_t at_ms = 0;
    std::uint64_t value = 0;
    std::uint64_t times = 0;
  };
  std::atomic<std::uint64_t> value_{0};
  std::atomic<std::uint64_t> times_{0};
  /// Those of a minute, an hour and a day. A sample that equals the one before is not kept.
  std::array<std::vector<Sample>, 3> samples_{};
  std::string name_{};    ///< "name key"
  std::size_t slot_ = 0;  ///< in StatsItems::all_
};

/// Thread: any. The memory of an item lives as long as this; that of a removed one is used again.
class StatsItems {
 public:
  struct Window {
    std::uint64_t sum = 0;
    double tps = 0;
    double average = 0;  ///< value per time
  };
  struct Data {
    Window minute{};
    Window hour{};
    Window day{};
  };

  /// @param items_max  bounds the items of consumer groups. The table of topics bounds the others.
  explicit StatsItems(std::size_t items_max = SIZE_MAX)
      : max_(items_max) {}

  std::size_t max() const noexcept { return max_; }
  /// Whether a rate has been left out since there was last room for one.
  bool is_incomplete() const noexcept { return incomplete_; }
  /// Makes it if there is none; beyond max() one that nobody reads. Valid for counting until
  /// generation() changes.
  StatsItem& item(std::string_view name, std::string_view key);
  /// Forgets what was counted for a deleted topic or group.
  void remove_topic(std::string_view topic);
  void remove_group(std::string_view group);
  std::uint64_t generation() const noexcept { return generation_.load(std::memory_order_acquire); }
  /// nullopt if nothing was ever counted under it.
  std::optional<Data> data(std::string_view name, std::string_view key) const;
  /// Key and total of each item of that name.
  std::vector<std::pair<std::string, std::uint64_t>> totals(std::string_view name) const;
  /// Call every ten seconds: takes samples of all items, of an hour and a day when it is time.
  void sample(std::int64_t now_ms);

 private:
  static constexpr std::size_t kMinute = 0, kHour = 1, kDay = 2;
  std::vector<StatsItem*> all() const;
  const StatsItem* find(std::string_view name, std::string_view key) const;
  void take(StatsItem& item, std::size_t window) const;
  Window window_of(const StatsItem& item, std::size_t window) const;
  /// A topic or group, as a view of the name of an item, and that item.
  using Index = std::set<std::pair<std::string_view, StatsItem*>>;
  void remove(const Index& index, std::string_view owner);

  const std::size_t max_;
  /// Guards the samples, and holds off removals. It is taken before mutex_, and never to count.
  mutable std::mutex samples_mutex_{};
  std::array<std::vector<std::int64_t>, 3> sampled_ms_{};  ///< the times of each window
  mutable std::mutex mutex_{};                             ///< the rest
  std::unordered_map<std::string_view, std::unique_ptr<StatsItem>> items_{};  ///< by their names
  std::vector<StatsItem*> all_{};
  Index by_topic_{};
  Index by_group_{};
  std::vector<std::unique_ptr<StatsItem>> removed_{};
  StatsItem overflow_{};
  std::atomic<bool> incomplete_{false};
  std::atomic<bool> lacks_latencies_{false};
  std::atomic<std::uint64_t> generation_{0};
};

/// What one thread counts of the hot paths: finds the items of a topic or group without the lock.
/// Thread: one. Does not allocate for a known topic and group, unless the disk was read.
class StatsView {
 public:
  explicit StatsView(StatsItems& items)
      : items_(items) {}
  void put(std::string_view topic, std::uint64_t messages, std::uint64_t bytes);

  struct Got {
    std::string_view group{};
    std::string_view topic{};
    std::int32_t queue_id = 0;
    std::uint64_t messages = 0;
    std::uint64_t bytes = 0;
    std::uint64_t took_ms = 0;
    bool from_disk = false;
  };
  void got(const Got& g);
  /// A send went to the schedule topic: the only puts that Java counts by queue (spec: broker §16.1).
  void delayed(std::int32_t queue_id, std::uint64_t bytes);

 private:
  struct Traffic {
    StatsItem* nums = nullptr;
    StatsItem* size = nullptr;
  };
  /// Drops the items of topics and groups if some were removed, or if they are too many.
  void refresh();

  StatsItems& items_;
  std::uint64_t generation_ = 0;
  std::map<std::int32_t, Traffic> delayed_{};  ///< by queue
  TextMap<Traffic> puts_{};
  TextMap<Traffic> gets_{};
  std::string key_{};
};

}  // namespace tenon::broker

// All consume queues of a store, by topic and id, and by handle.
#pragma once

#include "base/prefetch.h"
#include "queue/consume_queue.h"

#include "tenon/abi/types.h"

#include <array>
#include <atomic>
#include <compare>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

namespace tenon::store_file {

inline constexpr std::size_t kQueuesMax = std::size_t{1} << 20;
/// What to say when find_or_create() makes none.
Error too_many_queues();

/// Thread: any. A queue that is dropped lives on while somebody has the dispatch role or a Visit: others
/// may not use queues. A handle is a slot and how often that was used before, and is never given again
/// before clear().
class QueueTable {
 public:
  class Visit {
   public:
    explicit Visit(const QueueTable& table) noexcept
        : table_(table) {
      ++table_.visits_;
    }
    ~Visit() { --table_.visits_; }
    Visit(const Visit&) = delete;
    Visit& operator=(const Visit&) = delete;

   private:
    const QueueTable& table_;
  };

  /// @param ext_file_bytes  size of extension files; 0 = new queues have none
  void configure(std::string root, std::uint64_t file_bytes, std::uint64_t ext_file_bytes) {
    root_ = std::move(root);
    file_bytes_ = file_bytes;
    ext_file_bytes_ = ext_file_bytes;
  }
  /// The topics whose queues are batch queues, and the size of their files. Before any queue is made.
  void configure_batches(store_format::TopicNames topics, std::uint64_t file_bytes) {
    batch_topics_ = std::move(topics);
    batch_file_bytes_ = file_bytes;
  }
  /// A topic that has no queue yet will get batch queues.
  void expect_batches(std::string_view topic);
  /// A topic that was removed and is made again has ordinary queues.
  template <class IsRemoved>
  void forget_batch_topics(IsRemoved&& is_removed) {
    const std::scoped_lock lock(mutex_);
    std::erase_if(batch_topics_, is_removed);
  }
  void forget_batch_topic(std::string_view topic);
  std::uint64_t file_bytes() const noexcept { return file_bytes_; }

  /// Wait-free. nullptr with NOT_FOUND for a handle that was never given out, with STALE for that of a
  /// dropped queue.
  ConsumeQueue* at(tenon_queue handle, tenon_status& status) const noexcept {
    const std::uint64_t number = handle % kNextUse;
    status = TENON_NOT_FOUND;
    if (number == 0 || number > count_.load(std::memory_order_acquire)) {
      return nullptr;
    }
    const Slot& slot = slot_at(number - 1);
    if (ConsumeQueue* queue = slot.queue.load(); queue != nullptr && queue->handle() == handle) {
      status = TENON_OK;
      return queue;
    }
    status = handle <= slot.last_handle.load() ? TENON_STALE : TENON_NOT_FOUND;
    return nullptr;
  }
  /// Has the processor fetch what an append needs of a queue. It reads nothing of it, so it needs no Visit.
  [[gnu::always_inline]] void prefetch(tenon_queue handle) const noexcept {
    if (const std::uint64_t i = handle % kNextUse - 1; i < count_.load(std::memory_order_acquire)) {
      if (const ConsumeQueue* queue = slot_at(i).queue.load()) {
        prefetch_for_read(reinterpret_cast<const std::uint8_t*>(queue), 3 * kCacheLineBytes);
      }
    }
  }
  /// Existing queue or nullptr. Does not allocate.
  ConsumeQueue* find(std::string_view topic, std::uint32_t id, tenon_queue& handle) const;
  /// nullptr if the table is full.
  ConsumeQueue* find_or_create(std::string_view topic, std::uint32_t id, tenon_queue& handle);
  /// All queues that are not dropped, in the order of their slots.
  std::vector<ConsumeQueue*> all() const;
  std::vector<ConsumeQueue*> of_topic(std::string_view topic) const;
  /// The first light queues whose names are not below `from`, in the order of their names.
  std::vector<ConsumeQueue*> lights_from(std::string_view from, std::size_t most) const;
  template <class Use>
  void for_each(Use&& use) const {
    const std::uint64_t count = count_.load(std::memory_order_acquire);
    for (std::uint64_t i = 0; i < count; ++i) {
      if (ConsumeQueue* queue = slot_at(i).queue.load()) {
        use(*queue);
      }
    }
  }
  /// A small number that no other queue has at the same time.
  static std::size_t slot_of(const ConsumeQueue& queue) noexcept {
    return queue.handle() % kNextUse - 1;
  }
  QueueMappings& mappings() noexcept { return shared_.mappings; }
  WriteBehind& write_behind() noexcept { return shared_.behind; }
  /// Writes the buffers that have entries of records before phys. @return false: some stay in memory
  bool write_before(std::uint64_t phys) const;
  /// Sum of the ends of all queues: differs once one of them has lost something.
  std::uint64_t units() const;
  /// Removes a queue from the names; its handle answers STALE from now on.
  void drop(ConsumeQueue& queue);
  /// Frees the dropped queues that nobody can be using. Dispatch role.
  void reclaim();
  /// Dropped and not freed yet.
  std::size_t retired() const;
  std::size_t size() const;
  /// How many queues of light topics there are.
  std::uint32_t light_count() const noexcept { return lights_.load(std::memory_order_relaxed); }
  void clear();

 private:
  static constexpr std::size_t kChunk = 1024;
  static constexpr std::size_t kChunksMax = kQueuesMax / kChunk;
  static constexpr std::uint64_t kNextUse = 2 * kQueuesMax;  ///< added to the handle of a slot
  struct Slot {
    std::atomic<ConsumeQueue*> queue{nullptr};
    std::atomic<tenon_queue> last_handle{0};
    std::unique_ptr<ConsumeQueue> owner{};
  };
  struct Chunk {
    std::array<Slot, kChunk> slots{};
  };
  Slot& slot_at(std::uint64_t i) const noexcept {
    return chunks_[i / kChunk].load(std::memory_order_acquire)->slots[i % kChunk];
  }
  struct Key {
    std::string_view topic{};  ///< views the queue's own text
    std::uint32_t id = 0;
    auto operator<=>(const Key&) const = default;
  };
  struct KeyHash {
    std::size_t operator()(const Key& k) const noexcept {
      return std::hash<std::string_view>{}(k.topic) ^ (k.id * 0x9e37'79b9'7f4a'7c15u);
    }
  };

  std::string root_{};
  std::uint64_t file_bytes_ = 0;
  std::uint64_t ext_file_bytes_ = 0;
  std::uint64_t batch_file_bytes_ = 0;
  store_format::TopicNames batch_topics_{};
  QueueShared shared_{};
  mutable std::mutex mutex_{};
  std::unordered_map<Key, ConsumeQueue*, KeyHash> names_{};
  std::map<Key, ConsumeQueue*> sorted_{};  ///< the same, for the queues of one topic
  std::vector<std::uint64_t> free_slots_{};
  std::vector<std::unique_ptr<ConsumeQueue>> retired_{};
  std::array<std::atomic<Chunk*>, kChunksMax> chunks_{};
  std::vector<std::unique_ptr<Chunk>> owned_{};
  std::atomic<std::uint64_t> count_{0};
  std::atomic<std::uint32_t> lights_{0};
  alignas(64) mutable std::atomic<std::uint32_t> visits_{0};
};

}  // namespace tenon::store_file

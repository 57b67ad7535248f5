// Reading the queue of the timer topic: index entries and the records behind them.
#pragma once

#include "tenon/feature/log.h"
#include "tenon/proto/message.h"

#include <array>
#include <atomic>
#include <cstdint>
#include <functional>
#include <span>
#include <vector>

namespace tenon::feature {

/// Thread: one at a time.
class TimerQueue {
 public:
  static constexpr std::size_t kBatch = 64;

  explicit TimerQueue(Log& log)
      : log_(log) {}

  tenon_queue_bounds bounds() { return log_.bounds(handle()); }
  tenon_queue handle();
  void reopen() noexcept { queue_ = 0; }  ///< the store may have been emptied

  /// A record of the queue while the visitor is called; null = the log no longer has it, or cannot
  /// read it.
  struct Item {
    std::int64_t offset = 0;
    std::uint64_t phys = 0;
    const proto::MessageView* message = nullptr;
    bool damaged = false;  ///< null for now: the storage may repair it
  };
  using Visitor = std::function<void(std::span<const Item>)>;

  /// Up to kBatch records from `from` on, in one call of the visitor.
  /// @return where to go on; `from` if nothing is there now
  std::int64_t read(std::int64_t from, const Visitor& visitor);
  /// The records at these offsets, at most kBatch, in one call of the visitor; their pages are in
  /// memory.
  /// @return false if the queue cannot be read now: the visitor is not called, ask again later
  bool look_up(std::span<const std::int64_t> offsets, const Visitor& visitor);

  /// Holds many records, which it has read in the order of the log. Neighbours there share their pages
  /// and checksums, so that costs a fraction of reading them in the order of their times.
  class Fetched {
   public:
    /// Leaves out what cannot be read, and what exceeds its budget. @param cancel  polled
    Fetched(TimerQueue& queue,
            std::span<const std::int64_t> offsets,
            const std::atomic<bool>& cancel);
    ~Fetched();
    Fetched(const Fetched&) = delete;
    Fetched& operator=(const Fetched&) = delete;

    /// Works as TimerQueue::look_up(), for any offsets.
    bool look_up(std::span<const std::int64_t> offsets, const Visitor& visitor) const;

   private:
    TimerQueue& queue_;
    std::vector<std::int64_t> offsets_;  ///< sorted
    std::vector<tenon_view> views_{};    ///< of the first of them
    std::vector<tenon_hold> holds_{};
  };

 private:
  // These return false if the queue cannot be read now.
  bool find_entries(std::span<const std::int64_t> offsets, tenon_index_entry* entries);
  bool fetch(std::span<const tenon_index_entry> entries, tenon_view* views, tenon_hold& hold);
  bool visit(std::span<const tenon_index_entry> entries,
             std::span<const std::int64_t> offsets,
             const Visitor& visitor);

  Log& log_;
  tenon_queue queue_ = 0;
};

}  // namespace tenon::feature

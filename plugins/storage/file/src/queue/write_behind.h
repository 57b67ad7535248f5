// The queues of a store whose newest entries are only in memory, in the order in which they are to be written.
#pragma once

#include "base/waker.h"

#include "tenon/base/result.h"

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <mutex>

namespace tenon::store_file {

class QueueFiles;

/// Thread: any. Whoever writes has the dispatch role or a QueueTable::Visit.
class WriteBehind {
 public:
  /// While all buffers together are smaller than this, they are kept when they are empty. So appends to a few
  /// queues allocate nothing.
  static constexpr std::size_t kSpareBytes = 4u << 20;

  /// A place in the list. The list's lock guards it.
  struct Link {
    QueueFiles* files = nullptr;
    Link* previous = nullptr;
    Link* next = nullptr;  ///< null while it is not listed
    bool urgent = false;
  };

  /// An urgent one goes to the front, and wakes the writer. Any other keeps the place that it has.
  void add(Link& link, bool urgent);
  void remove(Link& link);
  std::size_t waiting() const noexcept { return waiting_.load(std::memory_order_relaxed); }
  /// Whether the first one cannot wait, because it is large or the buffers exceed their budget.
  bool is_pressing();
  /// Writes the first one, which goes to the back if that fails. See QueueFiles::write().
  Result<> write_first(std::uint32_t writeback_pages);
  Waker& waker() noexcept { return waker_; }

  /// The memory of all buffers.
  std::size_t bytes() const noexcept { return bytes_.load(std::memory_order_relaxed); }
  void note_resized(std::size_t from, std::size_t to);
  /// It grows with the queues, so that a write has about 16 entries however thinly the messages are spread.
  std::size_t budget() const noexcept {
    return kSpareBytes + std::max(kSpareBytes, 256 * waiting());
  }

  /// While this is set, nothing is buffered.
  bool writes_through() const noexcept { return through_.load(std::memory_order_relaxed); }
  void write_through(bool on) noexcept { through_ = on; }

 private:
  void detach(Link& link);

  std::mutex mutex_{};  ///< after the locks of a QueueFiles
  Link ring_{nullptr, &ring_, &ring_};
  std::atomic<std::size_t> waiting_{0};
  std::atomic<std::size_t> bytes_{0};
  std::atomic<bool> through_{false};
  Waker waker_{};
};

}  // namespace tenon::store_file

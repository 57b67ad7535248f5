// Pages of a mapping that are known to be in memory, for readers of many records that lie side by side.
#pragma once

#include <atomic>
#include <cstdint>

namespace tenon::store_file {

/// Remembers one run of pages, so that one system call answers for many records. Lives as long as one
/// read: pages may go later. Thread: one at a time.
class PageRun {
 public:
  /// Whether all pages of [at, stop) are in memory. @param end  of the mapping
  bool holds(const std::uint8_t* at, const std::uint8_t* stop, const std::uint8_t* end);
  /// Reads the pages of [at, stop) from the disk and waits for them. Trap: who only looks at the
  /// beginning of a record leaves the rest to the thread that writes it to a socket, and that one has
  /// other connections to serve. A page that cannot be read stays out of memory.
  void load(const std::uint8_t* at, const std::uint8_t* stop);

 private:
  std::uintptr_t from_ = 0;
  std::uintptr_t to_ = 0;
};

/// Whether a consumer is reading its way through a file on the disk. Trap: most pages that it wants next
/// are in memory by read-ahead, but who touches them maps them and starts the next read-ahead, and
/// may wait for the disk's queue. Thread: any.
class DiskStream {
 public:
  /// A reader had to wait for the disk. Once is no stream: a query, say.
  void missed(std::uint64_t now_ns) noexcept {
    if (now_ns < missed_until_ns_.exchange(now_ns + kMemoryNs, std::memory_order_relaxed)) {
      until_ns_.store(now_ns + kMemoryNs, std::memory_order_relaxed);
    }
  }
  bool flows(std::uint64_t now_ns) const noexcept {
    return now_ns < until_ns_.load(std::memory_order_relaxed);
  }

 private:
  static constexpr std::uint64_t kMemoryNs = 2'000'000'000;

  std::atomic<std::uint64_t> missed_until_ns_{0};
  std::atomic<std::uint64_t> until_ns_{0};
};

}  // namespace tenon::store_file

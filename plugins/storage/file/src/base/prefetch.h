// Hints that bring mapped bytes into the CPU's cache. They load no page from the disk.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>

namespace tenon::store_file {

inline constexpr std::size_t kCacheLineBytes = 64;

/// Trap: GCC drops the call of a function that only prefetches, so wrappers must be inlined too.
[[gnu::always_inline]] inline void prefetch_for_read(const std::uint8_t* from,
                                                     std::size_t bytes = 1) noexcept {
  for (std::size_t at = 0; at < bytes; at += kCacheLineBytes) {
    __builtin_prefetch(from + at);
  }
}

/// Neighbours are mostly of one size: this is near the properties of one and the head of the next.
[[gnu::always_inline]] inline void prefetch_later_record(std::span<const std::uint8_t> rest,
                                                         std::size_t bytes) noexcept {
  constexpr std::size_t kLookAhead = 4;  // records
  if (const std::size_t later = bytes * kLookAhead;
      later >= 2 * kCacheLineBytes && later + kCacheLineBytes < rest.size()) {
    prefetch_for_read(&rest[later - 2 * kCacheLineBytes], 4 * kCacheLineBytes);
  }
}

}  // namespace tenon::store_file

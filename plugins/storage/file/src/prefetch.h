// Hints that bring mapped bytes into the CPU's cache. They load no page from the disk.
#pragma once

#include <cstddef>
#include <cstdint>

namespace tenon::store_file {

inline constexpr std::size_t kCacheLineBytes = 64;

/// Trap: GCC drops the call of a function that only prefetches, so wrappers must be inlined too.
[[gnu::always_inline]] inline void prefetch_for_read(const std::uint8_t* from,
                                                     std::size_t bytes = 1) noexcept {
  for (std::size_t at = 0; at < bytes; at += kCacheLineBytes) {
    __builtin_prefetch(from + at);
  }
}

}  // namespace tenon::store_file

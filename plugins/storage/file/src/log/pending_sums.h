// Checksums of the log's newest blocks, computed while their bytes are in the appender's cache. They
// wait here until the blocks are durable, so that the scrubber need not read the log again.
#pragma once

#include "log/block_sums.h"

#include <array>
#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <span>

namespace tenon::store_file {

/// Blocks begin at multiples of kBlockBytes. Thread: any.
class PendingSums {
 public:
  /// The log has got these bytes. Positions rise, and skip only the rest of a segment.
  void add(std::uint64_t pos, std::span<const std::uint8_t> bytes) noexcept;
  /// Fills in the known ones of the blocks from `block` on, and forgets those before it.
  void take(std::uint64_t block, std::span<BlockSum> sums) noexcept;
  /// For a log that was cut or repaired.
  void clear() noexcept;
  /// Every whole block with a record from here on has got its checksum from add().
  std::uint64_t complete_from() const noexcept { return complete_from_.load(); }

 private:
  static constexpr std::uint64_t kNowhere = ~std::uint64_t{0};
  static constexpr std::size_t kRunsMax = 2048;  ///< 8 MiB for 2 GiB of log
  /// Neighbouring blocks. Not initialised, so that one takes memory only once it is used.
  struct Run {
    Run* next;
    std::uint64_t from;
    std::size_t count;
    std::array<std::uint32_t, 1018> crcs;

    std::uint64_t end() const noexcept { return from + count * kBlockBytes; }
  };

  void keep(std::uint64_t block, const std::uint8_t* bytes) noexcept;
  void drop_before(std::uint64_t block) noexcept;

  std::mutex mutex_{};
  std::unique_ptr<Run[]> runs_ = std::make_unique_for_overwrite<Run[]>(kRunsMax);
  std::size_t runs_touched_ = 0;
  Run* free_ = nullptr;
  Run* oldest_ = nullptr;
  Run* newest_ = nullptr;
  std::array<std::uint8_t, kBlockBytes> open_block_{};
  std::atomic<std::uint64_t> complete_from_{kNowhere};
};

}  // namespace tenon::store_file

// Whether the commit log still is what was written: its checksums, the ranges that are known to be
// damaged, and their repair from another broker's copy.
#pragma once

#include "log/block_sums.h"
#include "log/commit_log.h"
#include "log/segment_reader.h"

#include "tenon/abi/storage_types.h"
#include "tenon/base/locks.h"
#include "tenon/proto/message.h"
#include "tenon/store/host_services.h"
#include "tenon/store_format/frames.h"

#include <boost/container/static_vector.hpp>

#include <array>
#include <atomic>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

namespace tenon::store_file {

using store_format::sound_record;

/// A range within one segment that is not served.
struct Damage {
  /// What shows it, and what a copy has to pass.
  enum class Proof : std::uint8_t {
    kBlocks,   ///< the checksums of its blocks
    kRecords,  ///< it is no row of sound records
    kCrc       ///< a CRC of the whole range, which the replication knows
  };
  std::uint64_t from = 0;
  std::uint64_t to = 0;
  Proof proof = Proof::kBlocks;
  std::uint32_t crc = 0;
  std::uint64_t copy_to = 0;  ///< end of the copy that is asked for; set by Integrity::note()

  friend bool operator==(const Damage&, const Damage&) = default;
};

/// Thread: any, but those marked [serial] need lock(), or a store that is not active.
class Integrity {
 public:
  Integrity(CommitLog& log, const store::HostServices& host)
      : log_(log),
        host_(host) {}

  /// Taken before all other locks of the store.
  std::unique_lock<std::mutex> lock() { return std::unique_lock(serial_); }
  BlockSums& sums() noexcept { return sums_; }

  /// Before recovery. @param ours  nobody wrote the log who does not keep its checksums
  void open(const std::string& root, bool ours);
  /// After recovery, which has verified the records from `scanned_from` to the end.
  Result<> opened(std::uint64_t scanned_from);
  /// [serial] Before the bytes from `end` on are removed; 0: all, for a log that begins anew.
  Result<> cut(std::uint64_t end);
  std::uint64_t cuts() const noexcept { return cuts_.load(); }  ///< how often that has happened
  /// [serial] Forgets what has expired.
  void expire();

  /// Up to here the log was on the disk, and has checksums unless it is older than they are.
  std::uint64_t sealed() const noexcept { return sealed_.load(std::memory_order_acquire); }
  /// The first segment that had no checksums at the start. Damage there may have gone unnoticed.
  std::optional<std::uint64_t> unchecked_from() const noexcept { return unchecked_from_; }
  /// Whether this process has written the bytes from phys on a moment ago, so that none is checked.
  bool is_fresh(std::uint64_t phys) const noexcept {
    return phys >= fresh_from_.load(std::memory_order_relaxed);
  }
  /// The end of what is not fresh.
  std::uint64_t settled_end() const noexcept { return fresh_from_.load(std::memory_order_relaxed); }
  /// [serial] Moves sealed() some MiB towards `end`, which is durable.
  Result<> seal_towards(std::uint64_t end);
  /// [serial] Adds the checksums that [from, to) lacks; `from` begins a block.
  Result<> seal(SegmentReader& reader, std::uint64_t from, std::uint64_t to);

  /// Logs it, unless it is known.
  void note(Damage damage);
  /// The first byte of [from, to) that is known to be damaged; `to` if none is.
  std::uint64_t first_damaged(std::uint64_t from, std::uint64_t to) const;
  /// In the order of the log.
  std::vector<Damage> damage() const;
  /// [serial] Writes a copy of a range of damage(). @return kNotFound; kCorrupt: the copy is not sound
  Result<> repair(std::uint64_t phys, std::span<const std::uint8_t> copy);
  /// [serial] Whether somebody has restored the range in the file; it is then forgotten.
  bool is_restored(const Damage& damage);
  std::uint64_t repairs() const noexcept { return repairs_.load(std::memory_order_relaxed); }

 private:
  bool is_sound(const Damage& damage, std::span<const std::uint8_t> bytes);
  Result<> reseal(const MappedFile& file, const Damage& damage);
  void forget(const Damage& damage);

  CommitLog& log_;
  const store::HostServices& host_;
  BlockSums sums_{};
  std::mutex serial_{};
  std::uint64_t expired_below_ = 0;
  std::optional<std::uint64_t> unchecked_from_{};
  std::atomic<std::uint64_t> cuts_{0};
  std::atomic<std::uint64_t> sealed_{0};
  std::atomic<std::uint64_t> fresh_from_{0};
  std::atomic<std::uint64_t> repairs_{0};
  mutable Mutex mutex_{};
  std::vector<Damage> damage_ TENON_GUARDED_BY(mutex_){};  ///< sorted, disjoint
  std::atomic<bool> has_damage_{false};
};

/// Checks ranges of the log against its checksums, and notes what fails. For one call or one step:
/// it remembers the last block. Thread: one.
class Verifier {
 public:
  /// @param likely_end  no checksums are read ahead beyond it
  Verifier(Integrity& integrity, bool may_wait, std::uint64_t likely_end = TENON_NO_LIMIT) noexcept
      : integrity_(integrity),
        may_wait_(may_wait),
        likely_end_(likely_end) {}

  /// The first byte of [from, to) that is in a damaged block or range; `to` if none is.
  /// @param at  the byte at `from`; the blocks that the range touches can be read around it
  /// @return nothing, unless may_wait: the checksums are not in memory
  std::optional<std::uint64_t> sound_until(const std::uint8_t* at,
                                           std::uint64_t from,
                                           std::uint64_t to);
  /// Whether a block so far had no checksum, or one of only its beginning.
  bool has_checksum_gap() const noexcept { return checksum_gap_; }

 private:
  Integrity& integrity_;
  const bool may_wait_;
  const std::uint64_t likely_end_;
  bool checksum_gap_ = false;
  std::uint64_t last_sound_ = TENON_NO_LIMIT;
  std::uint64_t window_from_ = 0;
  std::uint64_t window_to_ = 0;
  boost::container::static_vector<BlockSum, BlockSums::kPerCall> window_;
};

}  // namespace tenon::store_file

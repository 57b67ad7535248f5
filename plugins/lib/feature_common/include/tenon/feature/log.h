// The broker's log as a feature reads and writes it, and the feature's checkpoints.
#pragma once

#include "tenon/abi/feature.h"
#include "tenon/feature/origin.h"
#include "tenon/record/checkpoint.h"
#include "tenon/record/log_reader.h"

#include <atomic>
#include <chrono>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>

namespace tenon::feature {

using record::Checkpoint;
using record::LogPoint;
using record::QueueSlice;
using record::read_entries;
using record::Records;

/// Writes in the tenure of the last lead(). Threads and contracts are those of tenon_host_feature.
class Log : public record::LogReader {
 public:
  /// @param api  must outlive this object
  explicit Log(const tenon_host_feature& api);

  void lead(std::uint64_t tenure) noexcept { tenure_.store(tenure); }
  std::uint64_t tenure() const noexcept { return tenure_.load(); }
  tenon_feature_state state() const noexcept;
  bool writable() const noexcept;  ///< false once the tenure is over
  /// Whether records are visible, and safe from being cut, only once a majority has them.
  bool commits() const noexcept { return (state().flags & TENON_STATE_COMMITS) != 0; }

  /// Whether this node may differ from its broker group in any way. It then gives nothing up.
  bool is_doubtful() const noexcept { return is_set("doubt.any"); }
  /// Whether another member may have records that this node cannot read. The broker then takes no
  /// checkpoint, and the feature must write nothing that passes over them.
  bool lacks_records() const noexcept { return is_set("doubt.records"); }
  /// As bounds(), but only what is gone for the whole broker group lies below min_offset. Reading from
  /// there may fail.
  tenon_queue_bounds group_bounds(tenon_queue queue) const noexcept;

  /// @param flags  TENON_APPEND_...
  /// @param origins  of the first records; one whose origin has ended gets kOriginEnded
  void append(std::span<const tenon_record> records,
              std::span<tenon_append_result> results,
              std::uint32_t flags = 0,
              std::span<const Origin> origins = {});
  /// @return false: the next master may or may not have the records up to `end`
  [[nodiscard]] bool await_kept(std::uint64_t end) const noexcept;
  [[nodiscard]] bool wait_safe(std::uint64_t end, std::chrono::milliseconds timeout) const noexcept;
  /// @return nothing if the log does not have the bytes in front of the position
  std::optional<LogPoint> point_at(std::uint64_t position) const noexcept;

 private:
  bool is_set(std::string_view key) const noexcept;

  const tenon_host_feature& api_;
  tenon_storage storage_{};
  std::atomic<std::uint64_t> tenure_{0};
};

/// Whether this log is the one that the point was taken of, up to there.
bool log_has(const Log& log, const LogPoint& point);
/// Whether the log is shorter or has other bytes there. A point that has expired is neither.
bool log_lost(const Log& log, const LogPoint& point);
/// The end of the log, if this broker has been the only one to write it since lead().
std::optional<LogPoint> own_end(const Log& log);

/// The recent checkpoints of one name, this broker's or its master's. Thread: any that may block.
class Checkpoints {
 public:
  using Start = record::CheckpointStart;

  /// Declares them, so it belongs into attach. @param name  a literal
  Checkpoints(const tenon_host_feature& api,
              std::string_view name,
              std::uint32_t count,
              std::uint32_t flags = 0);

  void offer(const Checkpoint& checkpoint);  ///< newer than all before
  std::optional<Checkpoint> newest() const { return restore(TENON_RESTORE_NEWEST).from; }
  std::optional<Checkpoint> safe() const { return restore(TENON_RESTORE_SAFE).from; }
  /// Where the feature starts; forgets what lies ahead of the log.
  Start start() { return restore(TENON_RESTORE_START); }

 private:
  Start restore(std::uint32_t which) const;

  const tenon_host_feature& api_;
  const std::string_view name_;
};

}  // namespace tenon::feature

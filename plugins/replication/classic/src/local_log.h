// This broker's log, through the storage interface. Failures are thrown as plugin::Failure.
#pragma once

#include "wire.h"

#include "tenon/abi/storage.h"

#include <cstdint>
#include <optional>

namespace tenon::classic {

/// A part of a log: [begin, end).
struct Range {
  std::uint64_t begin = 0;
  std::uint64_t end = 0;

  bool empty() const noexcept { return begin == end; }
  std::uint64_t size() const noexcept { return end - begin; }
};

/// Reading: any thread. Changing: one thread at a time, while the host's gate is closed.
class LocalLog {
 public:
  /// Bytes in the storage's own memory, which stay there as long as this object.
  class Slice {
   public:
    /// At most max_bytes from offset on, within one segment.
    Slice(const LocalLog& log,
          std::uint64_t offset,
          std::uint64_t max_bytes,
          std::uint32_t flags = 0);
    Slice(const Slice&) = delete;
    Slice& operator=(const Slice&) = delete;
    ~Slice();

    Bytes bytes() const noexcept { return {view_.ptr, view_.len}; }

   private:
    tenon_view view_{};
    tenon_hold hold_{};
  };

  /// Rejects a storage that lacks what replication needs.
  void bind(const tenon_storage* storage, void* self);
  /// After recovery, when the storage knows the size of its segments.
  void describe();

  std::uint64_t segment_bytes() const noexcept { return segment_bytes_; }
  std::uint64_t segment_start(std::uint64_t offset) const noexcept {
    return offset - offset % segment_bytes_;
  }
  Range range() const noexcept;
  /// With synchronous flush, a replica and its readers get nothing that a power cut could take from the master.
  std::uint64_t sendable_end() const noexcept;
  /// The last record that starts in `within`, which must begin with a record or a filler. It takes
  /// a walk through one segment, or from within.begin if that is nearer.
  std::optional<Range> last_record(Range within) const;

  void append(std::uint64_t offset, Bytes bytes);
  void truncate(std::uint64_t end);
  /// Discards everything; the log goes on at the start of a segment.
  void reset(std::uint64_t start);

 private:
  tenon_storage storage_{};
  void* self_ = nullptr;
  std::uint64_t segment_bytes_ = 1;
  bool sync_flush_ = false;
};

}  // namespace tenon::classic

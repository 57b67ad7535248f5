// Reading queues and records of the log through a storage's table. A function that the storage does
// not offer gives TENON_UNSUPPORTED; contracts and threads are those of tenon/abi/storage.h.
#pragma once

#include "tenon/abi/storage.h"
#include "tenon/proto/message.h"

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>

namespace tenon::record {

class LogReader {
 public:
  /// Handle of a queue, which is created if need be; 0 if the storage refuses. Thread: any.
  tenon_queue open_queue(std::string_view topic, std::uint32_t queue_id) const noexcept;
  /// The same without creating it.
  tenon_queue find_queue(std::string_view topic, std::uint32_t queue_id) const noexcept;
  tenon_queue_bounds bounds(tenon_queue queue) const noexcept;  ///< zeros for 0 or unknown
  tenon_log_bounds log_bounds() const noexcept;
  /// Where the present life of a topic begins: whatever stems from a log position below it is of an
  /// earlier one. 0 if the log has none. If the storage lacks deleted_at, it searches a list.
  std::uint64_t deleted_at(std::string_view topic) const noexcept;
  const tenon_storage_info& info() const noexcept { return info_; }

  tenon_status index_read(tenon_queue queue,
                          std::int64_t from,
                          tenon_index_entry* out,
                          std::size_t cap,
                          std::size_t* n,
                          std::int64_t* next,
                          tenon_hold* hold) const noexcept {
    return call(table_->index_read, queue, from, out, sizeof *out, cap, n, next, hold);
  }
  /// TENON_IO, and no view, if one of the records is damaged: it may be repaired, so try again.
  tenon_status fetch(const tenon_extent* extents,
                     std::size_t n,
                     std::uint32_t flags,
                     tenon_view* out,
                     std::uint64_t* next_file,
                     tenon_hold* hold) const noexcept;
  /// For a reader that looks for TENON_DAMAGED in each view.
  tenon_status fetch_each(const tenon_extent* extents,
                          std::size_t n,
                          std::uint32_t flags,
                          tenon_view* out,
                          std::uint64_t* next_file,
                          tenon_hold* hold) const noexcept {
    return call(table_->fetch, extents, n, flags, out, sizeof *out, next_file, hold, nullptr);
  }
  tenon_status message_at(std::uint64_t phys, tenon_view* out, tenon_hold* hold) const noexcept {
    return call(table_->message_at, phys, out, hold, nullptr);
  }
  tenon_status read_log(std::uint64_t phys,
                        std::uint32_t max_bytes,
                        std::uint32_t flags,
                        tenon_view* out,
                        tenon_hold* hold) const noexcept {
    return call(table_->read_log, phys, max_bytes, flags, out, hold, nullptr);
  }
  tenon_status offset_by_time(tenon_queue queue,
                              std::int64_t ms,
                              std::uint32_t boundary,
                              std::int64_t* out) const noexcept {
    return call(table_->offset_by_time, queue, ms, boundary, out, nullptr);
  }
  tenon_status time_of(tenon_queue queue, std::int64_t offset, std::int64_t* ms) const noexcept {
    return call(table_->time_of, queue, offset, ms, nullptr);
  }

 protected:
  /// @param table  of an inited storage; must outlive this object
  void read_from(const tenon_storage& table, void* self) noexcept;
  template <class Fn, class... Args>
  tenon_status call(Fn fn, Args... args) const noexcept {
    return fn == nullptr ? tenon_status{TENON_UNSUPPORTED} : fn(self_, args...);
  }

  tenon_storage_info info_{};  ///< size is 0 if the storage does not describe itself

 private:
  const tenon_storage* table_ = nullptr;
  void* self_ = nullptr;
};

/// Entries of a queue, the first at queue offset `first`.
struct QueueSlice {
  static constexpr std::size_t kMax = 64;
  std::int64_t first = 0;
  std::size_t n = 0;
  std::array<tenon_index_entry, kMax> entries{};
};
/// Reads from `from` on, over gaps. @return false at the end of the queue or when it is unreadable
bool read_entries(const LogReader& log, tenon_queue queue, std::int64_t from, QueueSlice& out);

/// Records in the log, valid as long as this object. Thread: may read the disk.
class Records {
 public:
  explicit Records(const LogReader& log)
      : log_(log) {}
  ~Records() { release(); }
  Records(const Records&) = delete;
  Records& operator=(const Records&) = delete;

  /// At most QueueSlice::kMax. Replaces what was read before. @return false: nothing could be read
  bool fetch(std::span<const tenon_extent> extents);
  /// The record at a position that may be anything. @return false if there is none
  bool fetch_at(std::int64_t phys);
  /// A piece of the log from `phys` on, of one file. @return empty at the end
  std::span<const std::byte> fetch_raw(std::uint64_t phys, std::uint32_t max_bytes);
  /// Nothing for a record that was removed or is damaged.
  std::optional<proto::MessageView> record(std::size_t i) const;

 private:
  void release();

  const LogReader& log_;
  std::array<tenon_view, QueueSlice::kMax> views_{};
  std::size_t n_ = 0;
  tenon_hold hold_{};
};

}  // namespace tenon::record

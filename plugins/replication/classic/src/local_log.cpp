#include "local_log.h"

#include "tenon/plugin/views.hpp"

#include <algorithm>

namespace tenon::classic {

LocalLog::Slice::Slice(const LocalLog& log,
                       std::uint64_t offset,
                       std::uint64_t max_bytes,
                       std::uint32_t flags) {
  plugin::ErrorText err;
  const auto most = static_cast<std::uint32_t>(std::min<std::uint64_t>(max_bytes, UINT32_MAX));
  err.check(log.storage_.read_log(log.self_, offset, most, flags, &view_, &hold_, err.raw()));
}

LocalLog::Slice::~Slice() {
  if (hold_.release != nullptr) {
    hold_.release(hold_.owner, hold_.id);
  }
}

void LocalLog::bind(const tenon_storage* storage, void* self) {
  tenon_adopt(&storage_, sizeof storage_, storage);
  self_ = self;
  if (storage_.append_raw == nullptr || storage_.truncate == nullptr || storage_.reset == nullptr ||
      storage_.describe == nullptr) {
    throw plugin::Failure(TENON_UNSUPPORTED,
                          "this storage plug-in cannot be replicated; tenon.store.file can");
  }
}

void LocalLog::describe() {
  tenon_storage_info info{};
  info.size = sizeof info;
  if (storage_.describe(self_, &info) < 0 || info.segment_bytes == 0) {
    throw plugin::Failure(TENON_UNSUPPORTED, "the storage does not tell the size of its segments");
  }
  segment_bytes_ = info.segment_bytes;
  sync_flush_ = (info.flags & TENON_INFO_SYNC_FLUSH) != 0;
}

Range LocalLog::range() const noexcept {
  tenon_log_bounds bounds{};
  bounds.size = sizeof bounds;
  storage_.log_bounds(self_, &bounds);
  return {bounds.min_phys, bounds.frame_end};
}

std::uint64_t LocalLog::sendable_end() const noexcept {
  tenon_log_bounds bounds{};
  bounds.size = sizeof bounds;
  storage_.log_bounds(self_, &bounds);
  return sync_flush_ ? std::min(bounds.durable, bounds.frame_end) : bounds.frame_end;
}

std::optional<Range> LocalLog::last_record(Range within) const {
  std::optional<Range> last;
  while (!last && within.begin < within.end) {
    const std::uint64_t start = std::max(within.begin, segment_start(within.end - 1));
    const Slice slice(*this, start, segment_bytes_);
    const Bytes bytes = slice.bytes();
    for (std::size_t at = 0; start + at < within.end;) {
      const Entry entry = peek_entry(bytes.subspan(at));
      if (entry.kind != Entry::kRecord || entry.bytes > bytes.size() - at) {
        break;
      }
      last = Range{start + at, start + at + entry.bytes};
      at += entry.bytes;
    }
    within.end = start;
  }
  return last;
}

void LocalLog::append(std::uint64_t offset, Bytes bytes) {
  plugin::ErrorText err;
  const tenon_bytes piece = plugin::bytes(bytes);
  err.check(storage_.append_raw(self_, offset, &piece, 1, err.raw()));
  if (sync_flush_ && storage_.request_flush(self_, offset + bytes.size()) < 0) {
    throw plugin::Failure(TENON_IO, "the storage does not flush");
  }
}

void LocalLog::truncate(std::uint64_t end) {
  plugin::ErrorText err;
  err.check(storage_.truncate(self_, end, TENON_TRUNCATE_ERASE, err.raw()));
}

void LocalLog::reset(std::uint64_t start) {
  plugin::ErrorText err;
  err.check(storage_.reset(self_, start, err.raw()));
}

}  // namespace tenon::classic

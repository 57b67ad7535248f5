#include "storage_log.h"

#include "codec.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>

namespace tenon::raft {

namespace {

constexpr std::int32_t kShortOfSpacePct = 85;  // where retention usually begins to delete by force

void check_storage(tenon_status status,
                   const plugin::ErrorText& error,
                   const char* action,
                   std::uint64_t offset) {
  if (status < 0) {
    throw Failure(
        status,
        fmt::format("cannot {} the commit log at offset {}: {}", action, offset, error.text()));
  }
}

}  // namespace

StorageLog::StorageLog(const tenon_storage* table,
                       void* self,
                       const std::filesystem::path& store_root)
    : self_(self),
      kept_(*this, store_root) {
  tenon_adopt(&api_, sizeof api_, table);
  tenon_storage_info info{};
  info.size = sizeof info;
  const bool complete = (api_.caps & TENON_STORAGE_RAW) != 0 && api_.set_floor != nullptr &&
                        api_.flush_now != nullptr && api_.seed_queue != nullptr &&
                        api_.describe != nullptr;
  if (!complete || api_.describe(self_, &info) < 0 || info.segment_bytes == 0 ||
      info.segment_bytes > UINT32_MAX) {
    throw Failure(TENON_UNSUPPORTED,
                  "the storage plug-in does not support replication; use tenon.store.file");
  }
  segment_bytes_ = info.segment_bytes;
}

tenon_log_bounds StorageLog::raw_bounds() const {
  tenon_log_bounds raw{};
  raw.size = sizeof raw;
  api_.log_bounds(self_, &raw);
  return raw;
}

Log::Bounds StorageLog::bounds() {
  const tenon_log_bounds raw = raw_bounds();
  const std::uint32_t trouble = raw.health & (TENON_HEALTH_DISK_FULL | TENON_HEALTH_NOT_WRITABLE);
  return {raw.min_phys, raw.end, trouble == 0, trouble == TENON_HEALTH_DISK_FULL};
}

bool StorageLog::short_of_space() {
  tenon_disk_use use{};
  use.size = sizeof use;
  return api_.disk_use != nullptr && api_.disk_use(self_, &use) >= 0 &&
         use.log_pct >= kShortOfSpacePct;
}

bool StorageLog::read(std::uint64_t start,
                      std::uint32_t length,
                      const std::function<void(std::string_view)>& visit) {
  tenon_view view{};
  tenon_hold hold{};
  if (api_.read_log(self_, start, length, TENON_READ_TO_END, &view, &hold, nullptr) < 0) {
    return false;
  }
  const auto release = [](const tenon_hold* held) {
    if (held->release != nullptr) {
      held->release(held->owner, held->id);
    }
  };
  const std::unique_ptr<const tenon_hold, decltype(release)> guard(&hold, release);
  if (view.ptr == nullptr || view.len != length) {
    return false;
  }
  visit({reinterpret_cast<const char*>(view.ptr), view.len});
  return true;
}

void StorageLog::append(std::uint64_t start, std::string_view bytes, std::uint32_t zeros) {
  const std::vector<std::uint8_t> blank(std::min(zeros, 1U << 20));
  std::vector<tenon_bytes> pieces{
      {reinterpret_cast<const std::uint8_t*>(bytes.data()), bytes.size()}};
  for (std::size_t left = zeros; left > 0; left -= pieces.back().len) {
    pieces.push_back({blank.data(), std::min(left, blank.size())});
  }
  plugin::ErrorText error;
  check_storage(api_.append_raw(self_, start, pieces.data(), pieces.size(), error.raw()),
                error,
                "append to",
                start);
}

void StorageLog::flush(std::uint64_t end) {
  plugin::ErrorText error;
  tenon_status status = TENON_TIMEOUT;
  while (status == TENON_TIMEOUT) {
    status = api_.flush_now(self_, end, 10'000, error.raw());
  }
  check_storage(status < 0 ? TENON_IO : TENON_OK, error, "sync", end);
}

void StorageLog::truncate(std::uint64_t end) {
  plugin::ErrorText error;
  check_storage(
      api_.truncate(self_, end, TENON_TRUNCATE_ERASE, error.raw()) < 0 ? TENON_IO : TENON_OK,
      error,
      "cut",
      end);
}

void StorageLog::report_damage(std::uint64_t start, std::uint32_t length, std::uint32_t crc) {
  const tenon_extent range{start, length, 0};
  if (api_.report_damage != nullptr) {
    api_.report_damage(self_, &range, &crc);
  }
}

bool StorageLog::has_damage() {
  std::size_t count = 0;
  return api_.list_damage == nullptr || api_.list_damage(self_, nullptr, 0, &count) < 0 ||
         count > 0;
}

void StorageLog::reset(std::uint64_t start) {
  plugin::ErrorText error;
  check_storage(api_.reset(self_, start, error.raw()), error, "reset", start);
  set_written_by_group(TENON_NO_LIMIT);
}

void StorageLog::note_written_by_group(std::uint64_t offset) {
  if (!written_by_group_ || offset < *written_by_group_) {
    set_written_by_group(offset);
  }
}

void StorageLog::await_written_by_group() {
  written_by_group_.reset();
  if (api_.set_deletions_told != nullptr) {
    api_.set_deletions_told(self_, 0, 0);
  }
}

void StorageLog::set_written_by_group(std::uint64_t offset) {
  written_by_group_ = offset;
  if (api_.set_deletions_told != nullptr) {
    api_.set_deletions_told(self_, offset, TENON_NO_LIMIT);
  }
}

}  // namespace tenon::raft

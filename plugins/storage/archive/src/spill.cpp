#include "spill.h"

#include "tenon/base/crc32.h"
#include "tenon/base/endian.h"
#include "tenon/base/log.h"

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <filesystem>

#include <fcntl.h>
#include <unistd.h>

namespace tenon::archive {
namespace {

constexpr std::uint32_t kSliceBytes = 64U << 10;
constexpr std::int64_t kSpillIdleMs = 300'000;

}  // namespace

struct Spill::File {
  explicit File(const std::filesystem::path& directory) {
    std::string name = directory / "archive-spill.XXXXXX";
    fd = ::mkostemp(name.data(), O_CLOEXEC);
    if (fd >= 0) {
      ::unlink(name.c_str());
    }
  }
  File(const File&) = delete;
  File& operator=(const File&) = delete;
  ~File() {
    if (fd >= 0) {
      ::close(fd);
    }
  }

  /// The checksum also tells if the slot has been given to another block.
  Result<Block> read(const Part& part) const {
    std::string plain(part.bytes, '\0');
    if (std::cmp_not_equal(::pread(fd, plain.data(), plain.size(), static_cast<off_t>(part.at)),
                           plain.size()) ||
        crc32(as_bytes(plain)) != part.crc) {
      return Error{Errc::kCorrupt, "the block is not on the local disk any more"};
    }
    return parse_block(std::move(plain));
  }

  int fd = -1;
};

/// A tenth of what is left until producers are stopped.
bool Spill::has_room(std::uint64_t slots) const {
  std::error_code error;
  const auto disk = std::filesystem::space(context_.broker.store_root(), error);
  const std::uint64_t used = disk.capacity - disk.free;
  const std::uint64_t limit =
      (used + disk.available) / 100 *
      static_cast<std::uint64_t>(context_.broker.number("retention.disk_full_pct"));
  return !error && used < limit && slots * kBlockBytes <= (limit - used) / 10;
}

Result<> Spill::write(const std::string& key, const Block& block) {
  Kept kept{slots_, context_.steady_ms()};
  std::unique_lock lock(mutex_);
  if (!free_slots_.empty()) {
    kept.slot = free_slots_.back();
    free_slots_.pop_back();
  }
  std::shared_ptr<const File> file = file_;
  lock.unlock();
  if (kept.slot == slots_ && !has_room(slots_ + 1)) {
    return Error{Errc::kFull, "the disk is short of room"};
  }
  file = file ? file : std::make_shared<const File>(context_.broker.store_root());
  if (file->fd < 0) {
    return os_error("create a file in the store", errno);
  }
  slots_ = std::max(slots_, kept.slot + 1);
  const std::uint64_t start = kept.slot * kBlockBytes;
  for (const BlockRecord& record : block.records) {
    if (kept.slices.empty() || kept.slices.back().part.bytes >= kSliceBytes) {
      kept.slices.push_back({0, {start + record.at}});
    }
    kept.slices.back().end = record.end;
    kept.slices.back().part.bytes += record.bytes;
  }
  for (auto& [end, part] : kept.slices) {
    part.crc = crc32(as_bytes(block.bytes).subspan(part.at - start, part.bytes));
  }
  const ssize_t written =
      ::pwrite(file->fd, block.bytes.data(), block.bytes.size(), static_cast<off_t>(start));
  const int cause = written < 0 ? errno : ENOSPC;
  lock.lock();
  file_ = file;
  if (std::cmp_not_equal(written, block.bytes.size())) {
    free_slots_.push_back(kept.slot);
    return os_error("write to the store's disk", cause);
  }
  kept_[key] = std::move(kept);
  return ok();
}

void Spill::keep(const std::string& key, const Block& block) {
  const std::scoped_lock lock(write_mutex_);
  if (block.bytes.size() > kBlockBytes || has(key)) {
    return;  // a larger block is one record, which one read takes
  }
  const std::int64_t now_ms = context_.steady_ms();
  if (const auto written = write(key, block); !written && now_ms >= next_warning_ms_) {
    next_warning_ms_ = now_ms + 60'000;
    log_warn("archive",
             "readers need more blocks than the option cache holds, and download them again: {}",
             written.error().detail);
  }
}

std::optional<Spill::Slice> Spill::find(const std::string& key, std::int64_t from) {
  const std::scoped_lock lock(mutex_);
  const auto found = kept_.find(key);
  if (found == kept_.end()) {
    return std::nullopt;
  }
  Kept& kept = found->second;
  const auto place = std::ranges::upper_bound(kept.slices, from, {}, &Place::end);
  if (place == kept.slices.end()) {
    return std::nullopt;
  }
  kept.used_ms = context_.steady_ms();
  return Slice{key + " " + std::to_string(place->end),
               [file = file_, part = place->part] { return file->read(part); }};
}

bool Spill::has(const std::string& key) const {
  const std::scoped_lock lock(mutex_);
  return kept_.contains(key);
}

void Spill::erase(const std::string& key) {
  const std::scoped_lock lock(mutex_);
  if (const auto gone = kept_.extract(key)) {
    free_slots_.push_back(gone.mapped().slot);
  }
}

void Spill::tidy() {
  const std::unique_lock writing(write_mutex_, std::try_to_lock);
  if (!writing || slots_ == 0) {
    return;
  }
  const bool crowded = !has_room(slots_ / 2);  // the log has grown since
  const std::int64_t idle_ms = context_.steady_ms() - kSpillIdleMs;
  std::shared_ptr<const File> closed;  // after the lock is released
  const std::scoped_lock lock(mutex_);
  std::erase_if(kept_, [&](const auto& named) TENON_REQUIRES(mutex_) {
    const bool goes = crowded || named.second.used_ms < idle_ms;
    if (goes) {
      free_slots_.push_back(named.second.slot);
    }
    return goes;
  });
  if (kept_.empty()) {
    closed.swap(file_);
    free_slots_.clear();
    slots_ = 0;
  }
}

}  // namespace tenon::archive

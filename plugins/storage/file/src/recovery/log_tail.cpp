#include "recovery/log_tail.h"

#include "recovery/rewrite.h"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstring>
#include <functional>
#include <memory>

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

namespace tenon::store_file {

namespace {
/// Trap: some file systems accept O_DIRECT and use the page cache all the same. Linux tells since 6.1.
bool passes_cache(const Fd& direct) {
  // STATX_DIOALIGN and the place of stx_dio_offset_align: the system that runs this may be newer than the headers.
  constexpr unsigned kDirectAlignment = 0x2000;
  constexpr std::size_t kOffsetAlignmentAt = 0x9c;
#ifdef STATX_DIOALIGN
  static_assert(kDirectAlignment == STATX_DIOALIGN &&
                kOffsetAlignmentAt == offsetof(struct statx, stx_dio_offset_align));
#endif
  struct statx about{};
  if (::statx(direct.get(), "", AT_EMPTY_PATH, kDirectAlignment, &about) != 0 ||
      (about.stx_mask & kDirectAlignment) == 0) {
    return false;
  }
  std::uint32_t alignment = 0;
  std::memcpy(
      &alignment, reinterpret_cast<const char*>(&about) + kOffsetAlignmentAt, sizeof alignment);
  return alignment != 0;
}

/// How far the disk has what the page cache has of a file, from `from` on. It is `from` where the disk cannot
/// be read past the cache. Beyond `known_end`, zeros end the comparison. @param goes_on  is told how far it has come
std::uint64_t on_disk_until(const MappedFile& file,
                            std::uint64_t from,
                            std::uint64_t known_end,
                            const std::function<bool(std::uint64_t)>& goes_on) {
  struct alignas(kPageBytes) Step {
    std::array<std::uint8_t, kRewriteStep> on_disk, cached;
  };
  const Fd direct(::open(file.path().c_str(), O_RDONLY | O_DIRECT | O_CLOEXEC));
  if (direct.get() < 0 || !passes_cache(direct)) {
    return from;
  }
  const auto step = std::make_unique_for_overwrite<Step>();
  const std::uint64_t end = page_up(file.bytes());
  for (bool has_more = true; goes_on(from) && has_more && from < file.end();) {
    const std::uint64_t at = page_down(from - file.base());
    const std::size_t asked = std::min(kRewriteStep, end - at);
    const std::size_t bytes = std::min(asked, file.bytes() - at);
    const auto read = [&](int fd, std::uint8_t* into) {
      return ::pread(fd, into, asked, static_cast<off_t>(at)) == static_cast<ssize_t>(bytes);
    };
    if (!read(direct.get(), step->on_disk.data()) || !read(file.fd(), step->cached.data()) ||
        std::memcmp(step->on_disk.data(), step->cached.data(), bytes) != 0) {
      break;
    }
    from = file.base() + at + bytes;
    has_more = from < known_end ||
               !is_zero(std::span(step->cached).first(bytes).last(std::min(bytes, kPageBytes)));
  }
  return from;
}

/// One step. @return the position that it came to
Result<std::uint64_t> write_again(const MappedFile& file, std::uint64_t from) {
  const std::uint64_t step = from - (from - file.base()) % kRewriteStep;
  file.forget(step, step + kRewriteStep);
  TENON_TRY(const std::uint64_t end,
            rewrite_step(file.fd(), file.path(), from - file.base(), file.bytes()));
  return file.base() + end;
}
}  // namespace

LogTail::LogTail(const store::HostServices& host,
                 FileSet& files,
                 std::uint64_t synced,
                 std::uint64_t known_end)
    : host_(host),
      files_(files),
      synced_(synced),
      stable_end_(synced),
      on_disk_(synced),
      comparison_([this, known_end](const std::stop_token& stop) { compare(known_end, stop); }) {}

void LogTail::compare(std::uint64_t known_end, const std::stop_token& stop) {
  const auto goes_on = [&](std::uint64_t reached) {
    const std::scoped_lock lock(mutex_);
    on_disk_ = reached;
    progress_.notify_one();
    return !stop.stop_requested();
  };
  for (std::uint64_t from = synced_;;) {
    const FilePin file = files_.pin(from);
    if (!file || on_disk_until(*file.get(), from, known_end, goes_on) < file->end()) {
      break;
    }
    from = file->end();
  }
  const std::scoped_lock lock(mutex_);
  compared_ = true;
  progress_.notify_one();
}

/// A failed write that the last process did not live to hear of is reported to the next sync.
void LogTail::end_comparison() {
  comparison_.request_stop();
  comparison_.join();
  stable_end_ = on_disk_;
  for (const MappedFile* file = files_.find(synced_); file != nullptr;
       file = files_.find(file->end())) {
    if (const auto synced = file->sync(file->base(), file->end()); !synced) {
      stable_end_ = synced_;
      host_.log(LogLevel::kWarn,
                "a write before the crash has failed, and is repeated; check the disk: {}",
                synced.error().detail);
    }
  }
}

Result<> LogTail::stabilize(std::uint64_t end) {
  if (comparison_.joinable()) {
    std::unique_lock lock(mutex_);
    progress_.wait(lock, [&] { return on_disk_ >= end || compared_; });
    stable_end_ = on_disk_;
  }
  return stable_end_ < end ? settle(end) : ok();
}

Result<> LogTail::settle(std::uint64_t end) {
  if (comparison_.joinable()) {
    end_comparison();
  }
  while (stable_end_ < end) {
    TENON_TRY(stable_end_, write_again(*files_.find(stable_end_), stable_end_));
  }
  return ok();
}

Result<> LogTail::renew_last_page(std::uint64_t end) {
  if (end > synced_) {
    TENON_TRY(write_again(*files_.find(end - 1), end - 1));
  }
  return ok();
}

}  // namespace tenon::store_file

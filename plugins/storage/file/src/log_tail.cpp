#include "log_tail.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <memory>
#include <vector>

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

namespace tenon::store_file {

namespace {
/// The largest folio: the page cache drops only whole ones.
constexpr std::uint64_t kRewriteStep = 2u << 20;

/// Leaves out pages of zeros, which may be holes: a full disk has no blocks for them.
Result<> write_used_pages(const MappedFile& file,
                          std::uint64_t at,
                          std::span<const std::uint8_t> bytes) {
  const auto page_at = [&](std::size_t i) {
    return bytes.subspan(i).first(std::min(kPageBytes, bytes.size() - i));
  };
  for (std::size_t begin = 0, end = 0; begin < bytes.size(); begin = end + kPageBytes) {
    for (end = begin; end < bytes.size() && !is_zero(page_at(end));) {
      end += page_at(end).size();
    }
    const ssize_t written =
        end == begin
            ? 0
            : io().pwrite(file.fd(), &bytes[begin], end - begin, static_cast<off_t>(at + begin));
    if (const int error = written < 0 ? errno : ENOSPC;
        written != static_cast<ssize_t>(end - begin)) {
      return os_error("write " + file.path(), error);
    }
  }
  return ok();
}

/// Trap: some file systems accept O_DIRECT and use the page cache all the same. Linux tells since 6.1.
bool passes_cache([[maybe_unused]] const Fd& direct) {
#ifdef STATX_DIOALIGN
  struct statx about{};
  return ::statx(direct.get(), "", AT_EMPTY_PATH, STATX_DIOALIGN, &about) == 0 &&
         (about.stx_mask & STATX_DIOALIGN) != 0 && about.stx_dio_offset_align != 0;
#else
  return false;
#endif
}

/// The same within one file. A step that cannot be read counts as different.
std::uint64_t file_on_disk_until(const MappedFile& file,
                                 std::uint64_t from,
                                 std::uint64_t to,
                                 const std::stop_token& stop) {
  struct alignas(kPageBytes) Step {
    std::array<std::uint8_t, kRewriteStep> on_disk, cached;
  };
  const Fd direct(::open(file.path().c_str(), O_RDONLY | O_DIRECT | O_CLOEXEC));
  if (direct.get() < 0 || !passes_cache(direct)) {
    return from;
  }
  const auto step = std::make_unique_for_overwrite<Step>();
  const std::uint64_t end = page_up(to - file.base());
  while (from < to && !stop.stop_requested()) {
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
    from = std::min(to, file.base() + at + bytes);
  }
  return from;
}
}  // namespace

std::uint64_t on_disk_until(FileSet& files,
                            std::uint64_t from,
                            std::uint64_t to,
                            const std::stop_token& stop) {
  while (from < to) {
    const FilePin file = files.pin(from);
    if (!file) {
      break;
    }
    from = file_on_disk_until(*file.get(), from, std::min(to, file->end()), stop);
    if (from < file->end()) {
      break;
    }
  }
  return from;
}

Result<> write_again(const MappedFile& file, std::uint64_t from, std::uint64_t to) {
  const std::uint64_t end = std::min(page_up(to - file.base()), file.bytes());
  std::vector<std::uint8_t> copy;
  for (std::uint64_t at = page_down(from - file.base()); at < end; at += copy.size()) {
    const std::uint64_t step = at - at % kRewriteStep;
    copy.assign(file.data() + at, file.data() + std::min(end, step + kRewriteStep));
    // ext4 remembers with such a page that its block counts as written, and would never record that.
    file.forget(file.base() + step, file.base() + step + kRewriteStep);
    io().evict(file.fd(), static_cast<off_t>(step), kRewriteStep);
    TENON_TRY(write_used_pages(file, at, copy));
  }
  return ok();
}

}  // namespace tenon::store_file

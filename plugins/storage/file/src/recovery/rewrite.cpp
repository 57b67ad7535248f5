#include "recovery/rewrite.h"

#include <algorithm>
#include <cerrno>
#include <vector>

#include <fcntl.h>
#include <unistd.h>

namespace tenon::store_file {

namespace {
/// Leaves out pages of zeros, which may be holes: a full disk has no blocks for them.
Result<> write_used_pages(int fd,
                          const std::string& path,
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
        end == begin ? 0
                     : io().pwrite(fd, &bytes[begin], end - begin, static_cast<off_t>(at + begin));
    if (const int error = written < 0 ? errno : ENOSPC;
        written != static_cast<ssize_t>(end - begin)) {
      return os_error("write " + path, error);
    }
  }
  return ok();
}

/// ext4 may fail each read of a dropped page whose first write has failed, also if it had only zeros.
void write_zero_pages(int fd, std::uint64_t at, std::span<const std::uint8_t> bytes) {
  for (std::size_t i = 0; i + kPageBytes <= bytes.size(); i += kPageBytes) {
    const auto offset = static_cast<off_t>(at + i);
    if (is_zero(bytes.subspan(i, kPageBytes)) && ::lseek(fd, offset, SEEK_DATA) == offset) {
      // It may be a hole all the same, on a full disk.
      static_cast<void>(io().pwrite(fd, &bytes[i], kPageBytes, offset));
    }
  }
}
}  // namespace

Result<std::uint64_t> rewrite_step(int fd,
                                   const std::string& path,
                                   std::uint64_t from,
                                   std::uint64_t to) {
  const std::uint64_t at = page_down(from);
  const std::uint64_t step = at - at % kRewriteStep;
  std::vector<std::uint8_t> copy(std::min(step + kRewriteStep, page_up(to)) - at);
  // Not through a mapping, where a page could be dropped half copied.
  const ssize_t got = ::pread(fd, copy.data(), copy.size(), static_cast<off_t>(at));
  if (const int error = got < 0 ? errno : EIO; got <= static_cast<ssize_t>(from - at)) {
    return os_error("read " + path, error);
  }
  copy.resize(static_cast<std::size_t>(got));
  // ext4 remembers with such a page that its block counts as written, and would never record that.
  io().evict(fd, static_cast<off_t>(step), kRewriteStep);
  TENON_TRY(write_used_pages(fd, path, at, copy));
  write_zero_pages(fd, at, copy);
  return at + copy.size();
}

Result<> rewrite_files(const QueueFiles& files, std::uint64_t from, std::uint64_t to) {
  for (from = std::max(from, files.first_base()); from < to;) {
    const std::uint64_t base = files.base_of(from);
    const std::string path = files.path_of(base);
    const Fd fd(io().open(path.c_str(), O_RDWR, 0));
    if (fd.get() < 0) {
      return os_error("open " + path, errno);
    }
    const auto used = static_cast<off_t>(std::min(to - base, files.file_bytes()));
    const auto reserved =
        static_cast<std::uint64_t>(std::max(used, ::lseek(fd.get(), used, SEEK_HOLE)));
    TENON_TRY(const std::uint64_t end, rewrite_step(fd.get(), path, from - base, reserved));
    from = base + end;
  }
  return ok();
}

}  // namespace tenon::store_file

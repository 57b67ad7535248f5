#include "log_tail.h"

#include <algorithm>
#include <cerrno>
#include <vector>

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
}  // namespace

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

#include "queue/file_sums.h"

#include "tenon/base/crc32.h"

#include <algorithm>
#include <cerrno>
#include <utility>
#include <vector>

#include <fcntl.h>

namespace tenon::store_file {

Result<std::uint32_t> crc_of_file(const std::string& path,
                                  std::uint64_t from,
                                  std::uint64_t to,
                                  std::uint32_t crc) {
  const Fd fd(io().open(path.c_str(), O_RDONLY, 0));
  if (fd.get() < 0) {
    return errno == ENOENT ? Result<std::uint32_t>(crc) : os_error("open " + path, errno);
  }
  std::vector<std::byte> part(std::min<std::uint64_t>(to - from, 64u << 10));
  while (from < to) {
    const ssize_t got = io().pread(fd.get(),
                                   part.data(),
                                   std::min<std::size_t>(part.size(), to - from),
                                   static_cast<off_t>(from));
    if (got < 0) {
      return os_error("read " + path, errno);
    }
    if (got == 0) {
      break;
    }
    crc = crc32(std::span(part).first(static_cast<std::size_t>(got)), crc);
    from += static_cast<std::uint64_t>(got);
  }
  return crc;
}

Result<std::uint64_t> first_difference(const QueueFiles& files, const FileSums& sums) {
  std::uint64_t first = std::min(sums.end, files.last_end());
  std::uint64_t end = sums.end;
  for (std::size_t left = sums.crcs.size(); left > 0 && end > files.first_base(); --left) {
    const std::uint64_t base = files.base_of(end - 1);
    TENON_TRY(const std::uint32_t crc, crc_of_file(files.path_of(base), 0, end - base, 0));
    first = crc == sums.crcs[left - 1] ? first : std::min(first, base);
    end = base;
  }
  return first;
}

Result<FileSums> GrowingSums::follow(const QueueFiles& files, Extent now) {
  const std::uint64_t oldest = files.base_of(now.end - std::min(now.end, kSummedBytes));
  const std::uint64_t begin =
      std::min(std::max(oldest, files.first_base()), files.base_of(now.end));
  if (std::exchange(changes_, now.changes) != now.changes || sums_.end < begin ||
      sums_.end > now.end || sums_.crcs.empty()) {
    sums_ = {.end = begin};
  }
  while (sums_.end < now.end) {
    const std::uint64_t base = files.base_of(sums_.end);
    const std::uint64_t stop = std::min(now.end, base + files.file_bytes());
    const bool continues = sums_.end > base;
    TENON_TRY(
        const std::uint32_t crc,
        crc_of_file(
            files.path_of(base), sums_.end - base, stop - base, continues ? sums_.crcs.back() : 0));
    (continues ? sums_.crcs.back() : sums_.crcs.emplace_back()) = crc;
    sums_.end = stop;
  }
  const std::size_t kept = std::min<std::size_t>(
      sums_.crcs.size(), (now.end - begin + files.file_bytes() - 1) / files.file_bytes());
  sums_.crcs.erase(sums_.crcs.begin(), sums_.crcs.end() - static_cast<std::ptrdiff_t>(kept));
  return sums_;
}

}  // namespace tenon::store_file

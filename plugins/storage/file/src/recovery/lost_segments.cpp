#include "recovery/lost_segments.h"

#include "base/markers.h"
#include "log/block_sums.h"

#include "tenon/store_format/names.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <filesystem>
#include <map>

#include <fcntl.h>
#include <sys/stat.h>

namespace tenon::store_file {

namespace {

struct FoundSegment {
  std::string path{};
  std::uint64_t bytes = 0;
  timespec modified{};
};

/// By position; none if a directory is empty or unreadable, as when its disk is not mounted.
std::map<std::uint64_t, FoundSegment> segments_in(const std::vector<std::string>& directories) {
  std::map<std::uint64_t, FoundSegment> found;
  for (const std::string& directory : directories) {
    std::error_code error;
    for (std::filesystem::directory_iterator it(directory, error), end; !error && it != end;
         it.increment(error)) {
      struct stat about{};
      if (::stat(it->path().c_str(), &about) != 0) {
        return {};
      }
      if (const auto base = store_format::base_of_name(it->path().filename().string())) {
        found[*base] = {it->path(), static_cast<std::uint64_t>(about.st_size), about.st_mtim};
      }
    }
    if (error || std::filesystem::is_empty(directory, error)) {
      return {};
    }
  }
  return found;
}

bool has_all_sums(BlockSums& sums, std::uint64_t base, std::uint64_t bytes) {
  std::array<BlockSum, BlockSums::kPerCall> window{};
  std::uint64_t covered = 0;
  for (std::uint64_t at = 0; at < bytes; at += window.size() * kBlockBytes) {
    sums.read(base + at, window, true);
    for (const BlockSum& sum : window) {
      covered += sum.bytes;
    }
  }
  return covered == bytes;
}

Result<> pad_segment(const FoundSegment& segment) {
  const Fd fd(io().open(segment.path.c_str(), O_RDWR | O_CREAT, 0644));
  const std::array times{segment.modified, segment.modified};  // retention goes by it
  if (fd.get() < 0 || io().ftruncate(fd.get(), static_cast<off_t>(segment.bytes)) != 0 ||
      ::futimens(fd.get(), times.data()) != 0 || io().fdatasync(fd.get()) != 0) {
    return os_error("replace the lost segment " + segment.path, errno);
  }
  return sync_directory(store_format::folder_of_file(segment.path));
}

}  // namespace

Result<> replace_lost_segments(const Options& options, const store::HostServices& host) {
  const auto segments = segments_in(options.log_folders.all());
  const auto sum_files = segments_in({options.root + "/checksums"});
  const auto newest = std::find_if(
      segments.rbegin(), segments.rend(), [](const auto& one) { return one.second.bytes > 0; });
  if (newest == segments.rend()) {
    return ok();
  }
  const std::uint64_t bytes = newest->second.bytes;
  TENON_TRY(const Checkpoint checkpoint, load_checkpoint(options.root));
  BlockSums sums;
  sums.configure(options.root, bytes, !checkpoint.checksums);
  for (std::uint64_t base = newest->first; base >= bytes;) {
    base -= bytes;
    const auto rest = segments.find(base);
    if (rest != segments.end() && rest->second.bytes >= bytes) {
      continue;
    }
    const auto sum_file = sum_files.find(base);
    if (sum_file == sum_files.end() || !has_all_sums(sums, base, bytes)) {
      break;
    }
    const std::string path = rest != segments.end() ? rest->second.path
                                                    : options.log_folders.growing.front() + "/" +
                                                          store_format::file_name_of(base);
    TENON_TRY(pad_segment({path, bytes, sum_file->second.modified}));
    host.log(LogLevel::kError,
             "a segment that retention did not delete is missing or truncated, and is fetched from "
             "another broker; to accept the loss of the oldest, stop and delete both file={} "
             "checksums={}",
             path,
             sum_file->second.path);
  }
  return ok();
}

}  // namespace tenon::store_file

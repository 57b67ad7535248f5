#include "checksums.h"

#include "tenon/store_format/names.h"
#include "tenon/store_tool/build.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <filesystem>
#include <functional>

#include <unistd.h>

namespace tenon::store_tool {

using store_format::kBlockBytes;
using store_format::kSumBytes;

/// Those that have a file of checksums, the newest first.
std::vector<std::uint64_t> Checksums::segments() const {
  std::vector<std::uint64_t> all;
  std::error_code error;
  for (std::filesystem::directory_iterator it(store_format::sums_folder(folder_.root()), error),
       end;
       !error && it != end && folder_.checkpoint().checksums;
       it.increment(error)) {
    const auto base = store_format::base_of_name(it->path().filename().string());
    if (base && *base % folder_.log().file_bytes() == 0) {
      all.push_back(*base);
    }
  }
  std::ranges::sort(all, std::greater{});
  return all;
}

std::string Checksums::path_of(std::uint64_t segment) const {
  return store_format::sums_folder(folder_.root()) + "/" + store_format::file_name_of(segment);
}

std::span<const std::uint8_t> Checksums::entries_of(std::uint64_t segment) {
  if (std::exchange(segment_, segment) != segment && folder_.checkpoint().checksums) {
    auto opened = ReadFile::open(path_of(segment));
    file_ = opened ? std::move(opened).value() : nullptr;
  }
  return file_ ? file_->bytes() : std::span<const std::uint8_t>{};
}

store_format::BlockSum Checksums::sum_of(std::uint64_t block) {
  const std::uint64_t bytes = folder_.log().file_bytes();
  const std::uint64_t segment = block - block % bytes;
  const std::uint64_t at = block % bytes / kBlockBytes * kSumBytes;
  const auto entries = entries_of(segment);
  return at + kSumBytes <= entries.size()
             ? store_format::load_block_sum(&entries[at], block, segment + bytes)
             : store_format::BlockSum{};
}

std::uint64_t Checksums::end() {
  const std::uint64_t most = (folder_.log().file_bytes() + kBlockBytes - 1) / kBlockBytes;
  for (const std::uint64_t segment : segments()) {
    for (std::uint64_t n = std::min(entries_of(segment).size() / kSumBytes, most); n > 0; --n) {
      const std::uint64_t block = segment + (n - 1) * kBlockBytes;
      if (const auto sum = sum_of(block); sum.bytes > 0) {
        return block + sum.bytes;
      }
    }
  }
  return 0;
}

std::uint64_t Checksums::sound_until(std::uint64_t from, std::uint64_t to) {
  for (std::uint64_t block = from - from % folder_.log().file_bytes() % kBlockBytes; block < to;
       block += kBlockBytes) {
    if (const auto sum = sum_of(block); block != last_sound_ && block + sum.bytes > from) {
      const auto bytes = folder_.log().at(block, sum.bytes);
      if (bytes.size() < sum.bytes || !sum.fits(bytes.data())) {
        return std::max(block, from);
      }
      last_sound_ = block;
    }
  }
  return to;
}

Result<> Checksums::cut(std::uint64_t end) {
  if (this->end() <= end) {
    return ok();
  }
  const std::uint64_t in_segment = end % folder_.log().file_bytes();
  const std::uint64_t block = end - in_segment % kBlockBytes;
  const std::uint64_t last_bytes = sum_of(block).bytes;
  const std::uint64_t kept =
      in_segment / kBlockBytes + (last_bytes > 0 && block + last_bytes <= end ? 1 : 0);
  file_.reset();
  segment_ = UINT64_MAX;
  for (const std::uint64_t segment : segments()) {
    if (segment >= end - in_segment) {
      TENON_TRY(const OpenFile file, OpenFile::open(path_of(segment), 0));
      if (::ftruncate(file.fd(), static_cast<off_t>(segment < end ? kept * kSumBytes : 0)) != 0) {
        return os_error("truncate " + path_of(segment), errno);
      }
      TENON_TRY(file.sync());
    }
  }
  return ok();
}

Result<> Checksums::prove(std::uint64_t end) {
  const std::string sums = store_format::sums_folder(folder_.root());
  if (std::error_code error; !folder_.checkpoint().checksums &&
                             std::filesystem::remove_all(sums, error) == std::uintmax_t(-1)) {
    return os_error("remove " + sums, error.value());
  }
  const std::uint64_t in_segment = (end - 1) % folder_.log().file_bytes();
  const std::uint64_t block = end - 1 - in_segment % kBlockBytes;
  const auto bytes = folder_.log().at(block, end - block);
  std::array<std::uint8_t, kSumBytes> entry{};
  store_format::store_block_sum(
      entry.data(), block, store_format::BlockSum::of(bytes.data(), bytes.size()));
  TENON_TRY(make_folders(sums));
  TENON_TRY(const OpenFile file, OpenFile::open(path_of(end - 1 - in_segment), 0));
  TENON_TRY(file.write(in_segment / kBlockBytes * kSumBytes, entry));
  TENON_TRY(file.sync());
  return sync_folder(sums);
}

}  // namespace tenon::store_tool

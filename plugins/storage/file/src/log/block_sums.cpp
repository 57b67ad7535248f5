#include "log/block_sums.h"

#include "tenon/store_format/names.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <filesystem>
#include <set>

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

namespace tenon::store_file {

namespace {

using store_format::kSumBytes;
constexpr std::size_t kOpenSumFilesMax = 16;

std::set<std::uint64_t> sum_files_in(const std::string& directory) {
  std::set<std::uint64_t> bases;
  std::error_code error;
  for (std::filesystem::directory_iterator it(directory, error), end; !error && it != end;
       it.increment(error)) {
    if (const auto base = store_format::base_of_name(it->path().filename().string())) {
      bases.insert(*base);
    }
  }
  return bases;
}

off_t sum_offset(std::uint64_t block, std::uint64_t segment_bytes) noexcept {
  return static_cast<off_t>(block % segment_bytes / kBlockBytes * kSumBytes);
}

}  // namespace

void BlockSums::configure(const std::string& root, std::uint64_t segment_bytes, bool stale) {
  const std::scoped_lock lock(mutex_);
  directory_ = store_format::sums_folder(root);
  segment_bytes_ = segment_bytes;
  stale_ = stale;
  open_.clear();
}

std::string BlockSums::path_of(std::uint64_t pos) const {
  return directory_ + "/" + store_format::file_name_of(pos - pos % segment_bytes_);
}

std::shared_ptr<const Fd> BlockSums::open_file(std::uint64_t pos, bool create) {
  const std::uint64_t base = pos - pos % segment_bytes_;
  {
    const std::scoped_lock lock(mutex_);
    if (const auto it = open_.find(base); it != open_.end()) {
      return it->second;
    }
  }
  if (create && !make_directories(directory_)) {
    return nullptr;
  }
  const std::scoped_lock lock(mutex_);  // or a file that is being removed might stay open
  Fd fd(::open(path_of(pos).c_str(), O_RDWR | O_CLOEXEC | (create ? O_CREAT : 0), 0644));
  if (fd.get() < 0) {
    return nullptr;
  }
  if (open_.size() >= kOpenSumFilesMax) {
    open_.clear();
  }
  return open_[base] = std::make_shared<const Fd>(std::move(fd));
}

bool BlockSums::read(std::uint64_t block, std::span<BlockSum> out, bool may_wait) {
  std::ranges::fill(out, BlockSum{});
  const auto file = stale_ ? nullptr : open_file(block, false);
  if (file == nullptr) {
    return true;
  }
  std::array<std::uint8_t, kPerCall * kSumBytes> raw;
  const std::size_t bytes = out.size() * kSumBytes;
  const off_t offset = sum_offset(block, segment_bytes_);
  ssize_t got = may_wait ? 0 : io().pread_cached(file->get(), raw.data(), bytes, offset);
  if (got != static_cast<ssize_t>(bytes)) {
    // A short read is the file's end, or the end of what is cached.
    if (struct stat about{}; !may_wait && (got < 0 ? errno == EAGAIN
                                                   : ::fstat(file->get(), &about) == 0 &&
                                                         offset + got < about.st_size)) {
      return false;
    }
    got = ::pread(file->get(), raw.data(), bytes, offset);
  }
  const std::uint64_t stop = segment_end(block);
  const std::size_t count = got < 0 ? 0 : static_cast<std::size_t>(got) / kSumBytes;
  for (std::size_t i = 0; i < count && block < stop; ++i, block += kBlockBytes) {
    out[i] = store_format::load_block_sum(&raw[i * kSumBytes], block, stop);
  }
  return true;
}

Result<> BlockSums::write(std::uint64_t block, std::span<const BlockSum> sums) {
  std::array<std::uint8_t, kPerCall * kSumBytes> raw{};
  for (std::size_t i = 0; i < sums.size(); ++i) {
    store_format::store_block_sum(&raw[i * kSumBytes], block + i * kBlockBytes, sums[i]);
  }
  const std::size_t bytes = sums.size() * kSumBytes;
  const auto file = open_file(block, true);
  const ssize_t written =
      file ? ::pwrite(file->get(), raw.data(), bytes, sum_offset(block, segment_bytes_)) : -1;
  if (const int error = written < 0 ? errno : ENOSPC; written != static_cast<ssize_t>(bytes)) {
    return os_error("write " + path_of(block), error);
  }
  return ok();
}

std::uint64_t BlockSums::end() {
  const std::set<std::uint64_t> bases = sum_files_in(directory_);
  for (auto base = bases.rbegin(); base != bases.rend() && !stale_; ++base) {
    std::error_code error;
    const std::uint64_t size = std::filesystem::file_size(path_of(*base), error);
    const std::uint64_t most = (segment_bytes_ + kBlockBytes - 1) / kBlockBytes;
    for (std::uint64_t n = error ? 0 : std::min(size / kSumBytes, most); n > 0; --n) {
      const std::uint64_t block = *base + (n - 1) * kBlockBytes;
      if (BlockSum sum; read(block, {&sum, 1}, true) && sum.bytes > 0) {
        return block + sum.bytes;
      }
    }
  }
  return 0;
}

Result<> BlockSums::remove_file(std::uint64_t base) {
  const std::string path = directory_ + "/" + store_format::file_name_of(base);
  const std::scoped_lock lock(mutex_);
  open_.erase(base);
  return ::unlink(path.c_str()) == 0 ? Result<>(ok()) : os_error("remove " + path, errno);
}

Result<> BlockSums::cut(std::uint64_t end) {
  bool removed = false;
  for (const std::uint64_t base : sum_files_in(directory_)) {
    if (base >= end) {
      TENON_TRY(remove_file(base));
      removed = true;
    }
  }
  if (const auto file = open_file(end, false)) {
    std::uint64_t block = block_of(end);
    BlockSum last;
    read(block, {&last, 1}, true);
    block += last.bytes > 0 && block + last.bytes <= end ? kBlockBytes : 0;
    const auto size =
        static_cast<off_t>((block - (end - end % segment_bytes_)) / kBlockBytes * kSumBytes);
    if (::lseek(file->get(), 0, SEEK_END) > size &&
        (::ftruncate(file->get(), size) != 0 || ::fdatasync(file->get()) != 0)) {
      return os_error("truncate " + path_of(end), errno);
    }
  } else if (errno != ENOENT) {
    return os_error("open " + path_of(end), errno);
  }
  return removed ? sync_directory(directory_) : ok();
}

Result<> BlockSums::clear() {
  TENON_TRY(cut(0));
  stale_ = false;
  return ok();
}

void BlockSums::remove_below(std::uint64_t log_min) {
  for (const std::uint64_t base : sum_files_in(directory_)) {
    if (base < log_min) {
      static_cast<void>(remove_file(base));
    }
  }
}

}  // namespace tenon::store_file

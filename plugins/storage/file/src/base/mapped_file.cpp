#include "base/mapped_file.h"

#include "base/turn.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <tuple>

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

namespace tenon::store_file {

namespace {
constexpr std::uint64_t kEvictStep = 2u << 20;

/// Ends a file that has lost its name. Trap: else its last close frees all pages in one call, which keeps
/// its core for 200 ms a GiB. Not by cutting the file: somebody else may have it mapped.
void dispose_of(std::unique_ptr<MappedFile> file) noexcept {
  Turn turn;
  for (std::uint64_t at = 0; file->fd() >= 0 && at < file->bytes(); at += kEvictStep) {
    file->forget(file->base() + at, file->base() + at + kEvictStep);
    io().evict(file->fd(), static_cast<off_t>(at), kEvictStep);
    turn.end_if_long();
  }
}
}  // namespace

MappedFile::~MappedFile() {
  if (data_ != nullptr) {
    ::munmap(data_, bytes_);
  }
}

Result<> MappedFile::map(bool create) {
  if (data_ != nullptr) {
    return ok();
  }
  Fd fd(io().open(path_.c_str(), O_RDWR | (create ? O_CREAT : 0), 0644));
  if (fd.get() < 0) {
    return os_error((create ? "create " : "open ") + path_, errno);
  }
  struct stat st{};
  if (::fstat(fd.get(), &st) != 0) {
    return os_error("stat " + path_, errno);
  }
  if (static_cast<std::uint64_t>(st.st_size) != bytes_) {
    if (!create || st.st_size != 0) {
      return Error{Errc::kCorrupt,
                   fmt::format("{} has {} bytes, {} expected", path_, st.st_size, bytes_)};
    }
    // Sparse: the blocks come when the pages are reserved.
    if (io().ftruncate(fd.get(), static_cast<off_t>(bytes_)) != 0) {
      const int error = errno;
      static_cast<void>(io().unlink(path_.c_str()));
      return space_error("enlarge " + path_, error);
    }
  }
  void* at = io().mmap(nullptr, bytes_, PROT_READ | PROT_WRITE, MAP_SHARED, fd.get(), 0);
  if (at == MAP_FAILED) {
    const int error = errno;
    return os_error(
        error == ENOMEM ? "map " + path_ + " (see vm.max_map_count and ulimit -v)" : "map " + path_,
        error);
  }
  data_ = static_cast<std::uint8_t*>(at);
  fd_ = std::move(fd);
  if (create) {
    expect_appends();
  }
  return ok();
}

void MappedFile::expect_appends() noexcept {
  if (data_ != nullptr && !appending_.exchange(true, std::memory_order_relaxed)) {
    static_cast<void>(::madvise(data_, bytes_, MADV_RANDOM));
  }
}

void MappedFile::expect_reads() noexcept {
  if (data_ != nullptr && appending_.exchange(false, std::memory_order_relaxed)) {
    static_cast<void>(::madvise(data_, bytes_, MADV_NORMAL));
  }
}

std::size_t MappedFile::write(std::uint64_t pos,
                              std::span<const std::uint8_t> bytes) const noexcept {
  std::size_t done = 0;
  while (done < bytes.size()) {
    const ssize_t put = io().pwrite(
        fd(), &bytes[done], bytes.size() - done, static_cast<off_t>(pos - base_ + done));
    if (put > 0) {
      done += static_cast<std::size_t>(put);
    } else if (put == 0 || errno != EINTR) {
      break;
    }
  }
  return done;
}

bool MappedFile::write_zeros(std::uint64_t pos, std::size_t bytes) const noexcept {
  static std::array<std::uint8_t, 64u << 10> zeros{};  // a constant would take room in the library
  for (std::size_t done = 0; done < bytes; done += zeros.size()) {
    const auto part = std::span(zeros).first(std::min(zeros.size(), bytes - done));
    if (write(pos + done, part) != part.size()) {
      return false;
    }
  }
  return true;
}

void MappedFile::start_writeback(std::uint64_t from, std::uint64_t to) const noexcept {
  io().start_writeback(fd(), static_cast<off_t>(from - base_), static_cast<off_t>(to - from));
}

Result<> MappedFile::sync(std::uint64_t from, std::uint64_t to) const {
  const std::uint64_t begin = page_down(std::max(from, base_) - base_);
  const std::uint64_t stop = std::min(to, end()) - base_;
  if (begin < stop && io().msync(data_ + begin, stop - begin, MS_SYNC) != 0) {
    return os_error("sync " + path_, errno);
  }
  return ok();
}

Result<> MappedFile::reserve(std::uint64_t from, std::uint64_t to) const {
  const std::uint64_t begin = page_down(std::max(from, base_) - base_);
  const std::uint64_t stop = std::min(to, end()) - base_;
  if (begin >= stop) {
    return ok();
  }
  int done = io().populate(data_ + begin, stop - begin);
  if (done != 0 && errno == EINVAL) {
    TENON_TRY(allocate_blocks(begin, stop));
    done = touch_pages(data_ + begin, stop - begin);
  }
  if (done != 0) {
    // The kernel reports a failed block allocation of a mapping as a bad address.
    const int error = errno == EFAULT ? ENOSPC : errno;
    return space_error("reserve space in " + path_, error);
  }
  return ok();
}

void MappedFile::await_thaw() const noexcept {
  std::ignore = ::pwrite(fd(), "", 0, 0);
}

/// Of the whole pages of [begin, stop) in the file: a write to one byte needs all blocks of its page.
/// @return false: the file system cannot
Result<bool> MappedFile::allocate_blocks(std::uint64_t begin, std::uint64_t stop) const {
  begin = page_down(begin);
  stop = std::min(page_up(stop), bytes_);
  int done = 0;
  do {
    done =
        io().fallocate(fd_.get(), 0, static_cast<off_t>(begin), static_cast<off_t>(stop - begin));
  } while (done != 0 && errno == EINTR);
  if (const int error = errno; done != 0 && error != EOPNOTSUPP && error != ENOSYS) {
    return space_error("allocate space in " + path_, error);
  }
  return done == 0;
}

Result<> MappedFile::allocate(std::uint64_t from, std::uint64_t to) const {
  TENON_TRY(const bool allocated, allocate_blocks(from - base_, std::min(to, end()) - base_));
  return allocated ? ok() : reserve(from, to);
}

/// A page that is not in memory after it was loaded may be one that the disk does not give: a read tells.
Result<> MappedFile::check_loaded(std::uint64_t from, std::uint64_t to) const {
  if (PageRun{}.holds(at(from), at(to), at(to))) {
    return ok();
  }
  for (std::uint64_t pos = page_down(from - base_); pos < to - base_; pos += io().page_bytes) {
    std::uint8_t byte = 0;
    const ssize_t got = io().pread(fd_.get(), &byte, 1, static_cast<off_t>(pos));
    if (const int error = errno; got == 0 || (got < 0 && error != EINTR)) {
      const std::string what = fmt::format("file={} file_offset={}", path_, pos);
      return got == 0 ? Error{Errc::kIo, what + ": the file was truncated"} : os_error(what, error);
    }
  }
  return ok();
}

void MappedFile::forget(std::uint64_t from, std::uint64_t to) const noexcept {
  if (from < base_) {
    from = base_;
  }
  const std::uint64_t begin = page_up(from - base_);
  const std::uint64_t stop = page_down(std::min(to, end()) - base_);
  if (data_ != nullptr && begin < stop) {
    io().forget(data_ + begin, stop - begin);
  }
}

void FileSet::adopt(std::uint64_t base, const std::string& folder) {
  const std::scoped_lock lock(mutex_);
  files_.push_back(
      std::make_unique<MappedFile>(folder + "/" + file_name_of(base), base, file_bytes_));
}

/// The name and size of a new file reach the disk, where that is not settled by their order.
Result<> FileSet::keep_name(const MappedFile& file) const {
  if (spread_ == nullptr) {
    return ok();
  }
  if (io().fdatasync(file.fd()) != 0) {
    const int error = errno;
    static_cast<void>(io().unlink(file.path().c_str()));
    return space_error("sync " + file.path(), error);
  }
  if (auto named = sync_directory(store_format::folder_of_file(file.path())); !named) {
    static_cast<void>(io().unlink(file.path().c_str()));
    return named;
  }
  return ok();
}

Result<MappedFile*> FileSet::ensure(std::uint64_t base) {
  {
    const std::scoped_lock lock(mutex_);
    if (MappedFile* existing = find_locked(base)) {
      TENON_TRY(existing->map(false));
      return existing;
    }
  }
  // Trap: one at a time. Who fails to make a file removes its name, and another thread's file of that
  // name would lose it.
  const std::scoped_lock making(making_);
  std::unique_ptr<MappedFile> created;
  const std::string& folder = folder_of(base);
  bool first = false;
  {
    const std::scoped_lock lock(mutex_);
    if (MappedFile* existing = find_locked(base)) {
      TENON_TRY(existing->map(false));
      return existing;
    }
    if (!files_.empty() && files_.back()->end() != base) {
      return Error{Errc::kInternal,
                   fmt::format("{} would get a hole before {}", folder, file_name_of(base))};
    }
    first = files_.empty();
    created = std::make_unique<MappedFile>(folder + "/" + file_name_of(base), base, file_bytes_);
  }
  if (first || spread_ != nullptr) {
    TENON_TRY(make_directories(folder));
  }
  TENON_TRY(created->map(true));
  TENON_TRY(keep_name(*created));
  const std::scoped_lock lock(mutex_);
  struct stat st{};
  const bool unlinked = ::fstat(created->fd(), &st) != 0 || st.st_nlink == 0;
  if (unlinked || (!files_.empty() && files_.back()->end() != base)) {
    // The set was cut meanwhile: a file beyond its end would leave a hole.
    if (!unlinked) {
      static_cast<void>(io().unlink(created->path().c_str()));
    }
    return Error{Errc::kBusy, "the files were truncated while " + created->path() + " was made"};
  }
  files_.push_back(std::move(created));
  return files_.back().get();
}

MappedFile* FileSet::find_locked(std::uint64_t pos) {
  if (files_.empty() || pos < files_.front()->base() || pos >= files_.back()->end()) {
    return nullptr;
  }
  return files_[(pos - files_.front()->base()) / file_bytes_].get();
}

FilePin FileSet::pin_locked(MappedFile* file) {
  if (file == nullptr || !file->map(false)) {
    return FilePin{};
  }
  file->pin();
  return FilePin{file};
}

FilePin FileSet::pin(std::uint64_t pos) {
  const std::scoped_lock lock(mutex_);
  return pin_locked(find_locked(pos));
}

Result<FilePin> FileSet::pin_readable(std::uint64_t pos) {
  const std::scoped_lock lock(mutex_);
  MappedFile* file = find_locked(pos);
  if (file != nullptr) {
    if (const auto mapped = file->map(false); !mapped) {
      return Error{Errc::kIo, mapped.error().detail, mapped.error().os_errno};
    }
  }
  return pin_locked(file);
}

Result<FilePin> FileSet::pin_or_make(std::uint64_t pos) {
  FilePin file = pin(pos);
  if (!file) {
    if (auto made = ensure(base_of(pos)); !made) {
      return made.error();
    }
    file = pin(pos);
  }
  if (!file) {
    return Error{Errc::kIo, "map the next file of " + folder_};
  }
  return file;
}

Result<std::uint64_t> FileSet::sync(std::uint64_t from, std::uint64_t to) {
  while (from < to) {
    const auto pin = pin_readable(from);
    if (!pin) {
      return from;
    }
    if (!pin.value()) {  // removed meanwhile
      const std::uint64_t next = next_base(from);
      from = next == 0 ? to : next;
      continue;
    }
    const std::uint64_t stop = std::min(to, pin.value()->end());
    TENON_TRY(pin.value()->sync(from, stop));
    from = stop;
  }
  return to;
}

FilePin FileSet::pin_first() {
  const std::scoped_lock lock(mutex_);
  return pin_locked(files_.empty() ? nullptr : files_.front().get());
}

MappedFile* FileSet::find(std::uint64_t pos) {
  const std::scoped_lock lock(mutex_);
  MappedFile* file = find_locked(pos);
  return file != nullptr && file->map(false) ? file : nullptr;
}

bool FileSet::empty() const {
  const std::scoped_lock lock(mutex_);
  return files_.empty();
}

std::size_t FileSet::count() const {
  const std::scoped_lock lock(mutex_);
  return files_.size();
}

std::uint64_t FileSet::first_base() const {
  const std::scoped_lock lock(mutex_);
  return files_.empty() ? 0 : files_.front()->base();
}

std::uint64_t FileSet::last_end() const {
  const std::scoped_lock lock(mutex_);
  return files_.empty() ? 0 : files_.back()->end();
}

std::uint64_t FileSet::next_base(std::uint64_t pos) const {
  const std::scoped_lock lock(mutex_);
  for (const auto& f : files_) {
    if (f->base() > pos) {
      return f->base();
    }
  }
  return 0;
}

bool FileSet::remove_first() {
  std::string path;
  {
    const std::scoped_lock lock(mutex_);
    if (files_.size() < 2) {
      return false;
    }
    path = files_.front()->path();
  }
  // A name that stays would leave a hole behind it once the next file goes.
  if (io().unlink(path.c_str()) != 0 && errno != ENOENT) {
    return false;
  }
  if (spread_ != nullptr && !sync_directory(store_format::folder_of_file(path))) {
    return false;
  }
  {
    const std::scoped_lock lock(mutex_);
    removed_.push_back(std::move(files_.front()));
    files_.erase(files_.begin());
  }
  reap();
  return true;
}

std::size_t FileSet::reap() {
  std::vector<std::unique_ptr<MappedFile>> gone;
  std::size_t held = 0;
  {
    const std::scoped_lock lock(mutex_);
    for (auto& file : removed_) {
      if (!file->is_pinned()) {
        gone.push_back(std::move(file));
      }
    }
    std::erase(removed_, nullptr);
    held = removed_.size();
  }
  for (auto& file : gone) {
    dispose_of(std::move(file));
  }
  return held;
}

/// With the lock.
void FileSet::unlink_last() {
  has_removals_ = true;
  if (io().unlink(files_.back()->path().c_str()) != 0 && errno != ENOENT) {
    removal_errno_ = errno;
  }
}

Result<> FileSet::sync_removals() {
  if (const int error = removal_errno_.exchange(0); error != 0) {
    return os_error("remove a file of " + folder_, error);
  }
  if (has_removals_) {
    for (const std::string& folder :
         spread_ == nullptr ? std::vector{folder_} : spread_->folders()) {
      TENON_TRY(sync_directory(folder));
    }
    has_removals_ = false;
  }
  return ok();
}

bool FileSet::remove_from(std::uint64_t pos) {
  std::vector<std::unique_ptr<MappedFile>> gone;  // destroyed after the lock
  const std::scoped_lock lock(mutex_);
  for (const auto& f : files_) {
    if (f->base() >= pos && f->is_pinned()) {
      return false;
    }
  }
  // Newest first: a crash in between leaves no hole. Trap: the names go with the lock held, else
  // ensure() adopts a file by the name that is about to go.
  while (!files_.empty() && files_.back()->base() >= pos) {
    unlink_last();
    gone.push_back(std::move(files_.back()));
    files_.pop_back();
    if (spread_ != nullptr && !files_.empty() && files_.back()->base() >= pos) {
      const std::string folder = store_format::folder_of_file(gone.back()->path());
      if (const auto synced = sync_directory(folder); !synced) {
        removal_errno_ = synced.error().os_errno;
      }
    }
  }
  return true;
}

bool FileSet::clear() {
  const std::scoped_lock lock(mutex_);
  if (has_pins_locked()) {
    return false;
  }
  files_.clear();
  removed_.clear();
  return true;
}

bool FileSet::has_pins_from(std::uint64_t pos) const {
  const std::scoped_lock lock(mutex_);
  return std::ranges::any_of(files_,
                             [&](const auto& f) { return f->end() > pos && f->is_pinned(); });
}

bool FileSet::has_pins_locked() const {
  const auto pinned = [](const auto& f) { return f->is_pinned(); };
  return std::any_of(files_.begin(), files_.end(), pinned) ||
         std::any_of(removed_.begin(), removed_.end(), pinned);
}

}  // namespace tenon::store_file

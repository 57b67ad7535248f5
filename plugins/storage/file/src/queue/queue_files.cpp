#include "queue/queue_files.h"

#include "tenon/base/check.h"
#include "tenon/store_format/names.h"

#include <algorithm>
#include <cerrno>
#include <new>
#include <utility>

#include <fcntl.h>
#include <sys/mman.h>

namespace tenon::store_file {

namespace {
/// A buffer of this size is written at once.
constexpr std::uint32_t kUrgentBytes = 64u << 10;
/// Rather than let a buffer grow beyond this, dispatch writes it itself.
constexpr std::size_t kLargeBufferBytes = 1u << 20;
/// The first few buffers of a store begin with the first size, and the others with the second.
constexpr std::size_t kAmpleBufferBytes = 256u << 10;
constexpr std::size_t kSmallBufferBytes = 40;
}  // namespace

/// The scope in which bytes that readers know are replaced or removed. They read again after it.
class QueueFiles::Change {
 public:
  Change(QueueFiles& files, std::uint64_t from)
      : files_(files),
        from_(from),
        writing_(files.writing_) {
    ++files_.changes_;
  }
  ~Change() {
    const std::scoped_lock lock(files_.lock_);
    files_.synced_ = std::min(files_.synced_, from_);
    files_.written_back_ = std::min(files_.written_back_, from_);
    ++files_.changes_;
  }
  Change(const Change&) = delete;
  Change& operator=(const Change&) = delete;

 private:
  QueueFiles& files_;
  const std::uint64_t from_;
  const std::scoped_lock<std::mutex> writing_;
};

QueueFiles::~QueueFiles() {
  shared_.behind.remove(link_);
  shared_.behind.note_resized(capacity_, 0);
  unmap();
}

std::string QueueFiles::path_of(std::uint64_t base) const {
  return folder_ + "/" + store_format::file_name_of(base);
}

std::size_t QueueFiles::count() const {
  const std::scoped_lock lock(lock_);
  return (last_end() - first_base()) / file_bytes_;
}

Extent QueueFiles::extent() const {
  const std::scoped_lock lock(lock_);
  return {written_ + buffered_, changes_.load()};
}

Extent QueueFiles::written() const {
  const std::scoped_lock lock(lock_);
  return {written_, changes_.load()};
}

void QueueFiles::adopt(std::uint64_t base) {
  const std::scoped_lock lock(lock_);
  first_base_ = empty() ? base : first_base();
  last_end_ = written_ = base + file_bytes_;
}

/// With lock_. @return false if there is no memory
bool QueueFiles::resize_buffer(std::size_t capacity) {
  std::unique_ptr<std::uint8_t[]> resized;
  if (capacity > 0) {
    resized.reset(new (std::nothrow) std::uint8_t[capacity]);
    if (resized == nullptr) {
      return false;
    }
    std::copy_n(buffer_.get(), buffered_, resized.get());
  }
  buffer_ = std::move(resized);
  shared_.behind.note_resized(capacity_, capacity);
  capacity_ = static_cast<std::uint32_t>(capacity);
  return true;
}

/// With lock_. Drops the rest of the buffer, and puts what stays at the back of the list.
void QueueFiles::keep_buffered(std::size_t from, std::size_t to) {
  buffered_ = static_cast<std::uint32_t>(to - from);
  quick_limit_ = 0;
  has_failed_ = has_failed_ && buffered_ > 0;
  shared_.behind.remove(link_);
  if (buffered_ > 0) {
    std::memmove(buffer_.get(), buffer_.get() + from, buffered_);
    shared_.behind.add(link_, false);
  } else if (shared_.behind.bytes() > WriteBehind::kSpareBytes) {
    resize_buffer(0);
  }
}

/// Bounds the memory where the writer is behind or does not run, as in a recovery.
Result<> QueueFiles::make_way(std::size_t bytes) {
  std::unique_lock lock(lock_);
  const bool outgrows = capacity_ >= kLargeBufferBytes && buffered_ + bytes > capacity_;
  lock.unlock();
  if (outgrows && write()) {
    return ok();
  }
  WriteBehind& behind = shared_.behind;
  while (behind.bytes() > behind.budget() / 2 * 3 && behind.waiting() > 0) {
    TENON_TRY(behind.write_first(kNoWriteback));
  }
  return ok();
}

Result<> QueueFiles::append(std::span<const std::uint8_t> bytes) {
  WriteBehind& behind = shared_.behind;
  if (empty() || behind.writes_through()) {
    const std::scoped_lock writing(writing_);
    TENON_TRY(write_buffer(kNoWriteback));
    TENON_TRY(write_at(written_, bytes, false));
    const std::scoped_lock lock(lock_);
    written_ += bytes.size();
    return ok();
  }
  TENON_TRY(make_way(bytes.size()));
  const std::scoped_lock lock(lock_);
  const std::size_t needed = buffered_ + bytes.size();
  if (needed > capacity_) {
    const std::size_t least =
        behind.bytes() < WriteBehind::kSpareBytes / 2 ? kAmpleBufferBytes : kSmallBufferBytes;
    if (!resize_buffer(std::max(least, needed + needed / 2))) {
      return os_error("keep entries of " + folder_, ENOMEM);
    }
  }
  std::memcpy(buffer_.get() + buffered_, bytes.data(), bytes.size());
  if (const bool urgent = needed / kUrgentBytes > buffered_ / kUrgentBytes;
      urgent || buffered_ == 0) {
    behind.add(link_, urgent);
  }
  buffered_ = static_cast<std::uint32_t>(needed);
  quick_limit_ = std::min(capacity_, buffered_ | (kUrgentBytes - 1));
  return ok();
}

/// With writing_. A file that somebody has removed is made again, and the scrub or a start refills it.
Result<Fd> QueueFiles::open_or_create(std::uint64_t base) {
  const std::string path = path_of(base);
  if (base < last_end()) {
    if (Fd fd(io().open(path.c_str(), O_RDWR, 0)); fd.get() >= 0) {
      return fd;
    }
    if (const int error = errno; error != ENOENT) {
      return os_error("open " + path, error);
    }
    unmap(base, base + 1);
  }
  TENON_CHECK(empty() || base <= last_end(), "{} would follow a hole", path);
  TENON_TRY(make_directories(folder_));
  Fd fd(io().open(path.c_str(), O_RDWR | O_CREAT, 0644));
  if (const int error = errno; fd.get() < 0) {
    return os_error("create " + path, error);
  }
  if (io().ftruncate(fd.get(), static_cast<off_t>(file_bytes_)) != 0) {
    const int error = errno;
    static_cast<void>(io().unlink(path.c_str()));
    return space_error("enlarge " + path, error);
  }
  {
    const std::scoped_lock lock(lock_);
    first_base_ = empty() ? base : first_base();
    last_end_ = std::max(last_end(), base + file_bytes_);
  }
  if (shared_.mappings.has_room(false)) {
    map(fd.get(), base, changes_);
  }
  return fd;
}

/// With writing_.
Result<> QueueFiles::write_at(std::uint64_t pos,
                              std::span<const std::uint8_t> bytes,
                              bool starts_writeback) {
  while (!bytes.empty()) {
    const std::uint64_t base = base_of(pos);
    TENON_TRY(const Fd fd, open_or_create(base));
    const ssize_t done =
        io().pwrite(fd.get(),
                    bytes.data(),
                    std::min<std::uint64_t>(bytes.size(), base + file_bytes_ - pos),
                    static_cast<off_t>(pos - base));
    if (const int error = done < 0 ? errno : ENOSPC; done <= 0) {
      return space_error("write " + path_of(base), error);
    }
    pos += static_cast<std::uint64_t>(done);
    bytes = bytes.subspan(static_cast<std::size_t>(done));
    recent_until_sweep_ = shared_.mappings.sweeps() + 2;
    if (starts_writeback) {
      io().start_writeback(fd.get(), 0, static_cast<off_t>(pos - base));
      written_back_ = pos;
    }
  }
  return ok();
}

/// With writing_. It writes a copy, so that appends and reads go on meanwhile.
Result<> QueueFiles::write_buffer(std::uint32_t writeback_pages) {
  const std::size_t bytes = extent().end - written_;
  if (bytes == 0) {
    return ok();
  }
  const auto memory = std::make_unique_for_overwrite<std::uint8_t[]>(bytes);
  const std::span copy(memory.get(), bytes);
  {
    const std::scoped_lock lock(lock_);
    std::memcpy(copy.data(), buffer_.get(), copy.size());
  }
  if (extension_ != nullptr) {
    static_cast<void>(
        extension_->write().has_value());  // it stays listed, and its own turn reports a failure
  }
  const std::uint64_t pages = (written_ + copy.size()) / kPageBytes - written_back_ / kPageBytes;
  auto done = write_at(written_, copy, writeback_pages != kNoWriteback && pages >= writeback_pages);
  const std::size_t taken = done ? copy.size() : 0;
  const std::scoped_lock lock(lock_);
  written_ += taken;
  has_failed_ = !done;
  keep_buffered(taken, buffered_);
  return done;
}

Result<> QueueFiles::write(std::uint32_t writeback_pages) {
  const std::scoped_lock writing(writing_);
  TENON_TRY(write_buffer(writeback_pages));
  if (writeback_pages == 0 && written_back_ < written_ && !empty()) {
    const Fd fd(io().open(path_of(base_of(written_ - 1)).c_str(), O_RDWR, 0));
    if (fd.get() >= 0) {
      io().start_writeback(fd.get(), 0, static_cast<off_t>(file_bytes_));
      written_back_ = written_;
    }
  }
  return ok();
}

Result<> QueueFiles::skip_to(std::uint64_t base) {
  const std::scoped_lock writing(writing_);
  TENON_TRY(write_buffer(kNoWriteback));
  while (!empty() && last_end() < base) {
    TENON_TRY(open_or_create(last_end()));
  }
  const std::scoped_lock lock(lock_);
  written_ = base;
  return ok();
}

Result<> QueueFiles::overwrite(std::uint64_t pos, std::span<const std::uint8_t> bytes) {
  const Change change(*this, pos);
  if (pos < first_base() || pos + bytes.size() > extent().end) {
    return Error{Errc::kNotFound, "the entry has left " + folder_};
  }
  TENON_TRY(pos + bytes.size() > written_ ? write_buffer(kNoWriteback) : ok());
  return write_at(pos, bytes, false);
}

void QueueFiles::cut(std::uint64_t end, std::uint64_t files_from) {
  const Change change(*this, end);
  // The newest goes first, so that a crash in between leaves no hole.
  std::uint64_t kept_end = last_end();
  for (; kept_end > first_base() && kept_end - file_bytes_ >= files_from; kept_end -= file_bytes_) {
    has_removals_ = true;
    if (io().unlink(path_of(kept_end - file_bytes_).c_str()) != 0 && errno != ENOENT) {
      removal_errno_ = errno;
    }
  }
  unmap(kept_end, ~std::uint64_t{0});
  const std::scoped_lock lock(lock_);
  last_end_ = kept_end > first_base() ? kept_end : 0;
  first_base_ = empty() ? 0 : first_base();
  written_ = empty() ? end : std::min(written_, end);
  TENON_CHECK(end <= written_ + buffered_, "{} is truncated at {}, beyond its end", folder_, end);
  keep_buffered(0, end - written_);
}

Result<> QueueFiles::erase_rest(std::size_t unless_zero) {
  const std::scoped_lock writing(writing_);
  // A write that failed halfway may have reached a further file.
  for (std::uint64_t pos = written_; pos < last_end(); pos = base_of(pos) + file_bytes_) {
    const std::string path = path_of(base_of(pos));
    TENON_TRY(const Fd fd, open_or_create(base_of(pos)));
    TENON_TRY(const auto mapping, QueueMapping::map(fd.get(), path, file_bytes_));
    const std::uint64_t from = pos % file_bytes_;
    if (is_hole_from(fd.get(), from) ||
        (unless_zero > 0 && is_zero({mapping->data() + from, unless_zero}))) {
      continue;
    }
    erased_ = true;
    TENON_TRY(erase_range(fd.get(), mapping->data(), from, file_bytes_));
  }
  return ok();
}

Result<> QueueFiles::sync_erasure(bool synced) {
  if (std::exchange(erased_, false) && !synced && !empty()) {
    TENON_TRY(const bool done, sync_file(last_end() - file_bytes_, 0, file_bytes_));
    if (!done) {
      return Error{Errc::kIo, "open the last file of " + folder_};
    }
  }
  if (const int error = std::exchange(removal_errno_, 0); error != 0) {
    return os_error("remove a file of " + folder_, error);
  }
  TENON_TRY(has_removals_ ? sync_directory(folder_) : ok());
  has_removals_ = false;
  return ok();
}

bool QueueFiles::remove_first() {
  const std::scoped_lock writing(writing_);
  const std::uint64_t next = first_base() + file_bytes_;
  // A name that stays would leave a hole behind it once the next file goes.
  if (next >= last_end() || next > written_ ||
      (io().unlink(path_of(first_base()).c_str()) != 0 && errno != ENOENT)) {
    return false;
  }
  first_base_ = next;
  unmap(0, next);
  return true;
}

bool QueueFiles::is_synced() const {
  const std::scoped_lock lock(lock_);
  return empty() || synced_ >= written_ + buffered_;
}

/// Syncs at least [from, to) of one file, unless that has been removed.
Result<bool> QueueFiles::sync_file(std::uint64_t base, std::uint64_t from, std::uint64_t to) {
  const auto file = access(base);
  if (!file) {
    return file.error().os_errno == ENOENT;
  }
  const auto& [mapping, fd] = file.value();
  from = page_down(from);
  if ((mapping ? io().msync(mapping->data() + from, to - from, MS_SYNC)
               : io().fdatasync(fd.get())) != 0) {
    const int error = errno;
    return os_error("sync " + path_of(base), error);
  }
  return true;
}

Result<bool> QueueFiles::sync() {
  const Extent target = written();
  std::unique_lock lock(lock_);
  std::uint64_t pos = empty() ? target.end : std::max(synced_, first_base());
  lock.unlock();
  for (; pos < target.end; pos = base_of(pos) + file_bytes_) {
    const std::uint64_t base = base_of(pos);
    TENON_TRY(const bool done,
              sync_file(base, pos - base, std::min(target.end - base, file_bytes_)));
    if (!done) {
      return false;
    }
  }
  mark_synced(target);
  return true;
}

void QueueFiles::mark_synced(Extent extent) {
  const std::scoped_lock lock(lock_);
  if (extent.changes == changes_) {
    synced_ = std::max(synced_, extent.end);
  }
}

}  // namespace tenon::store_file

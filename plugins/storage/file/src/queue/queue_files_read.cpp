// A queue is read from its buffer, through a mapping if the file has one, and else with pread.
#include "base/page_run.h"
#include "queue/queue_files.h"

#include <algorithm>
#include <cerrno>
#include <utility>

#include <fcntl.h>
#include <sys/uio.h>

namespace tenon::store_file {

/// With lock_.
std::shared_ptr<QueueMapping> QueueFiles::mapping_of(std::uint64_t base) const {
  for (const Mapped& one : mapped_) {
    if (one.base == base) {
      return one.mapping.lock();
    }
  }
  return nullptr;
}

/// @param changes  as it was before the file was opened: after a cut the name may be another file's
/// @return null if it cannot be mapped
std::shared_ptr<QueueMapping> QueueFiles::map(int fd, std::uint64_t base, std::uint32_t changes) {
  const auto made = QueueMapping::map(fd, folder_, file_bytes_);
  if (!made) {
    return nullptr;
  }
  const std::scoped_lock lock(lock_);
  mapped_.remove_if([](const Mapped& one) { return one.mapping.expired(); });
  if (changes % 2 == 0 && changes == changes_ && base >= first_base() &&
      std::ranges::find(mapped_, base, &Mapped::base) == mapped_.end()) {
    mapped_.push_front({base, made.value()});
    shared_.mappings.add(made.value());
  }
  return made.value();
}

/// Ends the mappings of the files that begin in [from, to), as soon as nobody reads them.
void QueueFiles::unmap(std::uint64_t from, std::uint64_t to) {
  std::forward_list<Mapped> gone;
  {
    const std::scoped_lock lock(lock_);
    for (auto before = mapped_.before_begin(); std::next(before) != mapped_.end();) {
      if (const std::uint64_t base = std::next(before)->base; base >= from && base < to) {
        gone.splice_after(gone.before_begin(), mapped_, before);
      } else {
        ++before;
      }
    }
  }
  for (const Mapped& one : gone) {
    shared_.mappings.remove(one.mapping.lock());
  }
}

Result<QueueFiles::Access> QueueFiles::access(std::uint64_t base) {
  Access file;
  std::unique_lock lock(lock_);
  file.mapping = mapping_of(base);
  if (file.mapping) {
    return file;
  }
  const std::uint32_t sweep = shared_.mappings.sweeps();
  unmapped_reads_ = std::exchange(counted_sweep_, sweep) == sweep ? unmapped_reads_ + 1 : 1;
  const bool is_busy = unmapped_reads_ >= QueueMappings::kBusyReads;
  const std::uint32_t changes = changes_;
  lock.unlock();
  const std::string path = path_of(base);
  file.fd = Fd(io().open(path.c_str(), O_RDWR, 0));
  if (const int error = errno; file.fd.get() < 0) {
    return os_error("open " + path, error, Errc::kIo);
  }
  if (shared_.mappings.has_room(is_busy)) {
    file.mapping = map(file.fd.get(), base, changes);
  }
  return file;
}

Result<bool> QueueFiles::read_once(std::uint64_t pos, std::span<std::uint8_t> out) {
  Access file;
  std::unique_lock lock(lock_);
  const std::uint64_t end = pos + out.size();
  if (empty() || pos < first_base() || end > written_ + buffered_) {
    return false;
  }
  if (end > written_) {
    const std::uint64_t from = std::max(pos, written_);
    std::memcpy(out.data() + (from - pos), buffer_.get() + (from - written_), end - from);
    out = out.first(from - pos);
  }
  if (out.empty()) {
    return true;
  }
  const std::uint64_t base = base_of(pos);
  file.mapping = mapping_of(base);
  lock.unlock();
  if (!file.mapping) {
    TENON_TRY(file, access(base));
  }
  if (file.mapping) {
    file.mapping->note_read(base + file_bytes_ < last_end());
    std::memcpy(out.data(), file.mapping->data() + (pos - base), out.size());
    return true;
  }
  while (!out.empty()) {
    const ssize_t got =
        io().pread(file.fd.get(), out.data(), out.size(), static_cast<off_t>(pos - base));
    if (const int error = got < 0 ? errno : EIO; got <= 0) {
      return os_error("read " + path_of(base), error, Errc::kIo);
    }
    pos += static_cast<std::uint64_t>(got);
    out = out.subspan(static_cast<std::size_t>(got));
  }
  return true;
}

Result<bool> QueueFiles::read(std::uint64_t pos, std::span<std::uint8_t> out) {
  if (const std::uint32_t changes = changes_; changes % 2 == 0) [[likely]] {
    // The addition keeps the copying from being ordered after the check, which a load would not.
    if (const auto found = read_once(pos, out); found && changes_.fetch_add(0) == changes)
        [[likely]] {
      return found.value();
    }
  }
  const std::scoped_lock writing(writing_);  // the file may be being changed or removed
  return read_once(pos, out);
}

bool QueueFiles::is_in_memory(std::uint64_t from, std::uint64_t to) {
  const std::uint64_t base = base_of(from);
  to = std::min({std::max(to, from + 1), base + file_bytes_, written().end});
  if (from >= to) {
    return true;
  }
  const auto file = access(base);
  if (!file) {
    return true;  // the read will say what is wrong
  }
  if (const auto& mapping = file.value().mapping) {
    const std::uint8_t* stop = mapping->data() + (to - base);
    return PageRun{}.holds(mapping->data() + (from - base), stop, stop);
  }
  std::uint8_t byte = 0;
  for (std::uint64_t at = page_down(from - base); at < to - base; at += io().page_bytes) {
    if (const ssize_t got =
            io().pread_cached(file.value().fd.get(), &byte, 1, static_cast<off_t>(at));
        got <= 0) {
      return got < 0 && errno != EAGAIN;  // some file systems cannot tell
    }
  }
  return true;
}

}  // namespace tenon::store_file

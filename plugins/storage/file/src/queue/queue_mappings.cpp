#include "queue/queue_mappings.h"

#include "base/io.h"
#include "base/turn.h"

#include <fmt/format.h>

#include <cerrno>
#include <utility>
#include <vector>

#include <sys/mman.h>
#include <sys/stat.h>

namespace tenon::store_file {

Result<std::shared_ptr<QueueMapping>> QueueMapping::map(int fd,
                                                        const std::string& path,
                                                        std::uint64_t bytes) {
  struct stat st{};
  if (::fstat(fd, &st) != 0) {
    return os_error("stat " + path, errno);
  }
  if (std::cmp_not_equal(st.st_size, bytes)) {
    return Error{Errc::kCorrupt,
                 fmt::format("{} has {} bytes, {} expected", path, st.st_size, bytes)};
  }
  auto mapping = std::make_shared<QueueMapping>();
  void* at = io().mmap(nullptr, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  if (at == MAP_FAILED) {
    return os_error("map " + path, errno);
  }
  static_cast<void>(::madvise(at, bytes, MADV_RANDOM));
  mapping->data_ = static_cast<std::uint8_t*>(at);
  mapping->bytes_ = bytes;
  return mapping;
}

QueueMapping::~QueueMapping() {
  if (data_ != nullptr) {
    ::munmap(data_, bytes_);
  }
}

void QueueMapping::note_read(bool is_complete) noexcept {
  used_.store(true, std::memory_order_relaxed);
  if (is_complete && !reads_ahead_.load(std::memory_order_relaxed)) {
    reads_ahead_.store(true, std::memory_order_relaxed);
    static_cast<void>(::madvise(data_, bytes_, MADV_NORMAL));
  }
}

void QueueMappings::reset(std::size_t most) {
  const std::scoped_lock lock(mutex_);
  decltype(all_)().swap(all_);
  most_ = most;
  count_ = 0;
  bytes_ = 0;
  ++sweeps_;
}

void QueueMappings::add(const std::shared_ptr<QueueMapping>& mapping) {
  const std::scoped_lock lock(mutex_);
  all_.insert(mapping);
  ++count_;
  bytes_ += mapping->bytes_;
}

void QueueMappings::remove(const std::shared_ptr<QueueMapping>& mapping) {
  const std::scoped_lock lock(mutex_);
  if (all_.erase(mapping) > 0) {
    --count_;
    bytes_ -= mapping->bytes_;
  }
}

void QueueMappings::sweep() {
  std::vector<std::shared_ptr<QueueMapping>> unused;
  {
    const std::scoped_lock lock(mutex_);
    ++sweeps_;
    for (const auto& mapping : all_) {
      if (!mapping->used_.exchange(false) && all_.size() - unused.size() > kFew) {
        unused.push_back(mapping);
      }
    }
  }
  for (Turn turn; !unused.empty(); turn.end_if_long()) {
    remove(unused.back());
    unused.pop_back();
  }
}

}  // namespace tenon::store_file

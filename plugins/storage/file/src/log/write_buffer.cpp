#include "log/write_buffer.h"

#include "tenon/base/check.h"

#include <cerrno>
#include <chrono>
#include <thread>
#include <utility>

namespace tenon::store_file {

Result<WriteBuffer::WriteLock> WriteBuffer::lock_unless_stalled() {
  using Steady = std::chrono::steady_clock;
  const auto give_up = Steady::now() + std::chrono::seconds(1);
  WriteLock lock(write_mutex_, std::defer_lock);
  while (!lock.try_lock() && !stalled_ && Steady::now() < give_up) {
    std::this_thread::sleep_for(std::chrono::microseconds(50));
  }
  stalled_ = !lock;
  if (!lock) {
    return Error{Errc::kBusy, "the disk does not take the log"};
  }
  return lock;
}

Result<> WriteBuffer::write_out(const WriteLock& lock) {
  TENON_CHECK(lock.mutex() == &write_mutex_ && lock.owns_lock(), "writes take turns");
  TENON_TRY(write_taken());
  {
    const std::scoped_lock filling(mutex_);
    std::swap(taken_, filling_);
  }
  return write_taken();
}

/// Trap: a killed process leaves any prefix of a write, so the first length word has a call of its own.
Result<> WriteBuffer::write_taken() {
  if (taken_.bytes.empty()) {
    return ok();
  }
  const auto length = std::span(taken_.bytes).first(sizeof(std::uint32_t));
  const auto rest = std::span(taken_.bytes).subspan(length.size());
  if (taken_.file->write(taken_.pos + length.size(), rest) != rest.size() ||
      taken_.file->write(taken_.pos, length) != length.size()) {
    return space_error("write " + taken_.file->path(), errno);
  }
  taken_.bytes.clear();
  if (taken_.bytes.capacity() > 2 * kBytesMax) {
    taken_.bytes.shrink_to_fit();
  }
  stalled_ = false;
  const std::scoped_lock filling(mutex_);
  first_.store(filling_.bytes.empty() ? UINT64_MAX : filling_.pos, std::memory_order_release);
  return ok();
}

void WriteBuffer::clear() {
  const WriteLock writing = lock();
  const std::scoped_lock filling(mutex_);
  taken_ = {};
  filling_ = {};
  first_ = UINT64_MAX;
}

}  // namespace tenon::store_file

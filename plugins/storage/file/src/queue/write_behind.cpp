#include "queue/write_behind.h"

#include "queue/queue_files.h"

namespace tenon::store_file {

void WriteBehind::detach(Link& link) {
  if (link.next != nullptr) {
    link.previous->next = link.next;
    link.next->previous = link.previous;
    link.next = nullptr;
    --waiting_;
  }
}

void WriteBehind::add(Link& link, bool urgent) {
  const std::scoped_lock lock(mutex_);
  if (link.next != nullptr && !urgent) {
    return;
  }
  detach(link);
  link.urgent = urgent;
  link.previous = urgent ? &ring_ : ring_.previous;
  link.next = link.previous->next;
  link.previous->next = &link;
  link.next->previous = &link;
  ++waiting_;
  if (urgent) {
    waker_.wake();
  }
}

void WriteBehind::remove(Link& link) {
  const std::scoped_lock lock(mutex_);
  detach(link);
}

bool WriteBehind::is_pressing() {
  const std::scoped_lock lock(mutex_);
  return ring_.next->urgent || (waiting() > 0 && bytes() > budget());
}

Result<> WriteBehind::write_first(std::uint32_t writeback_pages) {
  QueueFiles* first = nullptr;
  {
    const std::scoped_lock lock(mutex_);
    first = ring_.next->files;
    if (first == nullptr) {
      return ok();
    }
    detach(*ring_.next);
  }
  return first->write(writeback_pages);
}

void WriteBehind::note_resized(std::size_t from, std::size_t to) {
  constexpr std::size_t kWakeStep = 256u << 10;
  const std::size_t before = bytes_.fetch_add(to - from, std::memory_order_relaxed);
  if (before > budget() && (before + to - from) / kWakeStep > before / kWakeStep) {
    waker_.wake();
  }
}

}  // namespace tenon::store_file

#include "base/page_run.h"

#include "base/io.h"

#include <algorithm>

namespace tenon::store_file {

namespace {
std::uintptr_t address(const std::uint8_t* at) {
  return reinterpret_cast<std::uintptr_t>(at);
}
}  // namespace

bool PageRun::holds(const std::uint8_t* at, const std::uint8_t* stop, const std::uint8_t* end) {
  const std::uintptr_t first = page_down(address(at));
  if (first < from_ || first > to_) {
    from_ = to_ = first;
  }
  unsigned char present[64];
  while (to_ < address(stop)) {
    const std::size_t pages =
        std::min<std::size_t>((page_up(address(end)) - to_) / io().page_bytes, sizeof present);
    if (io().mincore(reinterpret_cast<void*>(to_), pages * io().page_bytes, present) != 0) {
      return true;  // nobody can tell
    }
    const auto* gone =
        std::find_if(present, present + pages, [](unsigned char p) { return (p & 1) == 0; });
    to_ += static_cast<std::size_t>(gone - present) * io().page_bytes;
    if (gone != present + pages) {
      return to_ >= address(stop);
    }
  }
  return true;
}

void PageRun::load(const std::uint8_t* at, const std::uint8_t* stop) {
  from_ = page_down(address(at));
  to_ = page_up(address(stop));
  io().load(reinterpret_cast<void*>(from_), to_ - from_);
}

}  // namespace tenon::store_file

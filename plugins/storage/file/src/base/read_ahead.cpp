#include "base/read_ahead.h"

#include "base/page_run.h"

#include "tenon/store/record.h"

#include <algorithm>
#include <array>

#include <fcntl.h>

namespace tenon::store_file {

namespace {
/// Tells whether nearly all of the pages just before `pos` have been read.
bool continues_stream(const MappedFile& file, std::uint64_t pos) {
  std::array<unsigned char, 64> present{};
  const std::uint64_t bytes = present.size() * io().page_bytes;
  const std::uint64_t end = page_down(pos - file.base());
  return end >= bytes && io().mincore(file.data() + end - bytes, bytes, present.data()) == 0 &&
         std::ranges::count_if(present, [](unsigned char p) { return (p & 1) == 0; }) <= 16;
}
}  // namespace

void announce_read(const MappedFile& file, std::uint64_t from, std::uint64_t to) {
  constexpr std::uint64_t kStep = 128u << 10;  // Linux may ignore more than that in one call.
  to = std::min(to, file.end());
  if (PageRun{}.holds(file.at(from), file.at(to), file.at(to)) ||
      (file.reads_ahead() && continues_stream(file, from))) {
    return;
  }
  for (std::uint64_t at = page_down(from - file.base()); at < to - file.base(); at += kStep) {
    static_cast<void>(::posix_fadvise(file.fd(),
                                      static_cast<off_t>(at),
                                      static_cast<off_t>(std::min(kStep, to - file.base() - at)),
                                      POSIX_FADV_WILLNEED));
  }
}

void announce_record_ends(const MappedFile& file, std::uint64_t phys, std::uint32_t bytes) {
  constexpr std::uint32_t kEndBytes = 1024;  // Longer properties cost a fault.
  if (bytes > kEndBytes) {
    announce_read(file, phys + bytes - kEndBytes, phys + bytes);
  }
  announce_read(file, phys, phys + std::min(bytes, kEndBytes));
}

void announce_record(const MappedFile& file, std::uint64_t phys) {
  const std::uint64_t head_end = std::min<std::uint64_t>(phys + store::kBlankBytes, file.end());
  announce_read(file, phys, head_end);
  const store::FrameHead head = store::peek_frame({file.at(phys), file.end() - phys});
  if (head.kind == store::FrameKind::kRecord &&
      phys + head.bytes - file.base() > page_up(head_end - file.base())) {
    announce_read(file, phys, phys + head.bytes);
  }
}

}  // namespace tenon::store_file

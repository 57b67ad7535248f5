#include "support/memory.h"

#include "tenon/base/cores.h"

#include <algorithm>
#include <span>
#include <vector>

#include <link.h>
#include <malloc.h>
#include <sys/mman.h>

namespace tenon::app {
namespace {

struct Loaded {
  ElfW(Addr) base = 0;
  std::span<const ElfW(Phdr)> segments{};
};

/// The program, then its libraries in the order in which they were loaded.
std::vector<Loaded> loaded_objects() {
  std::vector<Loaded> objects;
  ::dl_iterate_phdr(
      [](dl_phdr_info* info, std::size_t, void* out) {
        static_cast<std::vector<Loaded>*>(out)->push_back(
            {info->dlpi_addr, {info->dlpi_phdr, info->dlpi_phnum}});
        return 0;
      },
      &objects);
  return objects;
}

}  // namespace

void tune_allocator() {
  // glibc makes up to eight arenas per core, each of which keeps its own free memory. The hot paths
  // allocate little, so a few are enough.
  ::mallopt(M_ARENA_MAX, std::clamp(static_cast<int>(usable_cores() / 4), 2, 8));
  ::mallopt(M_TRIM_THRESHOLD, 256 * 1024);
  ::mallopt(M_MMAP_THRESHOLD, 256 * 1024);
}

void trim_memory() {
  ::malloc_trim(0);
}

std::size_t lock_code() {
  std::vector<Loaded> objects = loaded_objects();
  // Under a limit the plug-ins and the C library, which are loaded last, matter more than TLS.
  std::reverse(objects.begin() + 1, objects.end());
  std::size_t refused = 0;
  for (const Loaded& object : objects) {
    for (const auto& segment : object.segments) {
      if (segment.p_type == PT_LOAD && (segment.p_flags & PF_W) == 0 &&
          ::mlock(reinterpret_cast<const void*>(object.base + segment.p_vaddr), segment.p_filesz) !=
              0) {
        refused += segment.p_filesz;
      }
    }
  }
  return refused;
}

}  // namespace tenon::app

// What the host reads of a plug-in's file before the loader gets it.
#include "elf_file.h"

#include "tenon/base/check.h"

#include <cstddef>
#include <cstdint>
#include <string>

#include <sys/mman.h>
#include <unistd.h>

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  static const int fd = ::memfd_create("plug-in", 0);
  TENON_CHECK(::ftruncate(fd, 0) == 0 && ::pwrite(fd, data, size, 0) == static_cast<ssize_t>(size),
              "the input is written");
  const std::string path = "/proc/self/fd/" + std::to_string(fd);
  [[maybe_unused]] const auto symbols = tenon::host::exported_symbols(path);
  if (const auto sections = tenon::host::debug_sections(path)) {
    std::uint64_t at = 0;
    for (const auto& section : sections.value()) {
      TENON_CHECK(at <= section.begin && section.begin <= section.end && section.end <= size,
                  "sections are in order and in the file");
      at = section.end;
    }
  }
  return 0;
}

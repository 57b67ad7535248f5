#include "private_copy.h"

#include "elf_file.h"

#include <algorithm>
#include <cerrno>
#include <cstddef>
#include <string>
#include <system_error>
#include <vector>

#include <elf.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/sendfile.h>
#include <unistd.h>

namespace tenon::host {
namespace {

/// To the same offsets; ends early with the source. @return false with errno
bool copy_range(int source, int target, std::uint64_t begin, std::uint64_t end) {
  auto at = static_cast<off_t>(begin);
  if (::lseek(target, at, SEEK_SET) < 0) {
    return false;
  }
  ssize_t copied = 0;
  do {
    copied = ::sendfile(target, source, &at, end - static_cast<std::uint64_t>(at));
  } while (copied > 0 || (copied < 0 && errno == EINTR));
  return copied == 0;
}

/// The sections become holes, which take no memory. @return false with errno
bool copy_without(const std::vector<DebugSection>& sections, int source, int target) {
  const off_t bytes = ::lseek(source, 0, SEEK_END);
  bool good = bytes >= 0 && ::ftruncate(target, bytes) == 0;
  std::uint64_t at = 0;
  for (const DebugSection& section : sections) {
    good = good && copy_range(source, target, at, section.begin);
    at = section.end;
  }
  good = good && copy_range(source, target, at, std::max(at, static_cast<std::uint64_t>(bytes)));
  for (const DebugSection& section : sections) {  // or a debugger would try to read the zeros
    constexpr Elf64_Xword kEmpty = 0;
    const auto size_at = static_cast<off_t>(section.header + offsetof(Elf64_Shdr, sh_size));
    good = good && ::pwrite(target, &kEmpty, sizeof kEmpty, size_at) == sizeof kEmpty;
  }
  return good;
}

}  // namespace

PrivateCopy::~PrivateCopy() {
  if (fd_ >= 0) {
    ::close(fd_);
  }
}

Result<std::filesystem::path> PrivateCopy::make(const std::filesystem::path& file) {
  constexpr std::size_t kNameMax = 200;
  // By the number of the process, because "self" would mislead a debugger.
  std::error_code error;
  const std::filesystem::path process = std::filesystem::canonical("/proc/self", error);
  if (error) {
    return os_error("cannot be copied without /proc", error.value());
  }
  // Writing beyond ulimit -f would raise SIGXFSZ.
  if (rlimit limit{}; ::getrlimit(RLIMIT_FSIZE, &limit) == 0 &&
                      std::filesystem::file_size(file, error) >= limit.rlim_cur) {
    return os_error("cannot be copied", error ? error.value() : EFBIG);
  }
  fd_ = ::memfd_create(file.filename().string().substr(0, kNameMax).c_str(), MFD_CLOEXEC);
  const int source = fd_ < 0 ? -1 : ::open(file.c_str(), O_RDONLY | O_CLOEXEC);
  if (source < 0) {
    return os_error("cannot be copied", errno);
  }
  const auto debug = debug_sections(file);  // what is wrong with a file is for the loader to say
  const bool copied =
      copy_without(debug ? debug.value() : std::vector<DebugSection>{}, source, fd_);
  const int failure = errno;
  ::close(source);
  if (!copied) {
    return os_error("cannot be copied", failure);
  }
  return process / "fd" / std::to_string(fd_);
}

}  // namespace tenon::host

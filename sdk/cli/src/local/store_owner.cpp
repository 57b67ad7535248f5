#include "local/store_owner.h"

#include <fmt/format.h>

#include <array>
#include <cerrno>
#include <optional>

#include <linux/capability.h>
#include <sys/fsuid.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

namespace tenon::app {
namespace {

/// What the broker created says more than the top directory, which is often made by root.
std::optional<struct stat> owned_part(const std::filesystem::path& store) {
  for (const char* part : {"commitlog", "config", "consumequeue", "."}) {
    struct stat found{};
    if (::stat((store / part).c_str(), &found) == 0 && found.st_uid != 0) {
      return found;
    }
  }
  return std::nullopt;
}

}  // namespace

Result<> create_files_as_owner_of(const std::filesystem::path& store) {
  const auto owner = owned_part(store);
  if (!owner || owner->st_uid == ::geteuid()) {
    return ok();
  }
  __user_cap_header_struct header{_LINUX_CAPABILITY_VERSION_3, 0};
  std::array<__user_cap_data_struct, _LINUX_CAPABILITY_U32S_3> capabilities{};
  if (::syscall(SYS_capget, &header, capabilities.data()) != 0) {
    return os_error("capget", errno);
  }
  // Trap: these two report no failure; a second call returns the id that is in effect.
  ::setfsgid(owner->st_gid);
  ::setfsuid(owner->st_uid);
  if (static_cast<uid_t>(::setfsuid(owner->st_uid)) != owner->st_uid) {
    return Error{Errc::kDenied,
                 fmt::format("{} belongs to user {}, who could not write files of yours; run this "
                             "as that user or as root",
                             store.string(),
                             owner->st_uid)};
  }
  // The change has cost root its rights over files. The path may need them, as that of a container's
  // volume does.
  if (::syscall(SYS_capset, &header, capabilities.data()) != 0) {
    return os_error("capset", errno);
  }
  return ok();
}

}  // namespace tenon::app

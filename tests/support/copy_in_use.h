// Copying the directory of a store or broker that runs, to get what a crash would leave.
#pragma once

#include "wait_until.h"

#include <filesystem>
#include <system_error>

namespace tenon::test {

/// Replaces `to`. If a file is renamed or removed between its listing and its copy, the copy begins anew.
inline void copy_in_use(const std::filesystem::path& from, const std::filesystem::path& to) {
  std::error_code error;
  wait_until([&] {
    std::filesystem::remove_all(to);
    std::filesystem::copy(from, to, std::filesystem::copy_options::recursive, error);
    return !error;
  });
  if (error) {
    throw std::filesystem::filesystem_error("cannot copy", from, to, error);
  }
}

}  // namespace tenon::test

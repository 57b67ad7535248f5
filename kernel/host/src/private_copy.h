// A plug-in file copied into memory. The loader takes it for a new library even if it has mapped
// that path before, and nothing that is done to the file afterwards reaches the running code.
// Debug information, most of a file, is left out; debuggers still find the names of functions.
#pragma once

#include "tenon/base/result.h"

#include <filesystem>

namespace tenon::host {

class PrivateCopy {
 public:
  PrivateCopy() = default;
  ~PrivateCopy();
  PrivateCopy(const PrivateCopy&) = delete;
  PrivateCopy& operator=(const PrivateCopy&) = delete;

  /// Once. @return a path of the copy
  Result<std::filesystem::path> make(const std::filesystem::path& file);
  /// After it was loaded. Trap: the loader knows it by a path with the number of its descriptor, so
  /// that number must never be used again.
  void keep_for_ever() noexcept { fd_ = -1; }

 private:
  int fd_ = -1;
};

}  // namespace tenon::host

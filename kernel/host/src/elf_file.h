// Looks into a shared object without executing it: the host refuses what is not a plug-in before dlopen runs
// its constructors. 64-bit little-endian ELF only.
#pragma once

#include "tenon/base/result.h"

#include <cstdint>
#include <filesystem>
#include <string>
#include <vector>

namespace tenon::host {

/// Names of the symbols that the file exports.
/// @return kNotFound, kDenied or kIo if it cannot be opened; kInvalid if it is not a shared object for this
///         machine; kCorrupt if it is shorter than its tables say. The texts carry a remedy, not the file name.
Result<std::vector<std::string>> exported_symbols(const std::filesystem::path& file);

struct DebugSection {
  std::uint64_t begin = 0;
  std::uint64_t end = 0;
  std::uint64_t header = 0;  ///< offset of its Elf64_Shdr
};

/// The debug information that the loader does not map, in the order of the file and without
/// overlaps. Errors as above.
Result<std::vector<DebugSection>> debug_sections(const std::filesystem::path& file);

}  // namespace tenon::host

// Writes the directory of a new plug-in from the templates.
#pragma once

#include "tenon/base/result.h"

#include <array>
#include <filesystem>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::kit {

inline constexpr std::array<std::string_view, 10> kKinds{"filter",
                                                         "selector",
                                                         "allocator",
                                                         "txn-check",
                                                         "interceptor",
                                                         "wrapper",
                                                         "service",
                                                         "feature",
                                                         "storage",
                                                         "replication"};

struct Scaffold {
  std::string id{};  ///< of the plug-in
  std::vector<std::filesystem::path> files{};
};

/// The last part of `directory` is the id, in lower case and with "-" for "_".
/// @param language  "c", "cpp" or "rust"
/// @return kInvalid for a name that gives no id or a kind without a template in that language,
///         kNotFound if the Rust crate is not installed, kConflict if the directory has something in it
Result<Scaffold> write_scaffold(const std::filesystem::path& directory,
                                std::string_view kind,
                                std::string_view language);

}  // namespace tenon::kit

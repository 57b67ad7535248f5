// Files in a directory that several nodes share, perhaps as different users.
#pragma once

#include "tenon/base/result.h"

#include <filesystem>
#include <string>
#include <string_view>

namespace tenon::archive {

/// replace_file() below `root`. Whoever may write in `root` gets access to the file and to its
/// directories, whatever the umask says.
Result<> put_shared_file(const std::filesystem::path& root,
                         const std::string& name,
                         std::string_view content);

}  // namespace tenon::archive

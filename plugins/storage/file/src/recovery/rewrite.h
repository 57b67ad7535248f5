// Linux marks a page clean when its write fails. So after a crash the page cache may hold bytes that no sync
// would write, and may drop them at any time. Recovery writes such pages again, and only then reads them.
#pragma once

#include "queue/queue_files.h"

#include "tenon/base/result.h"

#include <cstdint>
#include <string>

namespace tenon::store_file {

/// The largest folio: the page cache drops only whole ones.
inline constexpr std::uint64_t kRewriteStep = 2u << 20;

/// Writes the pages of [from, to) in a file again, for the next sync. It stops at the end of the first step,
/// which must not be mapped, or at a page that cannot be read.
/// @return how far it came; an error if that is no further than `from`
Result<std::uint64_t> rewrite_step(int fd,
                                   const std::string& path,
                                   std::uint64_t from,
                                   std::uint64_t to);

/// All of [from, to) in the files of a queue, and the pages that were reserved behind it.
Result<> rewrite_files(const QueueFiles& files, std::uint64_t from, std::uint64_t to);

}  // namespace tenon::store_file

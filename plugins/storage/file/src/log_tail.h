// Brings the end of the log, which is not known to be on the disk, there for sure.
#pragma once

#include "mapped_file.h"

#include "tenon/base/result.h"

#include <cstdint>
#include <stop_token>

namespace tenon::store_file {

/// How far the disk has what the page cache has of [from, to). It is `from` where the disk cannot be
/// read past the cache. Thread: any.
std::uint64_t on_disk_until(FileSet& files,
                            std::uint64_t from,
                            std::uint64_t to,
                            const std::stop_token& stop);

/// Writes [from, to) again, for the next sync. Linux marks a page clean when its write fails, so the
/// page cache may hold what no sync would bring to the disk.
Result<> write_again(const MappedFile& file, std::uint64_t from, std::uint64_t to);

}  // namespace tenon::store_file

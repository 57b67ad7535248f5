// A fault in a mapping reads the disk's whole read-ahead, often 512 KiB. With many topics, nearly all of that
// belongs to others. So whoever reads old records first tells the system which pages it needs.
#pragma once

#include "base/mapped_file.h"

#include <cstdint>

namespace tenon::store_file {

/// Begins to read the pages of [from, to) of a segment, and does not wait for them. Where readers go
/// through most of the log, it leaves that to the system's read-ahead.
void announce_read(const MappedFile& file, std::uint64_t from, std::uint64_t to);

/// Does the same for a record whose length is unknown, and waits for its first page.
void announce_record(const MappedFile& file, std::uint64_t phys);

/// Does the same for a reader that needs all of a record but its body.
void announce_record_ends(const MappedFile& file, std::uint64_t phys, std::uint32_t bytes);

}  // namespace tenon::store_file

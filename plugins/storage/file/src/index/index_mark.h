// A checkpoint marks the newest file of the key index, so that a start after a crash can go back to that
// state. Items are only appended, and each names the value that its slot had before. So the later items
// tell what the slots were at the mark.
//
// These functions use pread, because a page that cannot be read would be a signal in a mapping.
#pragma once

#include "base/mapped_file.h"

#include "tenon/base/result.h"
#include "tenon/store_format/checkpoint.h"

#include <cstdint>

namespace tenon::store_file {

using store_format::IndexMark;

/// Returns IndexMark::crc for the time when the file had `next_item`. Items may be added meanwhile.
Result<std::uint32_t> index_crc_at(const MappedFile& file,
                                   store_format::IndexShape shape,
                                   std::uint32_t next_item);

/// Gives the file the content that it had at the mark. After an error the file must not be used.
Result<> return_to_mark(const MappedFile& file,
                        store_format::IndexShape shape,
                        const IndexMark& mark);

}  // namespace tenon::store_file

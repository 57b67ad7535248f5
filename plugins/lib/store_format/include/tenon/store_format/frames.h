// Records and fillers in a log that may be damaged: whether one is sound, and where the next begins.
#pragma once

#include "tenon/base/result.h"
#include "tenon/proto/message.h"
#include "tenon/store/record.h"

#include <cstdint>
#include <functional>
#include <span>
#include <string_view>

namespace tenon::store_format {

/// The bytes [pos, pos + bytes) of a log, as far as the segment of pos has them. Valid until the next call.
using ReadLog =
    std::function<std::span<const std::uint8_t>(std::uint64_t pos, std::uint64_t bytes)>;

/// The record at the start of `in`, if it is whole and names `phys` as its position.
inline Result<proto::MessageView> sound_record(std::span<const std::uint8_t> in,
                                               std::uint64_t phys,
                                               bool check_crc) {
  const store::FrameHead head = store::peek_frame(in);
  if (head.kind != store::FrameKind::kRecord) {
    return Error{Errc::kCorrupt, "no record"};
  }
  auto m = store::parse_record(in.first(head.bytes), check_crc);
  if (m && (m.value().total_bytes != static_cast<std::int32_t>(head.bytes) ||
            m.value().phys_offset != static_cast<std::int64_t>(phys))) {
    m = Error{Errc::kCorrupt, "not the record of this position"};
  }
  return m;
}

/// Whether `in` begins with what names `phys` as its position, but is no whole record.
bool is_broken_record(std::span<const std::uint8_t> in, std::uint64_t phys);

/// Whether a record says that it has this offset in a queue, its own or an LMQ.
bool names_place(const proto::MessageView& m,
                 std::string_view topic,
                 std::uint32_t queue_id,
                 std::int64_t offset);

/// Where the next frame begins after the damaged one at pos; `limit` if none does before it. That one may
/// be damaged too. pos < limit <= segment_end.
std::uint64_t next_frame(const ReadLog& read,
                         std::uint64_t pos,
                         std::uint64_t limit,
                         std::uint64_t segment_end);

}  // namespace tenon::store_format

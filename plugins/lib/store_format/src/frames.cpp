#include "tenon/store_format/frames.h"

#include "tenon/base/endian.h"
#include "tenon/store/light_queues.h"
#include "tenon/store_format/batch_queue.h"
#include "tenon/store_format/torn.h"

#include <algorithm>

namespace tenon::store_format {

namespace {
constexpr std::uint64_t kOwnPositionEnd = proto::kRecordPhysOffsetAt + 8;
constexpr std::uint64_t kSearchStepBytes = 64u << 10;

bool names_position(std::span<const std::uint8_t> in, std::uint64_t pos) noexcept {
  return in.size() >= kOwnPositionEnd &&
         load_be<std::uint64_t>(&in[proto::kRecordPhysOffsetAt]) == pos;
}

bool begins_frame(std::span<const std::uint8_t> in,
                  std::uint64_t pos,
                  std::uint64_t segment_end) noexcept {
  if (in.size() < store::kBlankBytes) {
    return false;
  }
  const auto magic = load_be<std::int32_t>(&in[4]);
  if (magic == proto::kBlankMagic) {
    return load_be<std::uint32_t>(in.data()) == segment_end - pos;
  }
  return (magic == proto::kMessageMagicV1 || magic == proto::kMessageMagicV2) &&
         names_position(in, pos);
}
}  // namespace

bool is_broken_record(std::span<const std::uint8_t> in, std::uint64_t phys) {
  return names_position(in, phys) && !sound_record(in, phys, false);
}

bool names_place(const proto::MessageView& m,
                 std::string_view topic,
                 std::uint32_t queue_id,
                 std::int64_t offset) {
  return (offset >= m.queue_offset && m.queue_offset >= 0 &&
          offset - m.queue_offset < offsets_taken_by(m, QueueType::kSimple) &&
          m.queue_id == static_cast<std::int32_t>(queue_id) && m.topic == topic) ||
         store::light_offset_of(m.properties, topic) == offset;
}

/// Trap: a body can imitate a frame, so the search comes last.
std::uint64_t next_frame(const ReadLog& read,
                         std::uint64_t pos,
                         std::uint64_t limit,
                         std::uint64_t segment_end) {
  const auto length = read(pos, 4);
  const std::uint64_t next = pos + (length.size() < 4 ? 0 : load_be<std::uint32_t>(length.data()));
  if (next > pos &&
      (next == limit ||
       (next < limit && begins_frame(read(next, kOwnPositionEnd), next, segment_end)))) {
    return next;
  }
  for (std::uint64_t from = pos + 1; from < limit; from += kSearchStepBytes) {
    const auto bytes = read(from, kSearchStepBytes + kOwnPositionEnd);
    const std::uint64_t count =
        is_zero(bytes) ? 0 : std::min({kSearchStepBytes, limit - from, bytes.size()});
    for (std::uint64_t i = 0; i < count; ++i) {
      if (begins_frame(bytes.subspan(i), from + i, segment_end)) {
        return from + i;
      }
    }
  }
  return limit;
}

}  // namespace tenon::store_format

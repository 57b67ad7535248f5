#include "log/segment_age.h"

#include "log/segment_reader.h"

#include "tenon/base/endian.h"
#include "tenon/proto/message.h"

#include <algorithm>
#include <optional>

namespace tenon::store_file {
namespace {

/// Of a busy log, whose segments fill faster, only the first records are read.
constexpr std::int64_t kBusySegmentMs = 3'600'000;

std::optional<std::int64_t> record_time_at(SegmentReader& reader,
                                           std::uint64_t pos,
                                           std::int64_t horizon_ms) {
  constexpr std::size_t kAfterV4 = proto::kRecordBornHostAt + 8;
  constexpr std::size_t kAfterV6 = proto::kRecordBornHostAt + 20;
  const auto head = reader.at(pos, kAfterV6 + 8);
  if (head.size() < kAfterV6 + 8) {
    return std::nullopt;
  }
  const auto magic = load_be<std::int32_t>(&head[4]);
  const bool v6 =
      (load_be<std::int32_t>(&head[proto::kRecordSysFlagAt]) & proto::sys_flag::kBornHostV6) != 0;
  const auto ms = load_be<std::int64_t>(&head[v6 ? kAfterV6 : kAfterV4]);
  const bool is_record = magic == proto::kMessageMagicV1 || magic == proto::kMessageMagicV2;
  return is_record && ms >= 0 && ms <= horizon_ms ? std::optional(ms) : std::nullopt;
}

std::int64_t newest_record_ms(const MappedFile& segment,
                              const MappedFile* next,
                              std::int64_t horizon_ms) {
  SegmentReader reader(segment, SegmentReader::From::kDisk);
  if (const auto first_ms = record_time_at(reader, segment.base(), horizon_ms);
      first_ms && next != nullptr) {
    SegmentReader following(*next, SegmentReader::From::kDisk);
    const auto next_ms = record_time_at(following, next->base(), horizon_ms);
    if (next_ms && *next_ms >= *first_ms && *next_ms - *first_ms <= kBusySegmentMs) {
      return *next_ms;
    }
  }
  std::int64_t newest_ms = 0;
  for (std::uint64_t pos = segment.base(); pos < segment.end();
       pos = reader.next_frame(pos, segment.end())) {
    newest_ms = std::max(newest_ms, record_time_at(reader, pos, horizon_ms).value_or(0));
  }
  return newest_ms;
}

}  // namespace

std::int64_t SegmentAge::newest_ms(const MappedFile& segment,
                                   const MappedFile* next,
                                   std::int64_t modified_ms,
                                   std::int64_t horizon_ms) {
  if (end_ != segment.end() || modified_ms_ != modified_ms || newest_ms_ > horizon_ms) {
    newest_ms_ = newest_record_ms(segment, next, horizon_ms);
    end_ = segment.end();
    modified_ms_ = modified_ms;
  }
  return newest_ms_;
}

}  // namespace tenon::store_file

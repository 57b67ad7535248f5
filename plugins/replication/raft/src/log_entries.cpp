#include "log_entries.h"

#include "codec.h"

#include "tenon/base/check.h"

#include <fmt/format.h>

#include <algorithm>

namespace tenon::raft {

namespace {
constexpr std::uint32_t kFillerMagic = 0xcbd43194;
constexpr std::uint32_t kRecordHeadBytes = 8;
constexpr std::uint32_t kMaxDataEntryBytes = 256U
                                             << 20;  // ends even without a known batch boundary
}  // namespace

Entry next_log_entry(Log& log,
                     std::uint64_t start,
                     std::uint64_t limit,
                     std::uint64_t target_bytes,
                     const std::function<bool(std::uint64_t)>& may_end_at) {
  TENON_CHECK(start < limit, "an entry is made of an empty range");
  const std::uint64_t segment_end = start - start % log.segment_bytes() + log.segment_bytes();
  const auto available = static_cast<std::uint32_t>(std::min(limit, segment_end) - start);
  Entry entry{.start = start, .kind = Kind::kData};
  log.read(start, available, [&](std::string_view bytes) {
    while (available - entry.length >= kRecordHeadBytes) {
      const char* head = bytes.data() + entry.length;
      const auto size = load_be<std::uint32_t>(head);
      if (load_be<std::uint32_t>(head + 4) == kFillerMagic) {
        if (entry.length == 0 && start + available == segment_end) {
          entry = {.start = start,
                   .length = available,
                   .crc = crc_of(filler_head(available)),
                   .kind = Kind::kFiller};
          return;
        }
        break;
      }
      if (size < kRecordHeadBytes || size > available - entry.length) {
        break;
      }
      entry.length += size;
      if ((entry.length >= target_bytes && may_end_at(entry.end())) ||
          entry.length >= kMaxDataEntryBytes) {
        break;
      }
    }
    entry.crc = crc_of(bytes.substr(0, entry.length));
  });
  if (entry.length == 0) {
    throw Failure(TENON_CORRUPT,
                  fmt::format("the commit log has no valid record at offset {}", start));
  }
  return entry;
}

std::string filler_head(std::uint32_t length) {
  return Writer().put(length, kFillerMagic).out;
}

bool is_intact(Log& log, Files& files, const StoredEntry& entry) {
  if (!entry.in_log()) {
    return entry.read_body(files).has_value();
  }
  bool intact = false;
  log.read(entry.start, entry.length, [&](std::string_view bytes) {
    intact = crc_of(entry.kind == Kind::kFiller ? bytes.substr(0, kRecordHeadBytes) : bytes) ==
             entry.crc;
  });
  return intact;
}

}  // namespace tenon::raft

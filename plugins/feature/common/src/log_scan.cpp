#include "tenon/feature/log_scan.h"

#include "tenon/base/endian.h"
#include "tenon/base/log.h"
#include "tenon/feature/log.h"
#include "tenon/proto/properties.h"

#include <algorithm>
#include <cstddef>
#include <span>
#include <string_view>

namespace tenon::feature {
namespace {

constexpr std::uint32_t kScanPieceBytes = 1U << 20;
constexpr std::uint32_t kFrameHeadBytes = 8;

/// The whole frames at the start of one piece of the log. @return how far they reach
std::uint64_t visit_frames(std::span<const std::byte> bytes,
                           const std::function<void(const proto::MessageView&)>& visit) {
  std::size_t at = 0;
  proto::MessageView m;
  while (bytes.size() - at >= kFrameHeadBytes) {
    const auto size = load_be<std::uint32_t>(bytes.data() + at);
    if (load_be<std::int32_t>(bytes.data() + at + 4) == proto::kBlankMagic) {
      return at + std::max(size, kFrameHeadBytes);  // to the end of its segment
    }
    if (size < kFrameHeadBytes || size > bytes.size() - at) {
      break;
    }
    if (proto::decode_message(bytes.subspan(at, size), m).has_value()) {
      visit(m);
    }
    at += size;
  }
  return at;
}

std::optional<std::int64_t> store_ms_at(const Log& log, std::uint64_t position) {
  Records reader(log);
  const auto m = reader.fetch_at(static_cast<std::int64_t>(position))
                     ? reader.record(0)
                     : std::optional<proto::MessageView>{};
  return m ? std::optional(m->store_ms) : std::nullopt;
}

}  // namespace

void scan_log(const Log& log,
              std::uint64_t from,
              const std::atomic<bool>& cancel,
              const std::function<void(const proto::MessageView&)>& visit) {
  const std::uint64_t end = log.log_bounds().frame_end;
  Records reader(log);
  for (std::uint64_t at = from; at < end && !cancel.load(std::memory_order_relaxed);) {
    at = std::max(at, log.log_bounds().min_phys);
    auto piece = reader.fetch_raw(at, kScanPieceBytes);
    std::uint64_t done = visit_frames(piece, visit);
    if (done == 0 && piece.size() == kScanPieceBytes) {  // a record that is longer than the piece
      piece = reader.fetch_raw(at, load_be<std::uint32_t>(piece.data()));
      done = visit_frames(piece, visit);
    }
    if (done == 0) {
      const std::uint64_t segment = log.info().segment_bytes;
      done = segment == 0 ? end - at : segment - at % segment;
      log_error("broker",
                "a stretch of the log cannot be read, what was delivered in it may come again; "
                "check the disk from={} to={}",
                at,
                at + done);
    }
    at += done;
  }
}

std::uint64_t position_before(const Log& log, std::uint64_t from, std::int64_t store_ms) {
  const std::uint64_t segment = log.info().segment_bytes;
  for (auto from_ms = store_ms_at(log, from); segment != 0 && from_ms;) {
    const std::uint64_t next = from - from % segment + segment;
    const auto next_ms = next < log.log_bounds().frame_end ? store_ms_at(log, next) : std::nullopt;
    if (!next_ms || *next_ms >= store_ms || *next_ms < *from_ms) {
      break;
    }
    from = next;
    from_ms = next_ms;
  }
  return from;
}

std::int64_t last_store_ms(const Log& log, std::uint64_t end, const std::atomic<bool>& cancel) {
  const std::uint64_t segment = log.info().segment_bytes;
  const std::uint64_t from = segment == 0 || end == 0 ? 0 : (end - 1) / segment * segment;
  std::int64_t last = 0;
  scan_log(log, from, cancel, [&](const proto::MessageView& m) {
    last = static_cast<std::uint64_t>(m.phys_offset) < end ? m.store_ms : last;
  });
  return last;
}

std::uint64_t identity_of(const proto::MessageView& m) noexcept {
  constexpr std::uint64_t kOdd = 0x9e37'79b9'7f4a'7c15;
  std::uint64_t hash = 0;
  for (const std::int64_t number : {m.born_ms,
                                    std::int64_t{m.body_crc},
                                    static_cast<std::int64_t>(m.body.size()),
                                    std::int64_t{m.reconsume_times}}) {
    hash = (hash ^ (hash >> 29) ^ static_cast<std::uint64_t>(number)) * kOdd;
  }
  // A sum, because Java writes properties in any order.
  const std::hash<std::string_view> of_text;
  for (proto::PropertyIterator it(m.properties); it.next();) {
    const std::string_view name = it.name();
    if (name == proto::prop::kUniqKey || name == proto::prop::kRealTopic ||
        name == proto::prop::kRealQueueId || name == proto::prop::kTimerOutMs) {
      hash += (of_text(name) ^ of_text(it.value())) * kOdd;
    }
  }
  return hash;
}

bool is_unmarked_delivery(const proto::MessageView& m) noexcept {
  return m.prepared_offset >= 0 &&
         proto::find_property(m.properties, proto::prop::kRealTopic) == m.topic;
}

}  // namespace tenon::feature

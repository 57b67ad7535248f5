#include "queue/consume_queue_ext.h"

#include "tenon/base/endian.h"

#include <fmt/format.h>

#include <algorithm>

namespace tenon::store_file {
namespace {

constexpr std::uint16_t kEndMark = 0xffff;  // -1
constexpr std::uint64_t kExtReadBytes = 2048;

}  // namespace

Result<> ConsumeQueueExt::recover() {
  std::uint64_t end = files_.last_end();
  // An empty last file says nothing: the one before it does.
  for (std::uint64_t base = end; end == base && base > files_.first_base();) {
    base -= files_.file_bytes();
    end = base;
    for (ExtCopies copies; end < base + files_.file_bytes();) {
      TENON_TRY(const auto unit, read_at(end, copies));
      if (!unit) {
        break;
      }
      end += unit->bytes();
      copies.parts.resize(1);
    }
  }
  files_.cut(end, files_.last_end());
  return ok();
}

Result<std::int64_t> ConsumeQueueExt::put(const ExtUnit& unit) {
  const std::uint64_t bytes = unit.bytes();
  if (bytes > kExtUnitMax || bytes + kExtBlankBytes > files_.file_bytes()) {
    return Error{Errc::kLimit, fmt::format("an extension unit of {} bytes", bytes)};
  }
  if (files_.has_failed()) {  // the memory is left to the entries
    return Error{Errc::kIo, "write " + files_.folder()};
  }
  const std::uint64_t end = files_.extent().end;
  const std::uint64_t left = files_.base_of(end) + files_.file_bytes() - end;
  const std::uint64_t skipped = bytes + kExtBlankBytes > left ? left : 0;
  std::uint8_t encoded[2 * kExtUnitMax + kExtBlankBytes];
  std::fill_n(encoded, skipped, std::uint8_t{0});
  if (skipped >= sizeof kEndMark) {
    // Trap: the mark is what lets a reader go on in the next file (spec: store §5.4).
    store_be(&encoded[0], kEndMark);
  }
  std::uint8_t* p = encoded + skipped;
  store_be(p, static_cast<std::uint16_t>(bytes));
  store_be(p + 2, unit.tags_code);
  store_be(p + 10, unit.store_ms);
  store_be(p + 18, static_cast<std::uint16_t>(unit.bitmap.size()));
  std::ranges::copy(unit.bitmap, p + kExtHeadBytes);
  TENON_TRY(files_.append({encoded, skipped + bytes}));
  return store_format::ext_address_of(end + skipped);
}

Result<std::optional<ExtUnit>> ConsumeQueueExt::read_at(std::uint64_t at, ExtCopies& copies) {
  std::optional<ExtUnit> unit;
  if (!copies.parts.empty() && at - copies.position < copies.parts.front().size()) {
    unit = parse_ext_unit(std::span(copies.parts.front()).subspan(at - copies.position));
  }
  for (std::uint64_t wanted = kExtReadBytes; !unit;) {
    const std::uint64_t stop =
        std::min(files_.extent().end, files_.base_of(at) + files_.file_bytes());
    if (at + kExtHeadBytes > stop) {
      break;
    }
    std::vector<std::uint8_t> part(std::min(wanted, stop - at));
    TENON_TRY(const bool found, files_.read(at, part));
    if (!found) {
      break;
    }
    const std::uint64_t bytes = load_be<std::uint16_t>(part.data());
    copies.position = at;
    unit = parse_ext_unit(copies.parts.emplace_front(std::move(part)));
    if (bytes <= std::exchange(wanted, bytes)) {
      break;
    }
  }
  return unit;
}

std::optional<ExtUnit> ConsumeQueueExt::read(std::int64_t address, ExtCopies& copies) {
  const auto unit = read_at(store_format::ext_position_of(address), copies);
  return unit ? unit.value() : std::nullopt;
}

Result<> ConsumeQueueExt::settle(std::int64_t last) {
  const std::uint64_t at = store_format::ext_position_of(last);
  std::uint64_t end = files_.base_of(at) + files_.file_bytes();
  if (at >= files_.extent().end) {
    // Lost with its pages. A later unit there would answer for the wrong message.
    TENON_TRY(files_.skip_to(end));
  } else {
    ExtCopies copies;
    const auto unit = read(last, copies);
    if (!unit) {
      return ok();
    }
    end = at + unit->bytes();
  }
  files_.cut(end, std::max(end, files_.first_base() + 1));
  return files_.erase_rest();
}

void ConsumeQueueExt::remove_expired(std::int64_t first) {
  const std::uint64_t at = store_format::ext_position_of(first);
  while (files_.first_base() + files_.file_bytes() <= at && files_.remove_first()) {
  }
}

Extent ConsumeQueueExt::extent() const {
  const Extent all = files_.extent();
  return {files_.empty() ? 0 : all.end, all.changes};
}

}  // namespace tenon::store_file

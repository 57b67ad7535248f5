#include "tenon/store_format/checkpoint.h"

#include "tenon/base/crc32.h"
#include "tenon/base/endian.h"

#include <algorithm>

namespace tenon::store_format {

namespace {
constexpr std::uint32_t kMarkVersion = 1;
constexpr std::size_t kMarkAt = 3984;
constexpr std::size_t kMarkBytes = 56;
constexpr std::size_t kChecksumsAt = 4048;
constexpr std::size_t kQueueUnitsAt = 4056;
constexpr std::size_t kIndexDoneAt = 4064;
constexpr std::size_t kIndexLastAt = 4072;
constexpr std::size_t kIndexedAt = 4080;
constexpr std::uint64_t kIndexedMagic = 0x54454e4f4e494458;  // "TENONIDX"

/// Others leave these bytes as they are, and change the times.
std::uint64_t checksums_stamp(const Checkpoint& c) noexcept {
  return kIndexedMagic + static_cast<std::uint64_t>(c.physic_ms) +
         3 * static_cast<std::uint64_t>(c.logics_ms);
}

std::uint32_t seal_of_mark(std::span<const std::uint8_t> file) noexcept {
  return tenon::crc32(std::as_bytes(file.subspan(kMarkAt, kMarkBytes)),
                      tenon::crc32(std::as_bytes(file.first(16))));
}

std::optional<IndexMark> parse_mark(std::span<const std::uint8_t> file) noexcept {
  const std::uint8_t* at = &file[kMarkAt];
  if (load_be<std::uint32_t>(at) != kMarkVersion ||
      load_be<std::uint32_t>(at + kMarkBytes) != seal_of_mark(file)) {
    return std::nullopt;
  }
  return IndexMark{
      load_index_header(at + 4), load_be<std::uint64_t>(at + 44), load_be<std::uint32_t>(at + 52)};
}

void write_mark(const std::optional<IndexMark>& mark, std::span<std::uint8_t> file) noexcept {
  std::uint8_t* at = &file[kMarkAt];
  std::fill_n(at, kMarkBytes + 4, std::uint8_t{0});
  if (mark) {
    store_be(at, kMarkVersion);
    store_index_header(at + 4, mark->header);
    store_be(at + 44, mark->indexed);
    store_be(at + 52, mark->crc);
    store_be(at + kMarkBytes, seal_of_mark(file));
  }
}
}  // namespace

Checkpoint parse_checkpoint(std::span<const std::uint8_t> in) noexcept {
  Checkpoint c;
  if (in.size() < 24) {
    return c;
  }
  c.physic_ms = load_be<std::int64_t>(in.data());
  c.logics_ms = load_be<std::int64_t>(in.data() + 8);
  c.index_ms = load_be<std::int64_t>(in.data() + 16);
  if (in.size() >= kCheckpointBytes) {
    c.index_done = load_be<std::uint64_t>(in.data() + kIndexDoneAt);
    c.checksums = load_be<std::uint64_t>(in.data() + kChecksumsAt) == checksums_stamp(c);
    c.index_mark = parse_mark(in);
  }
  if (in.size() >= kCheckpointBytes &&
      load_be<std::uint64_t>(in.data() + kIndexedAt) == kIndexedMagic) {
    c.indexed = load_be<std::uint64_t>(in.data() + kIndexedAt + 8);
    c.index_last = load_be<std::uint64_t>(in.data() + kIndexLastAt);
    c.queue_units = load_be<std::uint64_t>(in.data() + kQueueUnitsAt);
  }
  return c;
}

void write_checkpoint(const Checkpoint& c, std::span<std::uint8_t, kCheckpointBytes> out) noexcept {
  store_be(out.data(), c.physic_ms);
  store_be(out.data() + 8, c.logics_ms);
  store_be(out.data() + 16, c.index_ms);
  store_be(out.data() + kChecksumsAt, c.checksums ? checksums_stamp(c) : std::uint64_t{0});
  store_be(out.data() + kIndexDoneAt, c.index_done);
  store_be(out.data() + kIndexLastAt, c.index_last);
  store_be(out.data() + kQueueUnitsAt, c.queue_units);
  const bool says_more = c.indexed != 0 || c.queue_units != 0;  // there may be no key index
  store_be(out.data() + kIndexedAt, says_more ? kIndexedMagic : std::uint64_t{0});
  store_be(out.data() + kIndexedAt + 8, c.indexed);
  write_mark(c.index_mark, out);
}

}  // namespace tenon::store_format

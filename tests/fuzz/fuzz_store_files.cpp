// Key index files, checkpoints, DLedger entries, queue units, exported topics, queue origins and manifests.
// The first byte chooses.
#include "tenon/base/check.h"
#include "tenon/base/crc32.h"
#include "tenon/store_format/batch_queue.h"
#include "tenon/store_format/checkpoint.h"
#include "tenon/store_format/dledger.h"
#include "tenon/store_format/index.h"
#include "tenon/store_format/manifest.h"
#include "tenon/store_format/queue_origins.h"
#include "tenon/store_format/unit.h"
#include "tenon/store_tool/exchange.h"

#include <cstdint>
#include <cstring>
#include <span>
#include <string>
#include <vector>

using namespace tenon::store_format;

namespace {

/// A shape that is found can be walked and written to.
void index(std::span<const std::uint8_t> in) {
  const auto shape = find_index_shape(in, {2, 8});
  if (!shape) {
    return;
  }
  TENON_CHECK(shape->slots > 0 && shape->file_bytes() == in.size(), "shape");
  std::vector<std::uint8_t> file(in.begin(), in.end());
  IndexHeader header = load_index_header(file.data());
  for (std::uint32_t i = 1; i < header.next_item && i < shape->items; ++i) {
    static_cast<void>(load_index_item(file.data() + shape->item_at(i)));
  }
  if (header.next_item < shape->items) {
    const std::uint32_t before = header.next_item;
    add_index_item(file.data(), *shape, header, 77, 1000, 1'700'000'000'000);
    const IndexItem added = load_index_item(file.data() + shape->item_at(before));
    TENON_CHECK(added.phys == 1000 && added.previous < before && added.seconds >= 0, "item");
    TENON_CHECK(load_index_header(file.data()).next_item == before + 1, "header");
  }
}

void checkpoint(std::span<const std::uint8_t> in) {
  const Checkpoint c = parse_checkpoint(in);
  std::uint8_t out[kCheckpointBytes] = {};
  write_checkpoint(c, out);
  const Checkpoint again = parse_checkpoint(out);
  TENON_CHECK(again.physic_ms == c.physic_ms && again.indexed == c.indexed, "round trip");
  TENON_CHECK(again.index_mark.has_value() == c.index_mark.has_value(), "the mark is kept");
}

void dledger(std::span<const std::uint8_t> in) {
  while (!is_dledger_file_end(in)) {
    const auto entry = parse_dledger_entry(in);
    if (!entry) {
      return;
    }
    TENON_CHECK(entry->bytes() <= in.size() && entry->bytes() >= kDledgerHeadBytes, "size");
    in = in.subspan(entry->bytes());
  }
}

void batch_units(std::span<const std::uint8_t> in) {
  for (; in.size() >= kBatchUnitBytes; in = in.subspan(kBatchUnitBytes)) {
    const PlacedUnit placed = load_batch_unit(in.data());
    TENON_CHECK(placed.offset >= 0 && placed.end() > placed.offset, "offsets");
    std::uint8_t out[kBatchUnitBytes] = {};
    store_batch_unit(out, placed);
    TENON_CHECK(load_batch_unit(out) == placed, "round trip");
  }
}

void units(std::span<const std::uint8_t> in) {
  batch_units(in);
  for (; in.size() >= kUnitBytes; in = in.subspan(kUnitBytes)) {
    const Unit unit = load_unit(in.data());
    std::uint8_t out[kUnitBytes] = {};
    store_unit(out, unit);
    TENON_CHECK(std::memcmp(out, in.data(), kUnitBytes) == 0, "round trip");
    if (is_ext_address(unit.tags_code)) {
      TENON_CHECK(ext_address_of(ext_position_of(unit.tags_code)) == unit.tags_code, "address");
    }
  }
}

void exported(std::span<const std::uint8_t> in) {
  auto reader = tenon::store_tool::ExportReader::open(in);
  if (!reader) {
    return;
  }
  std::size_t bytes = reader.value().header().size();
  while (true) {
    const auto record = reader.value().next();
    if (!record || record.value().empty()) {
      return;
    }
    bytes += record.value().size();
    TENON_CHECK(bytes < in.size(), "beyond the end");
  }
}

/// What is read is written again without a loss.
void origins(std::span<const std::uint8_t> in) {
  const auto file = parse_origins({reinterpret_cast<const char*>(in.data()), in.size()});
  if (!file) {
    return;
  }
  const std::string bytes = file.value().origins.encode();
  const OriginsFile again = parse_origins(bytes).value();
  TENON_CHECK(again.damaged_bytes == 0 && again.origins.encode() == bytes, "origins differ");
  TENON_CHECK(again.entries == file.value().origins.size(), "origins are miscounted");
}

/// With a right checksum, which no mutation would find.
void manifest(std::span<const std::uint8_t> in) {
  std::string bytes(in.begin(), in.end());
  bytes.resize(in.size() + 4);
  tenon::store_be(&bytes[in.size()], tenon::crc32(std::as_bytes(in)));
  if (const auto parsed = parse_manifest(bytes)) {
    TENON_CHECK(encode_manifest(parsed.value()) == bytes, "manifests differ");
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size == 0) {
    return 0;
  }
  const std::span<const std::uint8_t> rest(data + 1, size - 1);
  switch (data[0] % 6) {
    case 0:
      index(rest);
      break;
    case 1:
      checkpoint(rest);
      break;
    case 2:
      dledger(rest);
      break;
    case 3:
      units(rest);
      break;
    case 5:
      origins(rest);
      manifest(rest);
      break;
    default:
      exported(rest);
      break;
  }
  return 0;
}

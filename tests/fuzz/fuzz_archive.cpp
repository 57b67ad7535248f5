// Catalogs, markers, and the parts of the archive's objects. The input is also taken as what is
// behind checksum and compression, which no mutation would pass.
#include "tenon/archive/catalog.h"
#include "tenon/archive/marker_notes.h"
#include "tenon/archive/positions.h"
#include "tenon/base/check.h"

#include <cstddef>
#include <cstdint>
#include <string>
#include <tuple>

namespace archive = tenon::archive;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string in(reinterpret_cast<const char*>(data), size);
  const archive::CatalogName whole{"v1/c/b/a/catalog/1-w", 1};
  const archive::CatalogName changes{"v1/c/b/a/catalog/2-w", 1};
  if (const auto catalog = archive::parse_catalog(in, whole, nullptr)) {
    const archive::Catalog& base = catalog.value();
    archive::Catalog next = base;
    next.base = whole;
    const std::string base_file = encode_catalog(base, nullptr);
    const auto source = [&](const archive::CatalogName& name) -> tenon::Result<std::string> {
      return name == whole ? base_file : encode_catalog(next, &base);
    };
    auto again = read_catalog(source, changes);
    TENON_CHECK(again.has_value(), "a catalog is not read again");
    again.value().base = base.base;
    TENON_CHECK(encode_catalog(again.value(), nullptr) == base_file, "a catalog has changed");
  }
  std::ignore = read_catalog([&](const auto&) -> tenon::Result<std::string> { return in; }, whole);
  if (const auto name = archive::parse_marker(in)) {
    TENON_CHECK(archive::parse_marker(name->marker()) == name, "a marker has changed");
  }
  const archive::MarkerNotes notes = archive::parse_marker_notes(in);
  TENON_CHECK(archive::parse_marker_notes(notes.properties()) == notes, "notes have changed");
  if (const auto block = archive::parse_block(in)) {
    for (const archive::BlockRecord& record : block.value().records) {
      TENON_CHECK(block.value().find(record.phys) == &record, "a record is not found");
      TENON_CHECK(block.value().view_of(record).queue_offset == record.first, "a wrong offset");
    }
  }
  std::ignore = archive::parse_index(in);
  std::ignore = archive::parse_position_map(in);
  std::ignore = archive::parse_position_map("v1/c/b/a/positions/" + in);
  std::ignore = archive::parse_page(in, 0, 4);
  return 0;
}

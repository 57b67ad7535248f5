// The body of a deletion record: what is read is written back as it was.
#include "tenon/base/check.h"
#include "tenon/plugin/deletion_record.hpp"

#include <cstdint>
#include <string>
#include <string_view>

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view body{reinterpret_cast<const char*>(data), size};
  if (const auto deletions = tenon::plugin::parse_deletions(body)) {
    std::string again(tenon::plugin::kDeletionsHead);
    for (const tenon::plugin::Deletion& deletion : *deletions) {
      TENON_CHECK(position_of(deletion, size) <= size, "a record deletes nothing behind itself");
      append_deletion(again, deletion);
    }
    TENON_CHECK(again == body, "written back");
  }
  return 0;
}

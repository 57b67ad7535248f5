// The file of `tenon apply`: a mistake names the file, and what is accepted survives an export.
#include "local/definitions_file.h"

#include "tenon/base/check.h"
#include "tenon/config/problems.h"
#include "tenon/ops/export.h"

#include <algorithm>
#include <charconv>
#include <cstdint>

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace tenon::app;
  const auto first = parse_definitions({reinterpret_cast<const char*>(data), size}, "f.toml");
  if (!first) {
    const std::string& said = first.error().detail;  // one mistake, or a list below a heading
    if (!said.starts_with("f.toml:")) {
      std::size_t at = 0;
      std::size_t listed = 1;
      std::from_chars(said.data(), said.data() + said.size(), listed);
      for (listed = std::min(listed, tenon::config::Problems::kShownMax); listed > 0; --listed) {
        at = said.find("\n  f.toml:", at + 1);
        TENON_CHECK(at != std::string::npos, "a mistake has no position: {}", said);
      }
    }
    return 0;
  }
  const std::string printed = print_definitions(first.value());
  const auto second = parse_definitions(printed, "again.toml");
  TENON_CHECK(second.has_value(), "{}", second.error().detail);
  TENON_CHECK(print_definitions(second.value()) == printed, "changed: {}", printed);
  return 0;
}

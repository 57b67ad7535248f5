// Escaping for terminals and logs, and the times that the tool reads.
#include "report/times.h"

#include "tenon/base/check.h"
#include "tenon/base/escape.h"
#include "tenon/base/text.h"
#include "tenon/proto/json.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace tenon;
  const std::string text(reinterpret_cast<const char*>(data), size);
  const std::string safe = escape_controls(text);
  const auto is_control = [](unsigned char c) { return c < 0x20 || c == 0x7f; };
  TENON_CHECK(is_utf8(safe) && std::none_of(safe.begin(), safe.end(), is_control), "unsafe");
  TENON_CHECK(escape_controls(safe) == safe, "escaped twice");
  if (is_utf8(text)) {
    const auto parsed = proto::JsonDocument::parse('[' + quote_text(text) + ']');
    TENON_CHECK(parsed && parsed.value().root().at(0).string() == text, "not its JSON string");
  }
  if (app::check_moment(text).empty()) {
    TENON_CHECK(app::epoch_ms(app::moment_of(text)) == app::time_of(text), "beyond the clock");
  }
  return 0;
}

// The file of the trusted time: what is read is written back as it was.
//
// Input: its text, or only its numbers, which then get their checksum.
#include "log/trusted_time.h"

#include "tenon/base/check.h"
#include "tenon/base/crc32.h"
#include "tenon/base/endian.h"

#include <fmt/format.h>

#include <cstdint>
#include <string>

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string in(reinterpret_cast<const char*>(data), size);
  for (const std::string& text :
       {in, fmt::format("{} {:08x}\n", in, tenon::crc32(tenon::as_bytes(in)))}) {
    if (const auto times = tenon::broker::TrustedTimes::parse(text)) {
      TENON_CHECK(times->text() == text, "written back");
      TENON_CHECK(times->behind_ms + times->behind_left_ms >= 0,
                  "no time is negative or overflows");
    }
  }
  return 0;
}

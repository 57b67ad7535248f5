// The headers Host, Origin and Authorization as tenon.service.http reads them.
#include "headers.h"

#include "tenon/base/check.h"

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

using namespace tenon;
using namespace tenon::service_http;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  const auto authority = parse_authority(text);
  if (authority) {
    TENON_CHECK(
        !authority->host.empty() && authority->host.find_first_of("/@ ") == std::string::npos,
        "not a host");
    TENON_CHECK(is_own_host(text, {&authority->host, 1}), "a listed name is refused");
  }
  if (is_own_host(text, {})) {
    TENON_CHECK(authority && (authority->host == "localhost" || is_ip_address(authority->host)),
                "a foreign name is accepted");
  }
  TENON_CHECK(is_own_origin("http://" + std::string(text), text), "the own origin is refused");
  TENON_CHECK(!is_own_origin("http://x" + std::string(text), text), "a foreign origin is accepted");
  if (const auto account = parse_basic(text)) {
    TENON_CHECK(!account->access_key.empty(), "not an access key");
  }
  return 0;
}

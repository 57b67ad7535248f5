// Parses a block of config/timerDigest. The checksums are made right, so that mutations get past them.
#include "digest_format.h"

#include "tenon/base/check.h"
#include "tenon/base/crc32.h"
#include "tenon/base/endian.h"

#include <cstdint>
#include <string>

using namespace tenon;
using namespace tenon::feature;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  constexpr std::size_t kHead = DigestHead::kBytes;
  std::string bytes(data, data + size);
  if (size >= kHead) {
    store_be(&bytes[kHead - 8], crc32(as_bytes(bytes).subspan(kHead)));
    store_be(&bytes[kHead - 4], crc32(as_bytes(bytes).first(kHead - 4)));
  }
  auto head = parse_digest_head(bytes);
  if (const auto entries = head ? parse_digest_entries(*head, bytes.substr(kHead)) : std::nullopt) {
    const std::string again = encode_digest_block(*head, *entries);
    TENON_CHECK(parse_digest_head(again) && again.substr(kHead) == bytes.substr(kHead),
                "the block has changed");
  }
  return 0;
}

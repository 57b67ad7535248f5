// A file of credentials, in any of its formats.
#include "tenon/base/check.h"
#include "tenon/base/text.h"
#include "tenon/sdk/credentials.h"

#include <cstdint>
#include <string>

#include <sys/mman.h>
#include <unistd.h>

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  static const int kFile = ::memfd_create("credentials", 0);
  TENON_CHECK(::ftruncate(kFile, 0) == 0 && ::pwrite(kFile, data, size, 0) >= 0, "no file");
  const std::string path = "/proc/self/fd/" + std::to_string(kFile);
  const auto read = tenon::sdk::Credentials::from_file(path);
  if (!read) {
    TENON_CHECK(read.error().remark.find(path) != std::string::npos, "the file is not named");
    return 0;
  }
  for (const std::string& key : {read.value().access_key, read.value().secret_key}) {
    TENON_CHECK(!key.empty() && tenon::is_utf8(key), "a key is no text");
  }
  return 0;
}

#include "tables/table_mark.h"

#include "tenon/base/crc32.h"
#include "tenon/base/endian.h"

#include <fmt/format.h>

#include <fstream>
#include <string>

namespace tenon::broker {
namespace {

std::string mark_line(std::int64_t counter) {
  const std::string text = fmt::format("tenon-mark/1 {:020}", counter);
  return fmt::format("{} {:08x}", text, crc32(as_bytes(text)));
}

}  // namespace

std::optional<std::int64_t> TableMark::read() {
  const std::scoped_lock lock(mutex_);
  std::string format;
  std::int64_t counter = 0;
  std::string crc;
  std::ifstream(path_) >> format >> counter >> crc;
  if (fmt::format("{} {:020} {}", format, counter, crc) != mark_line(counter)) {
    return std::nullopt;
  }
  return written_ = counter;
}

void TableMark::write(std::int64_t counter) {
  const std::scoped_lock lock(mutex_);
  if (counter == written_) {
    return;
  }
  std::ofstream file(path_, std::ios::in);  // in place, so that a kill leaves no empty file
  if (!file) {
    file.open(path_);
  }
  if (file << mark_line(counter) << '\n' << std::flush) {
    written_ = counter;
  }
}

}  // namespace tenon::broker

// Any bytes as a segment and as its file of checksums: the walk over damage ends inside the segment,
// and no checksum covers a byte beyond it.
#include "log/block_sums.h"
#include "log/segment_reader.h"

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <string>

#include <unistd.h>

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace tenon::store_file;
  static const std::string kRoot =
      std::filesystem::temp_directory_path() / ("tenon-fuzz-damage-" + std::to_string(::getpid()));
  const std::string path = kRoot + "/checksums/" + file_name_of(0);
  if (size == 0) {
    return 0;
  }
  std::filesystem::create_directories(kRoot + "/checksums");
  std::ofstream(path).write(reinterpret_cast<const char*>(data),
                            static_cast<std::streamsize>(size));
  bool sound = true;
  if (MappedFile file(path, 0, size); file.map(false)) {
    SegmentReader reader(file, SegmentReader::From::kCache);
    for (std::uint64_t pos = 0; sound && pos < size;) {
      const std::uint64_t next = reader.next_frame(pos, size);
      sound = next > pos && next <= size;
      pos = next;
    }
    const std::span all(data, size);
    const auto read = [all](std::uint64_t pos, std::uint64_t bytes) {
      const auto rest = all.subspan(std::min(pos, all.size()));
      return rest.first(std::min(bytes, rest.size()));
    };
    const tenon::store_format::LogJudge judge(
        {read, size, 0, size}, {.crashed = size % 2 == 0, .sealed = size / 3 * (size % 3)}, true);
    for (std::uint64_t pos = 0; sound && pos < size;) {
      const auto verdict = judge.at(all.subspan(pos), pos);
      sound = verdict.ends_log() || (verdict.next > pos && verdict.next <= size);
      pos = verdict.ends_log() ? size : verdict.next;
    }
  }
  BlockSums sums;
  sums.configure(kRoot, size, false);
  sound = sound && sums.end() <= size && sums.cut(size / 2) && sums.end() <= size / 2;
  std::filesystem::remove_all(kRoot);
  if (!sound) {
    std::abort();
  }
  return 0;
}

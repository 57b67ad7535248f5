// The checksums by which the manifest vouches for derived files. The files are read, not mapped, for the
// reasons in queue_survey.h.
#pragma once

#include "queue/queue_files.h"

#include "tenon/base/result.h"
#include "tenon/store_format/manifest.h"

#include <cstdint>
#include <string>

namespace tenon::store_file {

using store_format::FileSums;

/// A start checks the files that hold this much of the end of a sequence, and leaves older ones to
/// readers and the scrubber: two queue files of the usual size.
inline constexpr std::uint64_t kSummedBytes = 12'000'000;

/// Continues a CRC-32 over [from, to) of a file. What is missing of it is left out.
Result<std::uint32_t> crc_of_file(const std::string& path,
                                  std::uint64_t from,
                                  std::uint64_t to,
                                  std::uint32_t crc);

/// Where the first file begins that differs from its checksum; `sums.end` if none does. Files before the
/// first of the set are not looked for.
Result<std::uint64_t> first_difference(const QueueFiles& files, const FileSums& sums);

/// The checksums of a sequence that grows. Thread: one at a time.
class GrowingSums {
 public:
  void adopt(const FileSums& sums, const QueueFiles& files) {
    sums_ = sums;
    changes_ = files.extent().changes;
  }
  /// Reads what was added since the last call, and all again after a cut.
  Result<FileSums> follow(const QueueFiles& files, Extent now);

 private:
  FileSums sums_{};
  std::uint32_t changes_ = 0;
};

}  // namespace tenon::store_file

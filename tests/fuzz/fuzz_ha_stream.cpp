// Both directions of the HA port. The first byte says how the rest is cut into reads.
#include "wire.h"

#include "tenon/base/check.h"
#include "tenon/base/endian.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <vector>

using namespace tenon;
using classic::Bytes;

namespace {

constexpr std::uint64_t kSegmentBytes = 1024;

std::vector<std::uint8_t> log_of(Bytes stream, std::size_t read_bytes) {
  classic::FrameReader reader(std::nullopt, kSegmentBytes);
  std::vector<std::uint8_t> log;
  auto fault = classic::StreamFault::kNone;
  while (!stream.empty() && fault == classic::StreamFault::kNone) {
    const auto room = reader.room();
    const std::size_t bytes = std::min({stream.size(), read_bytes, room.size()});
    std::copy_n(stream.begin(), bytes, room.begin());
    stream = stream.subspan(bytes);
    fault = reader.received(bytes);
    log.insert(log.end(), reader.whole().begin(), reader.whole().end());
    reader.consume();
  }
  return log;
}

void check_entries(Bytes log) {
  for (std::size_t at = 0; at < log.size();) {
    const classic::Entry entry = classic::peek_entry(log.subspan(at));
    TENON_CHECK(entry.kind != classic::Entry::kNone, "neither record nor filler");
    TENON_CHECK(entry.bytes <= log.size() - at, "a part of a record");
    TENON_CHECK(at % kSegmentBytes + entry.bytes <= kSegmentBytes, "across segments");
    at += entry.bytes;
  }
}

void check_reports(Bytes stream, std::size_t read_bytes) {
  classic::ReportReader reader;
  bool marked = false;
  bool reads_batches = false;
  for (std::size_t at = 0; at < stream.size();) {
    const std::size_t before = at / classic::kReportBytes;
    const Bytes read = stream.subspan(at, std::min(read_bytes, stream.size() - at));
    const auto report = reader.feed(read);
    at += read.size();
    const std::size_t whole = at / classic::kReportBytes;
    std::optional<std::uint64_t> last;
    for (std::size_t i = before; i < whole; ++i) {
      const auto word = load_be<std::uint64_t>(&stream[i * classic::kReportBytes]);
      marked = marked || word == classic::kAccessControlMark;
      reads_batches = reads_batches || word == classic::kCompressedBatchesMark;
      if (word != classic::kAccessControlMark && word != classic::kCompressedBatchesMark) {
        last = word;
      }
    }
    TENON_CHECK(report == last, "not the last report");
    TENON_CHECK(reader.saw_mark() == marked && reader.saw_batches_mark() == reads_batches,
                "a mark is missed or made up");
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size == 0) {
    return 0;
  }
  const std::size_t read_bytes = std::size_t{data[0]} + 1;
  const Bytes stream(data + 1, size - 1);
  const auto log = log_of(stream, read_bytes);
  TENON_CHECK(log == log_of(stream, size), "the log depends on how the stream is cut");
  check_entries(log);
  check_reports(stream, read_bytes);
  return 0;
}

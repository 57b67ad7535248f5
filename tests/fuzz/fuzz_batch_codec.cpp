// Batches that are compressed as a whole: as a request's body, and as a stored record.
#include "tenon/base/check.h"
#include "tenon/base/endian.h"
#include "tenon/proto/batch_cache.h"
#include "tenon/proto/batch_codec.h"
#include "tenon/proto/batch_positions.h"
#include "tenon/proto/batch_reads.h"

#include <cstdint>
#include <string>
#include <vector>

using namespace tenon;
using namespace tenon::proto;

namespace {

constexpr std::size_t kLimitBytes = 1U << 20;

/// What the broker takes, a client's streaming decoder reads too, and so does a reader of the log.
void check_frame(std::span<const std::byte> frame, BatchCodec codec) {
  BatchInflater inflater;
  const auto plain = inflater.inflate(frame, codec, kLimitBytes);
  if (plain.has_error()) {
    return;
  }
  const std::int32_t flags =
      sys_flag::kCompressed |
      (codec == BatchCodec::kLz4 ? sys_flag::kCompressionLz4 : sys_flag::kCompressionZstd);
  const auto streamed = decompress(frame, flags, kLimitBytes);
  // Zstandard limits the size of a block only when it streams.
  TENON_CHECK(streamed ? streamed.value() == as_text(plain.value()) : codec == BatchCodec::kZstd,
              "decoders differ");

  if (codec == BatchCodec::kZstd) {
    std::vector<std::byte> room(frame.size() + 10);
    BatchInflater other;
    const auto padded = other.inflate(pad_zstd_frame(frame, room), codec);
    TENON_CHECK(padded && as_text(padded.value()) == as_text(plain.value()), "padding changes it");
  }

  std::vector<BatchEntry> entries;
  BatchReader reader(plain.value());
  for (BatchEntry entry; reader.next(entry);) {
    entries.push_back(entry);
  }
  const std::string properties =
      "INNER_FORMAT\0011\002INNER_BASE\0010\002INNER_NUM\001" + std::to_string(entries.size());
  const MessageView record{
      .sys_flag = kInnerBatchFlags | flags, .body = frame, .properties = properties};
  TENON_CHECK(inflated_batch_bytes(record) == plain.value().size(), "the stated size");
  InnerBatch batch(record);
  BatchCache cache(plain.value().size() / 2, system_clock());
  const bool whole = reader.ok() && std::ssize(entries) <= kInnerBatchMaxMessages;
  TENON_CHECK(batch.count() == (whole ? std::ssize(entries) : 0), "count {}", batch.count());
  for (std::int32_t i = 0; i < batch.count(); i += 1 + i % 3) {
    TENON_CHECK(batch.seek(i) && as_text(batch.message().body) ==
                                     as_text(entries[static_cast<std::size_t>(i)].body),
                "message {}",
                i);
    BatchReads reads(cache);
    reads.open(record);
    TENON_CHECK(reads.seek(i) && as_text(reads.message().body) == as_text(batch.message().body),
                "kept message {}",
                i);
    reads.continue_at(i + 1);
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::span<const std::byte> in(reinterpret_cast<const std::byte*>(data), size);
  for (const BatchCodec codec : {BatchCodec::kLz4, BatchCodec::kZstd}) {
    check_frame(in, codec);
    if (std::string frame; compress_batch(as_text(in), codec, frame)) {
      BatchInflater inflater;
      const auto again = inflater.inflate(as_bytes(frame), codec);
      TENON_CHECK(again.has_value() && as_text(again.value()) == as_text(in), "our own frame");
      check_frame(as_bytes(frame), codec);
    }
  }
  return 0;
}

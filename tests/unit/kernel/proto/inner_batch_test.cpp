// Packed batches, and those that are kept open.
#include "tenon/proto/inner_batch.h"

#include "tenon/base/crc32.h"
#include "tenon/base/endian.h"

#include <doctest/doctest.h>

#include <string>

using namespace tenon;
using namespace tenon::proto;

namespace {

/// 100 messages from offset 10 on, compressed with Zstandard.
struct StoredBatch {
  std::string body{};
  std::string properties;
  MessageView record{};

  explicit StoredBatch(const std::string& text, const std::string& format = "1")
      : properties("INNER_NUM\001100\002INNER_BASE\00110\002INNER_FORMAT\001" + format) {
    std::string entries;
    for (int i = 0; i < 100; ++i) {
      append_batch_entry(entries, i, text, "");
    }
    REQUIRE(compress_batch(entries, BatchCodec::kZstd, body));
    record.sys_flag = kInnerBatchFlags | sys_flag::kCompressed | sys_flag::kCompressionZstd;
    record.queue_offset = 10;
    record.body = as_bytes(body);
    record.body_crc = static_cast<std::int32_t>(crc32_java(record.body));
    record.properties = properties;
  }
  InnerBatch kept() const { return InnerBatch(record, InnerBatch::Opening::kKeep); }
};

}  // namespace

TEST_CASE("a kept batch is inflated once, and is not taken for another at its position") {
  const StoredBatch before_cut("first");
  const StoredBatch after_cut("other");
  InnerBatch batch = before_cut.kept();
  CHECK(before_cut.kept().inflated() == batch.inflated());
  for (const int offset : {10, 11, 42, 109}) {
    REQUIRE(batch.seek(offset));
    CHECK(batch.message().flag == offset - 10);
    CHECK(batch.message().sys_flag == 0);
  }
  CHECK_FALSE(batch.seek(42));
  CHECK_FALSE(before_cut.kept().seek(110));
  InnerBatch other = after_cut.kept();
  REQUIRE(other.seek(42));
  CHECK(as_text(other.message().body) == "other");
}

TEST_CASE("the kept batches take no more than 16 MiB") {
  StoredBatch large(std::string(50'000, 'x'));
  const std::weak_ptr<const void> first = large.kept().inflated();
  for (large.record.phys_offset = 1; large.record.phys_offset <= 3; ++large.record.phys_offset) {
    CHECK_FALSE(first.expired());
    REQUIRE(large.kept().count() == 100);
  }
  CHECK(first.expired());
}

TEST_CASE(
    "a packed batch has its offsets whatever its body is; one of another format stays closed") {
  StoredBatch damaged("text");
  damaged.record.body = damaged.record.body.first(20);
  CHECK(InnerBatch(damaged.record).count() == 0);
  CHECK(inner_message_count(damaged.record) == 100);
  const StoredBatch later("text", "2");
  CHECK(InnerBatch(later.record).count() == 0);
  CHECK(inner_message_count(later.record) == 0);
}

// The HA protocol without sockets. tests/cluster has it between processes.
#include "wire.h"

#include "address.h"
#include "peer.h"
#include "seed.h"

#include "tenon/base/endian.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <cstdint>
#include <optional>
#include <random>
#include <vector>

namespace tenon::classic {
namespace {

using Buffer = std::vector<std::uint8_t>;

void add_entry(Buffer& log, std::size_t bytes, std::uint32_t magic) {
  log.resize(log.size() + bytes);
  store_be(&log[log.size() - bytes], static_cast<std::uint32_t>(bytes));
  store_be(&log[log.size() - bytes + 4], magic);
}

/// As a store does it: a filler ends the segment if the record does not fit.
void add_record(Buffer& log, std::size_t bytes, std::size_t segment) {
  if (const std::size_t left = segment - log.size() % segment; bytes + 8 > left) {
    add_entry(log, left, 0xCBD43194);
  }
  const std::uint64_t offset = log.size();
  add_entry(log, bytes, 0xDAA320A7);
  store_be(&log[offset + 28], offset);
  log.back() = static_cast<std::uint8_t>(offset);
}

Buffer frame_of(std::uint64_t offset, Bytes body) {
  Buffer frame(kHeaderBytes + body.size());
  store_be(frame.data(), offset);
  store_be(frame.data() + 8, static_cast<std::uint32_t>(body.size()));
  std::copy(body.begin(), body.end(), frame.begin() + kHeaderBytes);
  return frame;
}

StreamFault feed(FrameReader& reader, Bytes bytes) {
  std::copy(bytes.begin(), bytes.end(), reader.room().begin());
  return reader.received(bytes.size());
}

/// Up to `most` bytes of the writer's next write.
Buffer write_some(FrameWriter& writer, Bytes log, std::size_t most) {
  Buffer out;
  for (const iovec& piece : writer.plan(log)) {
    const auto* first = static_cast<const std::uint8_t*>(piece.iov_base);
    out.insert(out.end(), first, first + std::min(piece.iov_len, most - out.size()));
  }
  writer.written(out.size());
  return out;
}

TEST_CASE("reports may be split and joined, and the last whole one counts") {
  const Buffer bytes{0, 0, 0, 0, 0x40, 0, 0x12, 0x34, 0, 0, 0, 0, 0x40, 0, 0x92, 0x34, 0, 0, 0};
  CHECK(std::ranges::equal(encode_report(0x40001234), Bytes(bytes).first(8)));
  ReportReader joined;
  CHECK(joined.feed(bytes) == 0x40009234U);
  ReportReader split;
  CHECK(!split.feed(Bytes(bytes).first(5)));
  CHECK(split.feed(Bytes(bytes).subspan(5, 7)) == 0x40001234U);
  CHECK(split.feed(Bytes(bytes).subspan(12)) == 0x40009234U);
}

TEST_CASE("a log arrives as it is, however writes are cut short") {
  std::mt19937 random(test::seed_of_run());
  for (const std::uint32_t frame_bytes : {1U, 100U, 32768U}) {
    constexpr std::size_t kSegment = 4096;
    Buffer log;
    std::vector<std::size_t> boundaries{0};
    while (log.size() < 10 * kSegment) {
      const std::size_t bytes = 92 + random() % 900;
      add_record(log, bytes, kSegment);
      boundaries.insert(boundaries.end(), {log.size() - bytes, log.size()});
    }
    FrameWriter writer(0, frame_bytes);
    FrameReader reader(0, kSegment);
    Buffer copy;
    while (writer.next() < log.size()) {
      if (!writer.in_frame() && random() % 8 == 0) {
        writer.add_heartbeat();
      }
      const std::size_t readable = std::min<std::size_t>(
          {log.size() - writer.next(), kSegment - writer.next() % kSegment, writer.window()});
      const Buffer sent =
          write_some(writer, Bytes(log).subspan(writer.next(), readable), 1 + random() % 700);
      REQUIRE(feed(reader, sent) == StreamFault::kNone);
      REQUIRE(reader.end() == writer.next());
      copy.insert(copy.end(), reader.whole().begin(), reader.whole().end());
      reader.consume();
      REQUIRE(std::ranges::binary_search(boundaries, copy.size()));
    }
    CHECK(copy == log);
    CHECK(reader.last_record() == boundaries[boundaries.size() - 2]);
  }
}

TEST_CASE("a record that is larger than one read is held back until it is whole") {
  Buffer log;
  add_record(log, 2'000'000, 1 << 22);
  const Buffer stream = frame_of(0, log);
  FrameReader reader(0, 1 << 22);
  for (Bytes rest = stream; !rest.empty();) {
    CHECK(reader.whole().empty());
    const std::size_t bytes = std::min(rest.size(), reader.room().size());
    REQUIRE(feed(reader, rest.first(bytes)) == StreamFault::kNone);
    rest = rest.subspan(bytes);
  }
  CHECK(std::ranges::equal(reader.whole(), log));
}

TEST_CASE("a stream that does not fit the log is stopped before the first wrong byte") {
  Buffer log;
  for (int i = 0; i < 5; ++i) {
    add_record(log, 300, 1024);
  }
  SUBCASE("another offset, also of a heartbeat") {
    FrameReader reader(300, 1024);
    CHECK(feed(reader, frame_of(600, {})) == StreamFault::kOffset);
  }
  SUBCASE("the middle of a record") {
    FrameReader reader(100, 1024);
    CHECK(feed(reader, frame_of(100, Bytes(log).subspan(100))) == StreamFault::kNoRecord);
    CHECK(reader.whole().empty());
  }
  SUBCASE("a record of another place") {
    FrameReader reader(300, 1024);
    CHECK(feed(reader, frame_of(300, Bytes(log).first(300))) == StreamFault::kNoRecord);
  }
  SUBCASE("smaller segments") {
    FrameReader reader(0, 2048);
    CHECK(feed(reader, frame_of(0, log)) == StreamFault::kSegmentSize);
    CHECK(reader.whole().size() == 900);
  }
  SUBCASE("larger segments") {
    FrameReader reader(0, 604);
    CHECK(feed(reader, frame_of(0, log)) == StreamFault::kSegmentSize);
    CHECK(reader.whole().size() == 300);
  }
  SUBCASE("an empty log begins at any segment, and only there") {
    FrameReader reader(std::nullopt, 1024);
    CHECK(feed(reader, frame_of(1024, Bytes(log).subspan(1024))) == StreamFault::kNone);
    CHECK(reader.begin() == 1024);
    CHECK(reader.whole().size() == 600);
    FrameReader other(std::nullopt, 2048);
    CHECK(feed(other, frame_of(1024, {})) == StreamFault::kSegmentSize);
  }
}

TEST_CASE("a slave is in sync while it keeps pace, not only when it has everything") {
  const Millis timeout(3000);
  InSyncTracker in_sync;
  CHECK(in_sync.update(0, 1000, Millis(0), timeout) == TENON_PEER_CATCHING_UP);
  CHECK(in_sync.update(1000, 9000, Millis(5000), timeout) == TENON_PEER_CATCHING_UP);
  CHECK(in_sync.update(9000, 9500, Millis(6000), timeout) == TENON_PEER_IN_SYNC);
  CHECK(in_sync.update(9000, 9900, Millis(9000), timeout) == TENON_PEER_IN_SYNC);
  CHECK(in_sync.update(9000, 9900, Millis(9001), timeout) == TENON_PEER_CATCHING_UP);
  CHECK(in_sync.update(9900, 9900, Millis(20000), timeout) == TENON_PEER_IN_SYNC);
}

TEST_CASE("subnets and endpoints") {
  const auto within = [](const char* ip, const char* subnet) {
    return Subnet::parse(subnet).value().contains(Subnet::parse(ip).value().base);
  };
  CHECK(within("10.1.127.9", "10.1.0.0/17"));
  CHECK(!within("10.1.128.9", "10.1.0.0/17"));
  CHECK(within("::ffff:10.1.2.3", "10.1.2.3"));
  CHECK(!within("10.1.2.4", "10.1.2.3"));
  CHECK(within("fd12::1", "fd00::/8"));
  CHECK(!within("fd12::1", "0.0.0.0/0"));
  for (const char* bad : {"", "host", "10.1.2", "10.0.0.0/33", "10.0.0.0/", "::/129", "::/-1"}) {
    CHECK_MESSAGE(!Subnet::parse(bad), bad);
  }
  CHECK(tenon::HostPort::parse("[::1]:10912").value().host == "::1");
  CHECK(tenon::HostPort::parse("::1:10912").value().text() == "[::1]:10912");
  for (const char* bad : {"host", ":1", "host:", "host:0", "host:65536", "host:1x"}) {
    CHECK_MESSAGE(!tenon::HostPort::parse(bad), bad);
  }
}

}  // namespace
}  // namespace tenon::classic

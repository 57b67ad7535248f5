// Large appends, which go into the log by a system call rather than through its mapping.
#include "../../../support/store_harness.h"
#include "base/io.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <cstdint>
#include <fstream>
#include <random>
#include <string>

#include <sys/wait.h>
#include <unistd.h>

extern "C" const tenon_entry tenon_entry_store_file;

namespace tenon::test {
namespace {

constexpr std::int64_t kSegmentBytes = 16 << 20;
/// More than is ever reserved ahead of a log that has hardly grown.
constexpr std::size_t kLargeBody = std::size_t{3} << 20;

enum class Then : std::uint8_t { kNoSpace, kBroken, kKilled };
/// The disk takes so many more bytes other than zeros; negative: any number.
std::atomic<std::int64_t> g_room{-1};
std::atomic<Then> g_then{Then::kNoSpace};
std::atomic<std::size_t> g_written{0};

ssize_t limited_pwrite(int fd, const void* from, std::size_t bytes, off_t offset) {
  const bool erases = store_file::is_zero({static_cast<const std::uint8_t*>(from), bytes});
  if (::lseek(fd, 0, SEEK_END) == kSegmentBytes && g_room >= 0 &&
      (!erases || g_then == Then::kBroken)) {
    if (g_room == 0 && g_then == Then::kKilled) {
      ::_exit(0);
    }
    if (g_room == 0) {
      errno = g_then == Then::kBroken ? EIO : ENOSPC;
      return -1;
    }
    bytes = std::min(bytes, static_cast<std::size_t>(g_room.load()));
    g_room -= static_cast<std::int64_t>(bytes);
  }
  g_written += bytes;
  return store_file::system_io().pwrite(fd, from, bytes, offset);
}

int limited_populate(void* at, std::size_t bytes) {
  errno = EFAULT;
  return g_room == 0 ? -1 : store_file::system_io().populate(at, bytes);
}

struct LimitedDisk {
  LimitedDisk() {
    g_room = -1;
    g_then = Then::kNoSpace;
    g_written = 0;
    store_file::io().pwrite = limited_pwrite;
    store_file::io().populate = limited_populate;
  }
  ~LimitedDisk() { store_file::io() = store_file::system_io(); }
  LimitedDisk(const LimitedDisk&) = delete;
  LimitedDisk& operator=(const LimitedDisk&) = delete;
};

Message with_body(std::size_t bytes, char fill = 'b') {
  return {.body = std::string(bytes, fill)};
}

struct WrittenStore {
  explicit WrittenStore(const TempFolder& root)
      : host(root.path()),
        store(tenon_entry_store_file, "tenon.store.file", host) {
    host.set("commitlog_file", kSegmentBytes);
    REQUIRE_MESSAGE(store.start() == TENON_OK, store.error());
  }
  tenon_status append_raw(std::string_view bytes) {
    const auto* const at = reinterpret_cast<const std::uint8_t*>(bytes.data());
    const std::size_t half = bytes.size() / 2;
    const std::array<tenon_bytes, 2> pieces{{{at, half}, {at + half, bytes.size() - half}}};
    return store.table().append_raw(
        store.self(), store.log().end, pieces.data(), pieces.size(), nullptr);
  }

  FakeHost host;
  StoreInstance store;
};

/// Without the zeros at its end.
std::string first_segment(const TempFolder& root) {
  std::string bytes(kSegmentBytes, '\0');
  std::ifstream(root / "commitlog/00000000000000000000", std::ios::binary)
      .read(bytes.data(), kSegmentBytes);
  bytes.resize(bytes.find_last_not_of('\0') + 1);
  return bytes;
}

}  // namespace

TEST_SUITE("store_file/write") {
  TEST_CASE(
      "written and mapped appends mix, and a replica that gets them in any pieces has the same "
      "bytes") {
    const LimitedDisk disk;
    const TempFolder root;
    WrittenStore master(root);
    std::mt19937 random(7);  // NOLINT(cert-msc32-c, cert-msc51-cpp)
    std::int64_t count = 0;
    for (; master.store.log().end < 12 << 20; ++count) {
      const bool large = count / 200 % 2 == 0 && random() % 3 != 0;
      const Message m =
          with_body(large ? 20'000 + random() % 50'000 : 100, static_cast<char>('a' + count % 26));
      const tenon_append_result stored = master.store.append(m);
      REQUIRE(stored.queue_offset == count);
      REQUIRE(master.store.fetch(stored.phys, stored.bytes).find(m.body) != std::string::npos);
    }
    CHECK(g_written > std::size_t{4} << 20);

    std::string log = first_segment(root);
    log.resize(master.store.log().end);
    const TempFolder other;
    WrittenStore replica(other);
    g_written = 0;
    for (std::size_t at = 0; at < log.size();) {
      const std::string_view piece =
          std::string_view(log).substr(at, 1 + random() % (random() % 2 == 0 ? 6 : 90'000));
      REQUIRE(replica.append_raw(piece) == TENON_OK);
      at += piece.size();
    }
    CHECK(g_written > std::size_t{4} << 20);
    CHECK((first_segment(other) == first_segment(root)));
    CHECK(replica.host.arrived(static_cast<std::size_t>(count)));
  }

  TEST_CASE("small single sends go through the mapping, also if many share a call") {
    const LimitedDisk disk;
    const TempFolder root;
    WrittenStore it(root);
    while (it.store.log().end < 12 << 20) {
      REQUIRE(it.store.append(std::vector(100, with_body(1024))).back().status == TENON_OK);
    }
    CHECK(g_written < std::size_t{1} << 20);  // checksums and checkpoints
  }

  TEST_CASE("a write that meets a full disk leaves nothing behind the end of the log") {
    const LimitedDisk disk;
    const TempFolder root;
    WrittenStore it(root);
    REQUIRE(it.store.append(with_body(100)).status == TENON_OK);
    const std::string before = first_segment(root);
    g_room = 2 << 20;
    CHECK(it.store.append(with_body(kLargeBody)).status == TENON_FULL);
    CHECK(g_room == 0);
    CHECK((first_segment(root) == before));
    g_room = -1;
    CHECK(it.store.append(with_body(kLargeBody)).queue_offset == 1);
  }

  TEST_CASE("records that share a failed write take no offsets") {
    const LimitedDisk disk;
    const TempFolder root;
    WrittenStore it(root);
    REQUIRE(it.store.append(with_body(100)).status == TENON_OK);
    g_room = 100'000;
    const auto results = it.store.append(std::vector(400, with_body(30'000)));
    const auto stored = std::ranges::count(results, TENON_OK, &tenon_append_result::status);
    CHECK(results.back().status == TENON_FULL);
    CHECK(first_segment(root).size() <= it.store.log().end);
    g_room = -1;
    CHECK(it.store.append(with_body(100)).queue_offset == 1 + stored);
    CHECK(it.store.bounds("TopicTest", 0).max == 2 + stored);
  }

  TEST_CASE("a failed write that cannot be erased stops the store") {
    const LimitedDisk disk;
    const TempFolder root;
    WrittenStore it(root);
    REQUIRE(it.store.append(with_body(100)).status == TENON_OK);
    g_then = Then::kBroken;
    g_room = 50'000;
    CHECK(it.store.append(with_body(kLargeBody)).status == TENON_IO);
    CHECK(it.host.faulted() == TENON_IO);
    g_room = -1;
    CHECK(it.store.append(with_body(100)).status == TENON_IO);
  }

  TEST_CASE(
      "a process that is killed within a write, or before the length word, leaves no record") {
    const LimitedDisk disk;
    constexpr auto kRecordBytes = static_cast<std::int64_t>(kLargeBody) + 100;
    for (const std::int64_t room : {std::int64_t{4096}, kRecordBytes - 1, kRecordBytes}) {
      CAPTURE(room);
      const TempFolder root;
      const pid_t child = ::fork();
      if (child == 0) {
        WrittenStore it(root);
        it.store.append(with_body(100));
        g_then = Then::kKilled;
        g_room = room;
        it.store.append(with_body(kLargeBody));
        ::_exit(1);
      }
      int status = -1;
      ::waitpid(child, &status, 0);
      REQUIRE(status == 0);
      WrittenStore it(root);
      CHECK(it.store.log().end == 200);
      CHECK(first_segment(root).size() <= 200);
      CHECK(it.store.append(with_body(100)).queue_offset == 1);
    }
  }
}

}  // namespace tenon::test

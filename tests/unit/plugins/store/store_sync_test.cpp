// The way of an append to the disk when somebody waits for it.
#include "../../../support/wait_until.h"
#include "base/io.h"
#include "small_store.h"
#include "write/sync_pace.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <cstdint>
#include <set>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include <unistd.h>

namespace tenon::test {
namespace {

/// Counts what the store does to its log, and holds up or fails it. One at a time.
struct WatchedLogDisk {
  static constexpr std::int64_t kSegmentBytes = 32 << 20;
  static inline std::atomic<bool> frozen{false};
  static inline std::atomic<bool> sync_hangs{false};
  static inline std::atomic<bool> full{false};
  static inline std::atomic<int> waiting{0};
  static inline std::atomic<int> writes{0};
  static inline std::atomic<std::size_t> zeros{0};
  static inline std::atomic<int> populated{0};

  WatchedLogDisk() {
    frozen = sync_hangs = full = false;
    writes = populated = 0;
    zeros = 0;
    store_file::io().pwrite = write;
    store_file::io().populate = [](void* at, std::size_t bytes) {
      ++populated;
      return store_file::system_io().populate(at, bytes);
    };
    store_file::io().msync = [](void*, std::size_t, int) {
      wait_while(sync_hangs);
      return 0;
    };
  }
  ~WatchedLogDisk() { store_file::io() = store_file::system_io(); }
  WatchedLogDisk(const WatchedLogDisk&) = delete;
  WatchedLogDisk& operator=(const WatchedLogDisk&) = delete;

  static void wait_while(const std::atomic<bool>& condition) {
    if (condition) {
      ++waiting;
      wait_until([&] { return !condition; });
      --waiting;
    }
  }
  static ssize_t write(int fd, const void* from, std::size_t bytes, off_t offset) {
    if (::lseek(fd, 0, SEEK_END) == kSegmentBytes) {
      wait_while(frozen);
      if (full) {
        errno = ENOSPC;
        return -1;
      }
      if (store_file::is_zero({static_cast<const std::uint8_t*>(from), bytes})) {
        zeros += bytes;
      } else {
        ++writes;
      }
    }
    return store_file::system_io().pwrite(fd, from, bytes, offset);
  }
};

struct SyncingStore : WatchedLogDisk, SmallStore {
  explicit SyncingStore(const char* flush = "sync") {
    host.set("commitlog_file", kSegmentBytes);
    host.set("queue_file_bytes", 200'000);
    host.set("flush", std::string(flush));
    host.set("flush_interval", 10);
  }

  tenon_append_result append(std::size_t bytes, std::uint32_t flags = 0) {
    Message m{.body = std::string(bytes, static_cast<char>('a' + sent.size() % 26)),
              .flags = flags};
    const tenon_append_result result = store->append(m);
    if (result.status == TENON_OK) {
      sent.push_back(std::move(m.body));
    }
    return result;
  }
  tenon_status sync(std::uint32_t timeout_ms = 10'000) const {
    return store->table().flush_now(store->self(), TENON_NO_LIMIT, timeout_ms, nullptr);
  }
  /// From now on, appends stay in memory.
  void hold_flusher(std::atomic<bool>& by) {
    by = true;
    REQUIRE(append(100).status == TENON_OK);
    REQUIRE(wait_until([] { return waiting > 0; }));
  }
  std::string read_log(std::uint64_t phys, std::uint32_t bytes) const {
    tenon_view view{};
    tenon_hold hold{};
    REQUIRE(store->table().read_log(store->self(), phys, bytes, 0, &view, &hold, nullptr) ==
            TENON_OK);
    std::string read(reinterpret_cast<const char*>(view.ptr), view.len);
    hold.release(hold.owner, hold.id);
    return read;
  }
  void check_all_is_stored() {
    REQUIRE(sync() == TENON_OK);
    open();
    const std::vector<Entry> entries = store->entries("TopicTest", 0, 0);
    REQUIRE(entries.size() == sent.size());
    for (std::size_t i = 0; i < sent.size(); ++i) {
      REQUIRE(store->fetch(entries[i].phys, entries[i].bytes).find(sent[i]) != std::string::npos);
    }
  }

  std::vector<std::string> sent{};
};

constexpr std::uint64_t kSyncNs = 150'000;
constexpr std::uint64_t kTurnaroundNs = 50'000;

/// A stream of requests, or senders that each send again after their response.
struct SimulatedLoad {
  std::uint64_t every_ns = 0;
  std::uint64_t senders = 0;
};

std::uint64_t syncs_in_a_second(SimulatedLoad load) {
  constexpr std::uint64_t kSecond = 1'000'000'000;
  std::multiset<std::uint64_t> coming;
  for (std::uint64_t at = 0; load.every_ns > 0 && at < kSecond; at += load.every_ns) {
    coming.insert(at);
  }
  for (std::uint64_t i = 0; i < load.senders; ++i) {
    coming.insert(i * kTurnaroundNs);
  }
  store_file::SyncPace pace;
  std::uint64_t now = 0;
  std::uint64_t waiting = 0;
  const auto pass = [&](std::uint64_t ns) {
    for (now += ns; !coming.empty() && *coming.begin() <= now; coming.erase(coming.begin())) {
      pace.requested(*coming.begin());
      ++waiting;
    }
  };
  std::uint64_t syncs = 0;
  for (; !coming.empty() || waiting > 0; ++syncs) {
    pass(waiting == 0 ? *coming.begin() - now : 0);
    if (now >= kSecond) {
      break;
    }
    const std::uint64_t served = std::exchange(waiting, 0);
    pass(kSyncNs);
    for (std::uint64_t i = 0; load.senders > 0 && i < served; ++i) {
      coming.insert(now + (i + 1) * kTurnaroundNs);
    }
    if (const std::uint64_t pause = pace.pause_ns(now - kSyncNs, now, waiting > 0); pause > 0) {
      pass(pause);
      pace.paused(now - pause, now);
    }
  }
  return syncs;
}

}  // namespace

TEST_SUITE("store_file/sync") {
  TEST_CASE("appends that come during a sync share one write, and none goes through the mapping") {
    SyncingStore s;
    s.open();
    s.hold_flusher(s.sync_hangs);
    s.writes = 0;
    for (int i = 0; i < 50; ++i) {
      REQUIRE(s.append(1000).status == TENON_OK);
    }
    CHECK(s.writes == 0);
    s.sync_hangs = false;
    REQUIRE(s.sync() == TENON_OK);
    CHECK(s.writes == 2);  // the first length word comes last
    CHECK(s.populated == 0);
    s.check_all_is_stored();
  }

  TEST_CASE("under asynchronous flush, a record that is waited for is written too") {
    SyncingStore s("async");
    s.open();
    REQUIRE(s.append(3 << 20, TENON_RECORD_WANT_DURABLE).status ==
            TENON_OK);  // beyond the ready pages
    s.writes = 0;
    for (int i = 0; i < 500; ++i) {
      REQUIRE(s.append(1000, TENON_RECORD_WANT_DURABLE).status == TENON_OK);
    }
    CHECK(s.writes == 2 * 500);
    s.check_all_is_stored();
  }

  TEST_CASE("a replication reads and truncates what the flusher has not written yet") {
    SyncingStore s;
    s.open();
    s.hold_flusher(s.sync_hangs);
    const tenon_append_result read = s.append(1000);
    CHECK(s.read_log(read.phys, read.bytes).find(s.sent.back()) != std::string::npos);
    REQUIRE(s.append(1000).status == TENON_OK);
    REQUIRE(s.store->table().rebuild_counters(s.store->self(), nullptr) == TENON_OK);
    CHECK(s.append(1000).queue_offset == 3);
    const tenon_append_result cut = s.append(1000);
    s.sent.pop_back();
    const int before = s.writes;
    const std::jthread disk([&] {
      wait_until([&] { return s.writes > before; });
      s.sync_hangs = false;
    });
    REQUIRE(s.store->table().truncate(s.store->self(), cut.phys, 0, nullptr) == TENON_OK);
    CHECK(s.append(10).queue_offset == 4);
    s.check_all_is_stored();
  }

  TEST_CASE("a frozen disk holds up no append: they are kept at first, and then rejected") {
    SyncingStore s;
    s.open();
    REQUIRE(s.append(1000).status == TENON_OK);
    REQUIRE(s.sync() == TENON_OK);
    s.hold_flusher(s.frozen);
    tenon_status status = TENON_OK;
    for (int i = 0; i < 1000 && status == TENON_OK; ++i) {
      status = s.append(10'000).status;
    }
    CHECK(status == TENON_BUSY);
    CHECK(s.sent.size() > 10);
    CHECK(s.store->bounds("TopicTest", 0).max == 1);
    s.frozen = false;
    REQUIRE(s.sync() == TENON_OK);
    CHECK(s.append(2 << 20).status == TENON_OK);
    s.check_all_is_stored();
  }

  TEST_CASE("a write that finds no space in allocated blocks is tried again") {
    SyncingStore s;
    s.open();
    REQUIRE(s.append(1000).status == TENON_OK);
    s.full = true;
    REQUIRE(s.append(1000).status == TENON_OK);
    REQUIRE(wait_until([&] { return s.host.log_text().find("No space") != std::string::npos; }));
    CHECK(s.sync(1) == TENON_TIMEOUT);
    CHECK(s.append(5 << 20).status == TENON_FULL);
    CHECK(s.host.faulted() == TENON_OK);
    s.full = false;
    s.check_all_is_stored();
  }

  TEST_CASE("zeros are written ahead of small syncs, but not of large ones") {
    for (const std::size_t bytes : {std::size_t{20'000}, std::size_t{200'000}}) {
      CAPTURE(bytes);
      SyncingStore s;
      s.open();
      while (s.store->log().end < 8'000'000) {
        REQUIRE(s.append(bytes).status == TENON_OK);
        REQUIRE(s.sync() == TENON_OK);
      }
      CHECK((s.zeros > 1'000'000) == (bytes == 20'000));
      s.check_all_is_stored();
    }
  }

  TEST_CASE("a steady stream shares its syncs, and senders that wait for responses get no pauses") {
    CHECK(syncs_in_a_second({.every_ns = 100'000}) < 1100);
    CHECK(syncs_in_a_second({.every_ns = 2'000'000}) == 500);
    CHECK(syncs_in_a_second({.senders = 1}) == 1'000'000'000 / (kSyncNs + kTurnaroundNs));
    CHECK(syncs_in_a_second({.senders = 2}) > 1'000'000'000 / kSyncNs * 98 / 100);
  }

  TEST_CASE("a replica's copy is whole, in whatever pieces it comes between syncs and zeros") {
    SyncingStore s;
    s.open();
    for (int i = 0; i < 200; ++i) {
      REQUIRE(s.append(9000).status == TENON_OK);
    }
    const std::string log = s.read_log(0, 32 << 20);
    SmallStore replica;
    replica.host.set("commitlog_file", s.kSegmentBytes);
    replica.host.set("queue_file_bytes", 200'000);
    replica.host.set("flush", std::string("sync"));
    replica.open();
    for (std::size_t at = 0; at < log.size(); at += 7001) {
      const tenon_bytes piece{reinterpret_cast<const std::uint8_t*>(&log[at]),
                              std::min<std::size_t>(7001, log.size() - at)};
      REQUIRE(replica.store->table().append_raw(replica.store->self(), at, &piece, 1, nullptr) ==
              TENON_OK);
      REQUIRE(replica.host.reached(&tenon_progress::durable, at));
    }
    replica.open();
    std::string copy;
    for (const Entry& entry : replica.store->entries("TopicTest", 0, 0)) {
      copy += replica.store->fetch(entry.phys, entry.bytes);
    }
    CHECK((copy == log));
    CHECK(s.populated == 0);
  }
}

}  // namespace tenon::test

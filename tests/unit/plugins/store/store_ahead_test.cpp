// What is done ahead of a log that grows fast, and behind it, so that no append waits for the disk.
#include "../../../support/store_harness.h"
#include "../../../support/wait_until.h"
#include "base/io.h"
#include "log/commit_log.h"
#include "small_store.h"

#include "tenon/store_format/names.h"

#include <doctest/doctest.h>

#include <atomic>
#include <cerrno>
#include <filesystem>
#include <string>
#include <thread>

extern "C" const tenon_entry tenon_entry_store_file;

namespace tenon::test {
namespace {

constexpr std::uint64_t kLogFileBytes = 8u << 20;

/// Counts, and refuses to allocate. Around the store.
struct WatchedDisk {
  explicit WatchedDisk(std::uint64_t free) {
    free_bytes = free;
    looks = allocations = allocated = written_back = evicted = 0;
    appender = std::this_thread::get_id();
    store_file::io().statvfs = [](const char*, struct statvfs* out) {
      ++looks;
      out->f_frsize = 1;
      out->f_blocks = out->f_bfree = out->f_bavail = free_bytes;
      return 0;
    };
    store_file::io().fallocate = [](int, int, off_t, off_t bytes) {
      CHECK(std::this_thread::get_id() != appender);
      ++allocations;
      allocated += static_cast<std::uint64_t>(bytes);
      errno = ENOSPC;
      return -1;
    };
    store_file::io().start_writeback = [](int, off_t from, off_t bytes) {
      CHECK(std::this_thread::get_id() != appender);
      CHECK(bytes <= 1 << 20);
      CHECK(from + bytes <= kLogFileBytes);
      written_back += static_cast<std::uint64_t>(bytes);
    };
    store_file::io().evict = [](int, off_t, off_t bytes) {
      CHECK(bytes < kLogFileBytes);
      evicted += static_cast<std::uint64_t>(bytes);
    };
  }
  ~WatchedDisk() { store_file::io() = store_file::system_io(); }

  inline static std::thread::id appender{};
  inline static std::atomic<std::uint64_t> free_bytes{}, looks{}, allocations{}, allocated{},
      written_back{}, evicted{};
};

struct FastLog {
  explicit FastLog(std::uint64_t free_bytes = 1ull << 40)
      : disk(free_bytes) {
    host.mono_slowdown = 100;  // The log must count as fast on a slow machine too.
    host.set("commitlog_file", static_cast<std::int64_t>(kLogFileBytes));
    host.set("flush_interval", 60'000);
    host.set("queue_flush_interval", 60'000);  // the first manifest syncs the log too
    REQUIRE_MESSAGE(store.start() == TENON_OK, store.error());
  }
  template <class Seen>
  void append_until(Seen seen) {
    Message m;
    m.body = std::string(100'000, 'b');
    while (!seen()) {
      REQUIRE(store.append(m).status == TENON_OK);
      REQUIRE(store.log().end < 2ull << 30);
    }
  }

  WatchedDisk disk;
  TempFolder folder{};
  FakeHost host{folder.path()};
  StoreInstance store{tenon_entry_store_file, "tenon.store.file", host};
};

/// The sync of an index file takes until the end of this. Around the store's work.
struct SlowIndexSync {
  static constexpr std::size_t kFileBytes = 40 + 4 * 10 + 20 * 40;  // of SmallStore

  SlowIndexSync() {
    begun = ended = false;
    store_file::io().msync = [](void* at, std::size_t bytes, int flags) {
      if (bytes == kFileBytes) {
        begun = true;
        wait_until([] { return ended.load(); });
        ended = true;
      }
      return store_file::system_io().msync(at, bytes, flags);
    };
  }
  ~SlowIndexSync() { store_file::io() = store_file::system_io(); }

  inline static std::atomic<bool> begun{}, ended{};
};

TEST_SUITE("store_file/ahead") {
  TEST_CASE("pages go to the disk in small steps before a sync, and are not durable by that") {
    FastLog f;
    f.append_until([] { return WatchedDisk::written_back > 2 * kLogFileBytes; });
    CHECK(f.store.log().durable == 0);
  }

  TEST_CASE("blocks are asked for ahead, in one empty file at most, and a refusal fails nothing") {
    FastLog f;
    f.append_until([] { return WatchedDisk::allocations >= 6; });
    const auto files =
        std::ranges::distance(std::filesystem::directory_iterator(f.folder.path() / "commitlog"));
    CHECK(files <= f.store.log().end / kLogFileBytes + 2);
    CHECK(f.host.faulted() == TENON_OK);
  }

  TEST_CASE("a disk with little room keeps it") {
    FastLog f(100u << 20);
    f.append_until([] { return WatchedDisk::looks >= 6; });
    CHECK(f.disk.allocations == 0);
  }

  TEST_CASE("with plenty of room the blocks are a file ahead, where no append needs the lock") {
    constexpr std::uint64_t kLead = 1u << 20;
    for (const bool plenty : {true, false}) {
      const WatchedDisk disk(plenty ? 1ull << 40 : 32 * kLead);
      const TempFolder folder;
      store_file::CommitLog log;
      log.configure({.growing = {folder / "commitlog"}}, kLogFileBytes, false);
      std::thread([&] { log.allocate_ahead(kLead); }).join();
      CHECK(disk.allocated == (plenty ? kLogFileBytes + kLead : kLead));
    }
  }

  TEST_CASE("pages that come in bulk are read in order first, and a failed read fails nothing") {
    constexpr std::uint64_t kStep = 256u << 10;
    static std::uint64_t read_upto = 0;
    for (const bool in_bulk : {true, false}) {
      const WatchedDisk disk(1ull << 40);
      read_upto = 0;
      store_file::io().pread = [](int, void*, std::size_t bytes, off_t offset) -> ssize_t {
        CHECK(offset == read_upto);
        read_upto += bytes;
        errno = EIO;
        return -1;
      };
      const TempFolder folder;
      store_file::CommitLog log;
      log.configure({.growing = {folder / "commitlog"}}, kLogFileBytes, false);
      while (log.reserve_ahead(4 * kStep + 1, kStep, in_bulk).value()) {
      }
      CHECK(log.reserved() == 4 * kStep + 1);
      CHECK(read_upto == (in_bulk ? log.reserved() : 0));
    }
  }

  TEST_CASE("the pages of a deleted file go in steps, once no reader holds it") {
    const WatchedDisk disk(0);
    const TempFolder folder;
    store_file::FileSet files;
    files.configure(folder / "commitlog", kLogFileBytes);
    for (const std::uint64_t n : {0u, 1u, 2u}) {
      REQUIRE(files.ensure(n * kLogFileBytes).has_value());
    }
    store_file::FilePin reader = files.pin(0);
    REQUIRE(files.remove_first());
    CHECK(disk.evicted == 0);
    REQUIRE(files.remove_first());
    CHECK(disk.evicted == kLogFileBytes);
    reader = store_file::FilePin{};
    CHECK(files.reap() == 0);
    CHECK(disk.evicted == 2 * kLogFileBytes);
  }

  TEST_CASE("files are made ahead while a full index file goes to the disk") {
    const SlowIndexSync disk;
    SmallStore s;
    s.open();
    Message m;
    m.body = std::string(3'000, 'b');  // one in a file
    m.properties = properties_of({{"KEYS", "a b c d"}});
    for (int i = 1; i <= 200; ++i) {
      const tenon_append_result r = s.store->append(m);
      REQUIRE(r.status == TENON_OK);
      const auto next = s.root.path() / "commitlog" / store_format::file_name_of(r.phys + 4096);
      REQUIRE(wait_until([&] { return std::filesystem::exists(next) && (i < 10 || disk.begun); }));
    }
    CHECK_FALSE(disk.ended.exchange(true));
  }
}

}  // namespace
}  // namespace tenon::test

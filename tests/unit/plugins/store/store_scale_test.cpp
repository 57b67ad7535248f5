// More queues than a process may keep descriptors and mappings for, and than a disk syncs one by one.
#include "../../../support/fault_disk.h"
#include "../../../support/store_harness.h"
#include "base/io.h"
#include "queue/entries_ahead.h"
#include "queue/queue_table.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <string>
#include <thread>
#include <vector>

extern "C" const tenon_entry tenon_entry_store_file;

namespace tenon::test {
namespace {

namespace fs = std::filesystem;
using store_file::ConsumeQueue;
using store_file::QueueTable;
using store_file::Unit;

constexpr std::uint32_t kQueues = 100;

std::size_t open_descriptors() {
  const fs::directory_iterator all("/proc/self/fd");
  return static_cast<std::size_t>(std::distance(begin(all), end(all)));
}

ConsumeQueue& queue_of(QueueTable& table, std::uint32_t id) {
  tenon_queue handle = 0;
  return *table.find_or_create("TopicTest", id, handle);
}

Unit unit_of(std::int64_t round, std::uint32_t id) {
  return {static_cast<std::uint64_t>(round * kQueues + id) * 100, 100, id};
}

void put_all(QueueTable& table, std::int64_t round) {
  for (std::uint32_t id = 0; id < kQueues; ++id) {
    REQUIRE(queue_of(table, id).put({unit_of(round, id), round, 1, 1}).has_value());
  }
}

std::atomic<int> g_msyncs{0};
std::atomic<int> g_syncfs_calls{0};
std::atomic<int> g_syncfs_errno{0};

int counted_msync(void* at, std::size_t bytes, int flags) {
  ++g_msyncs;
  return store_file::system_io().msync(at, bytes, flags);
}
int counted_syncfs(int) {
  ++g_syncfs_calls;
  errno = g_syncfs_errno;
  return g_syncfs_errno == 0 ? 0 : -1;  // the machine's file system has other things to write
}

std::atomic<std::size_t> g_queue_opens{0};
std::atomic<bool> g_syncfs_hangs{false};

/// A table that may map no file, as most queues of a large store find it. It counts the files that it opens.
struct UnmappedTable {
  explicit UnmappedTable(std::uint64_t file_bytes = 6'000'000) {
    table.configure(root.path().string(), file_bytes, 0);
    table.mappings().reset(0);
    store_file::io().open = [](const char* path, int flags, mode_t mode) {
      ++g_queue_opens;
      return store_file::system_io().open(path, flags, mode);
    };
  }
  ~UnmappedTable() { store_file::io() = store_file::system_io(); }
  void fill(std::int64_t rounds) {
    for (std::int64_t round = 0; round < rounds; ++round) {
      put_all(table, round);
    }
    REQUIRE(table.write_before(TENON_NO_LIMIT));
    g_queue_opens = 0;
  }

  TempFolder root{};
  QueueTable table{};
};

struct CountedSyncs {
  CountedSyncs() {
    g_msyncs = g_syncfs_calls = g_syncfs_errno = 0;
    store_file::io().msync = counted_msync;
    store_file::io().syncfs = counted_syncfs;
    store_file::io().syncfs_reports_errors = true;
  }
  ~CountedSyncs() { store_file::io() = store_file::system_io(); }
};

}  // namespace

TEST_SUITE("store_file/scale") {
  TEST_CASE_FIXTURE(UnmappedTable, "a new entry and its readers open no file") {
    const std::size_t before = open_descriptors();
    fill(1);
    Unit units[20];
    for (std::int64_t round = 1; round < 20; ++round) {
      put_all(table, round);
      REQUIRE(queue_of(table, 7).read(round, units, 20).value() == 1);
      CHECK(units[0] == unit_of(round, 7));
    }
    CHECK(g_queue_opens == 0);
    REQUIRE(queue_of(table, 7).read(0, units, 20).value() == 20);  // from the file and the buffer
    CHECK(units[0] == unit_of(0, 7));
    CHECK(units[19] == unit_of(19, 7));
    CHECK(table.write_before(TENON_NO_LIMIT));
    CHECK(g_queue_opens == 1 + kQueues);
    CHECK(open_descriptors() == before);
  }

  TEST_CASE_FIXTURE(UnmappedTable, "beyond a few files, only those of busy queues are mapped") {
    using store_file::QueueMappings;
    table.mappings().reset(QueueMappings::kMost);
    for (std::uint32_t id = 0; id <= 300; ++id) {
      REQUIRE(queue_of(table, id).put({unit_of(0, id), 0}).has_value());
      CHECK(queue_of(table, id).unit_at(0).value()->unit == unit_of(0, id));
    }
    CHECK(table.mappings().count() == QueueMappings::kFew);
    g_queue_opens = 0;
    for (int i = 1; i <= 300; ++i) {
      CHECK(queue_of(table, 300).unit_at(0).value()->unit == unit_of(0, 300));
      if (i % 100 == 0) {
        table.mappings().sweep();
      }
    }
    CHECK(g_queue_opens < QueueMappings::kBusyReads);
    CHECK(table.mappings().count() == QueueMappings::kFew);
  }

  TEST_CASE_FIXTURE(UnmappedTable, "buffers are bounded without a writer and on a full disk") {
    fill(1);
    FaultDisk disk;
    disk.fail(FaultDisk::Call::kPwrite, ENOSPC);
    std::int64_t taken = kQueues;
    const auto put_until = [&](std::int64_t end) {
      for (; taken < end; ++taken) {
        const auto id = static_cast<std::uint32_t>(taken % kQueues);
        if (!queue_of(table, id).put({unit_of(taken / kQueues, id), taken / kQueues})) {
          break;
        }
      }
      CHECK(table.write_behind().bytes() < (13u << 20));
      return taken == end;
    };
    CHECK_FALSE(put_until(800'000));
    disk.heal();
    CHECK(put_until(800'000));
    for (std::int64_t round = 0; round < 8'000; ++round) {
      REQUIRE(queue_of(table, 50).unit_at(round).value()->unit == unit_of(round, 50));
    }
  }

  TEST_CASE("a reader gets whole entries while the queue is written and cut") {
    UnmappedTable t(200);
    SUBCASE("with pread") {}
    SUBCASE("through mappings") {
      t.table.mappings().reset(1000);
    }
    ConsumeQueue& queue = queue_of(t.table, 0);
    std::atomic<int> wrong{0};
    {
      const std::jthread writer([&](const std::stop_token& stop) {
        while (!stop.stop_requested()) {
          wrong += t.table.write_behind().write_first(1) ? 0 : 1;
        }
      });
      const std::jthread reader([&](const std::stop_token& stop) {
        for (Unit units[8]; !stop.stop_requested();) {
          std::int64_t offset = queue.max_offset() - 8;
          const auto got = queue.read(offset, units, 8);
          wrong += got ? 0 : 1;
          for (const Unit& unit : std::span(units, got ? got.value() : 0)) {
            wrong += unit == unit_of(offset++, 0) ? 0 : 1;
          }
        }
      });
      for (int i = 1; i <= 20'000; ++i) {
        const std::int64_t end = queue.max_offset();
        REQUIRE((i % 20 == 0 ? queue.cut_units(end - 18) : queue.put({unit_of(end, 0), end}))
                    .has_value());
      }
    }
    CHECK(wrong == 0);
    REQUIRE(queue.files().write().has_value());
    for (std::int64_t offset = 0; offset < 1'000; ++offset) {
      REQUIRE(queue.unit_at(offset).value()->unit == unit_of(offset, 0));
    }
  }

  TEST_CASE_FIXTURE(UnmappedTable, "retention reads a queue once, and not at all for its ends") {
    fill(1'000);
    const auto opens_for = [&](std::int64_t round) {
      table.for_each([&](ConsumeQueue& queue) {
        REQUIRE(queue.correct_min(unit_of(round, 0).phys).has_value());
        CHECK(queue.min_offset() == round);
      });
      return g_queue_opens.exchange(0);
    };
    CHECK(opens_for(100) == kQueues);
    CHECK(opens_for(100) == 0);
    CHECK(opens_for(777) <= 8 * kQueues);
    CHECK(opens_for(1'000) == 0);
  }

  TEST_CASE_FIXTURE(UnmappedTable, "the scrub reads many entries at a time, and misses no damage") {
    fill(100);
    std::fstream(queue_of(table, 7).files().path_of(0), std::ios::in | std::ios::out)
            .seekp(50 * 20 + 12)
        << 'x';
    store_file::EntriesAhead ahead;
    for (std::int64_t round = 0; round < 100; ++round) {
      for (std::uint32_t id = 0; id < kQueues; ++id) {
        REQUIRE(ahead.confirms(queue_of(table, id), {unit_of(round, id), round}) ==
                (round != 50 || id != 7));
      }
    }
    CHECK(g_queue_opens < 5 * kQueues);
  }

  TEST_CASE("the log is synced while a sync of the queues hangs") {
    const CountedSyncs syncs;
    g_syncfs_hangs = true;
    store_file::io().syncfs = [](int) {
      ++g_syncfs_calls;
      g_syncfs_hangs.wait(true);
      return 0;
    };
    TempFolder root;
    FakeHost host(root.path());
    host.set("queue_flush_interval", 100);
    host.set("queue_flush_thorough", 100);
    StoreInstance store(tenon_entry_store_file, "tenon.store.file", host);
    REQUIRE_MESSAGE(store.start() == TENON_OK, store.error());
    Message m;
    for (std::uint32_t i = 0; g_syncfs_calls == 0 && i < 100'000; ++i) {
      m.queue_id = i % kQueues;
      CHECK(store.append(m).status == TENON_OK);
      std::this_thread::sleep_for(std::chrono::microseconds(50));
    }
    CHECK(g_syncfs_calls == 1);
    CHECK(store.append(m).status == TENON_OK);
    CHECK(store.table().flush_now(store.self(), TENON_NO_LIMIT, 20'000, nullptr) == TENON_OK);
    g_syncfs_hangs = false;
    g_syncfs_hangs.notify_all();
  }

  TEST_CASE("a start that ends while it makes the queues of a foreign log leaves none short") {
    TempFolder root;
    FakeHost host(root.path());
    host.set("commitlog_file", 8192);
    StoreInstance store(tenon_entry_store_file, "tenon.store.file", host);
    REQUIRE_MESSAGE(store.start() == TENON_OK, store.error());
    for (std::uint32_t i = 0; i < 64; ++i) {  // a segment for each queue
      REQUIRE(store.append({.queue_id = i / 8, .body = std::string(900, 'x')}).status == TENON_OK);
    }
    store.stop();
    fs::remove_all(root / "consumequeue");
    fs::resize_file(root / "checkpoint", 24);  // RocketMQ's three times
    {
      FaultDisk disk;
      disk.fail(FaultDisk::Call::kOpen, EIO, "consumequeue/TopicTest/6");
      REQUIRE(store.start() == TENON_IO);
    }
    REQUIRE_MESSAGE(store.start() == TENON_OK, store.error());
    for (std::uint32_t id = 0; id < 8; ++id) {
      CHECK(store.bounds("TopicTest", id).max == 8);
    }
  }

  TEST_CASE("a queue that cannot be opened now keeps its minimum and what it has to write") {
    UnmappedTable t(200);  // 10 units in a file
    ConsumeQueue& queue = queue_of(t.table, 0);
    for (std::int64_t i = 0; i < 25; ++i) {
      REQUIRE(queue.put({unit_of(i, 0), i}).has_value());
    }
    FaultDisk disk;
    disk.fail(FaultDisk::Call::kOpen, EMFILE);
    CHECK_FALSE(queue.files().write().has_value());
    CHECK_FALSE(queue.files().sync().value());
    CHECK_FALSE(queue.files().is_synced());
    CHECK(queue.correct_min(unit_of(5, 0).phys).error().code == Errc::kIo);
    CHECK(queue.min_offset() == 0);
    Unit unit;
    CHECK(queue.read(0, &unit, 1).error().code == Errc::kIo);
    disk.heal();
    CHECK(t.table.write_behind().write_first(0).has_value());
    CHECK(queue.files().sync().value());
    CHECK(queue.files().is_synced());
    CHECK(queue.correct_min(unit_of(5, 0).phys).has_value());
    CHECK(queue.min_offset() == 5);
  }

  TEST_CASE("a queue file that ends with filler is alive as long as a message before that is") {
    TempFolder root;
    QueueTable table;
    table.configure(root.path().string(), 200, 0);
    ConsumeQueue& queue = queue_of(table, 0);
    for (const std::int64_t offset : {0, 1, 2, 12, 13}) {  // 3 to 11 are filler
      REQUIRE(queue.put({unit_of(offset, 0), offset}).has_value());
    }
    REQUIRE(queue.files().write().has_value());
    CHECK(queue.remove_expired(unit_of(2, 0).phys) == 0);
    CHECK(queue.remove_expired(unit_of(2, 0).phys + 1) == 1);
    CHECK(queue.files().first_base() == 200);
  }

  TEST_CASE("a cut between the sync of many queues and its mark takes the mark back") {
    TempFolder root;
    QueueTable table;
    table.configure(root.path().string(), 4000, 0);
    put_all(table, 0);
    put_all(table, 1);
    ConsumeQueue& queue = queue_of(table, 0);
    REQUIRE(queue.files().write().has_value());
    const auto written = queue.files().written();
    REQUIRE(queue.cut_units(1).has_value());
    REQUIRE(queue.put({{99'999, 100, 5}, 1}).has_value());
    REQUIRE(queue.files().write().has_value());
    queue.files().mark_synced(written);
    CHECK_FALSE(queue.files().is_synced());
    queue.files().mark_synced(queue.files().written());
    CHECK(queue.files().is_synced());
  }

  TEST_CASE("of 10 000 topics with 8 queues each only queues with messages have files") {
    constexpr std::uint32_t kTopics = 10'000;
    constexpr std::uint32_t kQueuesOfTopic = 8;
    TempFolder root;
    FakeHost host(root.path());
    StoreInstance store(tenon_entry_store_file, "tenon.store.file", host);
    REQUIRE_MESSAGE(store.start() == TENON_OK, store.error());
    const std::size_t before = open_descriptors();
    std::size_t opened = 0;
    for (std::uint32_t i = 0; i < kTopics; ++i) {
      const std::string topic = "Topic" + std::to_string(i);
      for (std::uint32_t id = 0; id < kQueuesOfTopic; ++id) {
        opened += store.queue(topic, id, true) != 0 ? 1 : 0;
      }
    }
    CHECK(opened == kTopics * kQueuesOfTopic);
    Message m;
    m.topic = "Topic7";
    m.queue_id = 3;
    REQUIRE(store.append(m).status == TENON_OK);
    CHECK(open_descriptors() < before + 10);  // the log's own
    const auto files = [&] {
      std::vector<std::string> found;
      for (const auto& e : fs::recursive_directory_iterator(root.path() / "consumequeue")) {
        if (!e.is_directory() || fs::is_empty(e)) {
          found.push_back(fs::relative(e.path(), root.path()).string());
        }
      }
      return found;
    };
    const std::vector<std::string> only{"consumequeue/Topic7/3/00000000000000000000"};
    CHECK(files() == only);
    store.stop();
    CHECK(files() == only);
    REQUIRE_MESSAGE(store.start() == TENON_OK, store.error());
    CHECK(store.recovered().queues == 1);
  }

  TEST_CASE("a start after a clean stop reads the last file, if no queue lost an entry since") {
    constexpr int kMessages = 42;  // 8 in a file
    TempFolder root;
    FakeHost host(root.path());
    host.set("commitlog_file", 8192);
    const auto open_and_stop = [&](int append) {
      StoreInstance store(tenon_entry_store_file, "tenon.store.file", host);
      REQUIRE_MESSAGE(store.start() == TENON_OK, store.error());
      for (int i = 0; i < append; ++i) {
        Message m;
        m.body = std::string(900, 'x');
        REQUIRE(store.append(m).status == TENON_OK);
      }
      CHECK(store.bounds("TopicTest", 0).max == kMessages);
      store.stop();
      const std::string log = host.log_text();
      return std::stoi(log.substr(log.rfind("scanned_records=") + 16));
    };
    CHECK(open_and_stop(kMessages) == 0);
    CHECK(open_and_stop(0) == kMessages % 8);
    int expected = 2 * 8 + kMessages % 8;
    SUBCASE("its queue is gone") {
      fs::remove_all(root / "consumequeue");
      expected = kMessages;
    }
    SUBCASE("somebody else wrote the checkpoint") {
      std::fstream file(root / "checkpoint", std::ios::in | std::ios::out | std::ios::binary);
      file.seekp(4048);
      file << std::string(16, '\0');
    }
    CHECK(open_and_stop(0) == expected);
    CHECK(open_and_stop(0) == kMessages % 8);
  }

  TEST_CASE("very many queues are written by one sync of the file system at a stop") {
    const CountedSyncs syncs;
    SUBCASE("which works") {}
    SUBCASE("which fails: one by one then") {
      g_syncfs_errno = EIO;
    }
    SUBCASE("which would not tell of a failure, as before Linux 5.8: one by one too") {
      for (const char* release : {"5.8.0", "5.10.0-33-amd64", "6.1"}) {
        CHECK(store_file::syncfs_reports_errors_in(release));
      }
      CHECK_FALSE(store_file::syncfs_reports_errors_in("5.4.0-216-generic"));
      store_file::io().syncfs_reports_errors =
          store_file::syncfs_reports_errors_in("4.18.0-553.el8");
    }
    const bool one_by_one = g_syncfs_errno != 0 || !store_file::io().syncfs_reports_errors;
    TempFolder root;
    FakeHost host(root.path());
    {
      StoreInstance store(tenon_entry_store_file, "tenon.store.file", host);
      REQUIRE_MESSAGE(store.start() == TENON_OK, store.error());
      for (std::uint32_t id = 0; id < kQueues; ++id) {
        Message m;
        m.queue_id = id;
        REQUIRE(store.append(m).status == TENON_OK);
      }
      const int before = g_msyncs;
      store.stop();
      CHECK(g_syncfs_calls == 1);
      CHECK((g_msyncs - before >= static_cast<int>(kQueues)) == one_by_one);
    }
    CHECK_FALSE(fs::exists(root / "abort"));
    StoreInstance again(tenon_entry_store_file, "tenon.store.file", host);
    REQUIRE_MESSAGE(again.start() == TENON_OK, again.error());
    CHECK(again.recovered().queues == kQueues);
    CHECK(again.bounds("TopicTest", kQueues - 1).max == 1);
  }
}

}  // namespace tenon::test

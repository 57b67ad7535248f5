// More queues than a process may keep descriptors and mappings for, and than a disk syncs one by one.
#include "../../../support/fault_disk.h"
#include "../../../support/store_harness.h"
#include "io.h"
#include "queue_table.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <string>
#include <vector>

extern "C" const tenon_entry tenon_entry_store_file;

namespace tenon::test {
namespace {

namespace fs = std::filesystem;
using store_file::ConsumeQueue;
using store_file::Flushed;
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
    REQUIRE(queue_of(table, id).put({unit_of(round, id), round}).has_value());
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

struct CountedSyncs {
  CountedSyncs() {
    g_msyncs = g_syncfs_calls = g_syncfs_errno = 0;
    store_file::io().msync = counted_msync;
    store_file::io().syncfs = counted_syncfs;
  }
  ~CountedSyncs() { store_file::io() = store_file::system_io(); }
};

}  // namespace

TEST_SUITE("store_file/scale") {
  TEST_CASE("queues keep no descriptor, and mappings that nobody uses go") {
    TempFolder root;
    QueueTable table;
    table.configure(root.path().string(), 4000, 0);
    table.limit_mappings(20);
    const std::size_t before = open_descriptors();
    put_all(table, 0);
    CHECK(open_descriptors() == before);
    CHECK(table.mappings() == kQueues);
    CHECK(table.has_many_mappings());
    table.unmap_some(kQueues);  // all were used lately: only the second look finds them unused
    CHECK(table.mappings() == kQueues);
    table.unmap_some(kQueues);
    CHECK(table.mappings() == 15);
    CHECK_FALSE(table.has_many_mappings());

    put_all(table, 1);
    for (std::uint32_t id = 0; id < kQueues; ++id) {
      Unit units[2];
      REQUIRE(queue_of(table, id).read(0, units, 2).value() == 2);
      CHECK(units[0].phys == unit_of(0, id).phys);
      CHECK(units[1].phys == unit_of(1, id).phys);
    }
  }

  TEST_CASE("a file that a reader holds stays mapped") {
    TempFolder root;
    QueueTable table;
    table.configure(root.path().string(), 4000, 0);
    table.limit_mappings(1);
    put_all(table, 0);
    const std::uint8_t* at = nullptr;
    const auto pin = queue_of(table, 7).pin_unit(0, at);
    table.unmap_some(2 * kQueues + 1);
    CHECK(table.mappings() == 1);
    CHECK(store_file::load_unit(at).phys == unit_of(0, 7).phys);
  }

  TEST_CASE("a queue is cut although a reader holds a file that goes") {
    const TempFolder root;
    QueueTable table;
    table.configure(root.path(), 200, 0);
    ConsumeQueue& queue = queue_of(table, 0);
    for (std::int64_t offset = 0; offset < 15; ++offset) {
      REQUIRE(queue.put({{static_cast<std::uint64_t>(offset) * 100, 100, 0}, offset}).has_value());
    }
    const std::uint8_t* at = nullptr;
    const auto held = queue.pin_unit(12, at);
    REQUIRE(queue.truncate(300).has_value());
    CHECK(queue.max_offset() == 3);
    CHECK(queue.files().count() == 1);
    CHECK(store_format::load_unit(at).phys == 1200);
  }

  TEST_CASE("what was not written yet is still written after its mapping went") {
    const CountedSyncs syncs;
    TempFolder root;
    QueueTable table;
    table.configure(root.path().string(), 4000, 0);
    table.limit_mappings(0);
    put_all(table, 0);
    table.unmap_some(2 * kQueues);
    CHECK(table.mappings() == 0);
    CHECK(queue_of(table, 3).flush(0).value() == Flushed::kAll);
    CHECK(g_msyncs == 1);
    CHECK(queue_of(table, 3).flush(0).value() == Flushed::kNothing);
  }

  TEST_CASE("a queue that cannot be mapped now keeps its minimum and what it has to write") {
    TempFolder root;
    QueueTable table;
    table.configure(root.path().string(), 200, 0);  // 10 units in a file
    table.limit_mappings(0);
    ConsumeQueue& queue = queue_of(table, 0);
    for (std::int64_t i = 0; i < 25; ++i) {
      REQUIRE(queue.put({unit_of(i, 0), i}).has_value());
    }
    table.unmap_some(2);
    REQUIRE(table.mappings() == 0);
    {
      FaultDisk disk;
      disk.fail(FaultDisk::Call::kOpen, EMFILE);
      CHECK(queue.flush(0).value() == Flushed::kPart);
      CHECK(queue.unflushed(0).end == 25 * 20);
      CHECK(queue.correct_min(unit_of(5, 0).phys).error().code == Errc::kIo);
      CHECK(queue.min_offset() == 0);
      Unit unit;
      CHECK(queue.read(3, &unit, 1).error().code == Errc::kIo);
      disk.heal();
      CHECK(queue.flush(0).value() == Flushed::kAll);
      CHECK(queue.unflushed(0).end == 0);
      CHECK(queue.correct_min(unit_of(5, 0).phys).has_value());
      CHECK(queue.min_offset() == 5);
    }
  }

  TEST_CASE("a queue file that ends with filler is alive as long as a message before that is") {
    TempFolder root;
    QueueTable table;
    table.configure(root.path().string(), 200, 0);
    ConsumeQueue& queue = queue_of(table, 0);
    for (const std::int64_t offset : {0, 1, 2, 12, 13}) {  // 3 to 11 are filler
      REQUIRE(queue.put({unit_of(offset, 0), offset}).has_value());
    }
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
    const auto written = queue.unflushed(0);
    REQUIRE(queue.cut_units(1).has_value());
    REQUIRE(queue.put({{99'999, 100, 5}, 1}).has_value());
    queue.mark_flushed(written);
    CHECK(queue.unflushed(0).end == 40);
    queue.mark_flushed(queue.unflushed(0));
    CHECK(queue.unflushed(0).end == 0);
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
      CHECK((g_msyncs - before >= static_cast<int>(kQueues)) == (g_syncfs_errno != 0));
    }
    CHECK_FALSE(fs::exists(root / "abort"));
    StoreInstance again(tenon_entry_store_file, "tenon.store.file", host);
    REQUIRE_MESSAGE(again.start() == TENON_OK, again.error());
    CHECK(again.recovered().queues == kQueues);
    CHECK(again.bounds("TopicTest", kQueues - 1).max == 1);
  }
}

}  // namespace tenon::test

// Every system call of the file store fails once: nothing is acknowledged that is not there, what can
// be tried again is, and what cannot stops the store (spec: store §2.1, §9).
#include "../../../support/fault_disk.h"
#include "../../../support/store_harness.h"
#include "../../../support/wait_until.h"

#include <doctest/doctest.h>

#include <cerrno>
#include <filesystem>
#include <string>
#include <vector>

extern "C" const tenon_entry tenon_entry_store_file;

namespace tenon::test {
namespace {

namespace fs = std::filesystem;
using Call = FaultDisk::Call;

struct Broken {
  Broken() {
    host.set("commitlog_file", 8192);
    host.set("queue_flush_interval", 10);
    host.set("queue_flush_least_pages", 0);
    host.set("queue_flush_thorough", 10);
    host.set("index_slots", 10);
    host.set("index_items", 20);
  }
  Message message(std::uint32_t queue = 0, std::size_t bytes = 1000) {
    Message m;
    m.queue_id = queue;
    m.properties = properties_of({{"KEYS", "k" + std::to_string(++count)}});
    m.body = std::string(bytes - 91 - m.topic.size() - m.properties.size(), 'b');
    return m;
  }
  FaultDisk disk{};
  TempFolder root{};
  FakeHost host{root.path()};
  StoreInstance store{tenon_entry_store_file, "tenon.store.file", host};
  int count = 0;
};

/// Appends until the log needs its next file.
tenon_append_result fill_file(Broken& b) {
  tenon_append_result r{};
  do {
    r = b.store.append(b.message());
  } while (r.status == TENON_OK && r.phys + r.bytes < 20 * 8192);
  return r;
}

}  // namespace

TEST_SUITE("store_file/io") {
  TEST_CASE("the disk fails in a sync of the log: no acknowledgement, the gate is shut for good") {
    Broken b;
    b.host.set("flush", std::string("sync"));
    REQUIRE_MESSAGE(b.store.start() == TENON_OK, b.store.error());
    b.store.append(b.message());
    REQUIRE(b.store.table().flush_now(b.store.self(), 1000, 10'000, nullptr) == TENON_OK);
    for (const int error : {EIO, ENOSPC}) {
      CAPTURE(error);
      b.disk.fail(Call::kMsync, error, "commitlog");
    }
    const auto r = b.store.append(b.message());
    CHECK(b.store.table().flush_now(b.store.self(), r.phys + r.bytes, 10'000, nullptr) == TENON_IO);
    CHECK(wait_until([&] { return b.host.faulted() == TENON_IO; }));
    b.disk.heal();
    CHECK(b.store.append(b.message()).status == TENON_IO);
    CHECK(b.store.table().flush_now(b.store.self(), r.phys + r.bytes, 10, nullptr) == TENON_IO);
    CHECK(b.store.log().durable == 1000);
    CHECK((b.store.log().health & TENON_HEALTH_NOT_WRITABLE) != 0);
  }

  TEST_CASE("the disk fails in the background flush: the host is told without anybody waiting") {
    Broken b;
    b.host.set("flush_interval", 5);
    b.host.set("flush_least_pages", 0);
    REQUIRE_MESSAGE(b.store.start() == TENON_OK, b.store.error());
    b.disk.fail(Call::kMsync, EIO, "commitlog");
    b.store.append(b.message());
    CHECK(wait_until([&] { return b.host.faulted() == TENON_IO; }));
    CHECK(b.store.append(b.message()).status == TENON_IO);
  }

  TEST_CASE("a log that grows fast gets a checkpoint before the time for one has come") {
    Broken b;
    b.host.set("queue_flush_thorough", 3'600'000);
    b.host.set("checkpoint_every", 4000);
    REQUIRE_MESSAGE(b.store.start() == TENON_OK, b.store.error());
    for (std::int64_t store_ms = 1; store_ms <= 12; ++store_ms) {
      Message m = b.message(0, 1010);
      m.store_ms = store_ms;
      REQUIRE(b.store.append(m).status == TENON_OK);
      CHECK(wait_until([&] { return checkpoint_of(b.root.path()).logics_ms == store_ms / 4 * 4; }));
    }
  }

  TEST_CASE("the disk fails in a flush of a consume queue: the same") {
    Broken b;
    REQUIRE_MESSAGE(b.store.start() == TENON_OK, b.store.error());
    b.disk.fail(Call::kMsync, EIO, "consumequeue");
    b.store.append(b.message());
    CHECK(wait_until([&] { return b.host.faulted() == TENON_IO; }));
    CHECK(b.store.append(b.message()).status == TENON_IO);
    b.store.stop();
    CHECK(fs::exists(b.root.path() / "abort"));  // the next start looks closely
  }

  // Trap: an offset that moves here is one at which a consumer goes on behind the messages.
  TEST_CASE("a queue file that cannot be read is an error for its readers, not a gap") {
    Broken b;
    b.host.set("queue_file_bytes", 160);  // 8 units
    REQUIRE_MESSAGE(b.store.start() == TENON_OK, b.store.error());
    for (int i = 0; i < 128; ++i) {
      b.host.fixed_wall_ms = 1'700'000'000'000 + i;
      REQUIRE(b.store.append(b.message()).status == TENON_OK);
    }
    b.store.stop();
    REQUIRE_MESSAGE(b.store.start() == TENON_OK, b.store.error());  // maps what it looks at
    const tenon_queue queue = b.store.queue("TopicTest", 0);
    tenon_index_entry entries[32];
    std::size_t n = 0;
    std::int64_t next = 0;
    const auto read = [&](std::int64_t from) {
      return b.store.table().index_read(
          b.store.self(), queue, from, entries, sizeof entries[0], 32, &n, &next, nullptr);
    };
    for (const Call call : {Call::kOpen, Call::kPread}) {
      const std::int64_t from = call == Call::kOpen ? 24 : 40;
      CAPTURE(from);
      b.disk.fail(call, call == Call::kOpen ? EMFILE : EIO, "consumequeue");
      b.disk.fail(Call::kMmap, ENOMEM, "consumequeue");
      CHECK(read(from) == TENON_IO);
      CHECK(n == 0);
      CHECK(next == from);
      CHECK_FALSE(b.store.time_of("TopicTest", 0, from));
      CHECK(b.store.call_status == TENON_IO);
      CHECK_FALSE(b.store.offset_by_time("TopicTest", 0, 1'700'000'000'000 + from));
      CHECK(b.store.call_status == TENON_IO);
      CHECK(b.host.log_text().find("consume queue cannot be read") != std::string::npos);
      b.disk.heal();
      CHECK(read(from) == TENON_OK);
      CHECK(n == 8);
      CHECK(next == from + 8);
      CHECK(b.store.offset_by_time("TopicTest", 0, 1'700'000'000'000 + from) == from);
    }
  }

  TEST_CASE("the name of a new log file does not reach the disk: nothing in it is durable") {
    Broken b;
    b.host.set("flush", std::string("sync"));
    REQUIRE_MESSAGE(b.store.start() == TENON_OK, b.store.error());
    const auto flush = [&](std::uint32_t ms) {
      return b.store.table().flush_now(b.store.self(), b.store.log().end, ms, nullptr);
    };
    SUBCASE("the file system cannot: that is all there is") {
      b.disk.fail(Call::kSyncNames, EINVAL, "commitlog");
      b.store.append(b.message());
      CHECK(flush(10'000) == TENON_OK);
    }
    SUBCASE("the disk fails: the store stops") {
      b.disk.fail(Call::kSyncNames, EIO, "commitlog");
      b.store.append(b.message());
      CHECK(flush(10'000) == TENON_IO);
      CHECK(b.host.faulted() == TENON_IO);
      CHECK(b.store.log().durable == 0);
    }
    SUBCASE("no descriptor is left: it is tried again") {
      b.disk.fail(Call::kSyncNames, EMFILE, "commitlog");
      b.store.append(b.message());
      b.store.table().request_flush(b.store.self(), 1000);
      CHECK(wait_until([&] { return b.disk.failures() > 1; }));
      CHECK(b.store.log().durable == 0);
      CHECK(b.host.faulted() == TENON_OK);
      b.disk.heal();
      CHECK(flush(10'000) == TENON_OK);
      CHECK(b.store.log().durable == 1000);
    }
  }

  TEST_CASE(
      "the disk fails in the sync of a full index file: the store stops, the file is rebuilt") {
    Broken b;
    REQUIRE_MESSAGE(b.store.start() == TENON_OK, b.store.error());
    for (int i = 0; i < 19; ++i) {
      b.store.append(b.message());
    }
    CHECK(b.store.query("TopicTest", "k19").size() == 1);
    b.disk.fail(Call::kMsync, EIO, "/index/");
    b.store.append(b.message());
    CHECK(wait_until([&] { return b.host.faulted() == TENON_IO; }));
    b.disk.heal();  // the next sync would succeed, without the lost pages
    b.store.stop();
    CHECK(fs::exists(b.root.path() / "abort"));
    const auto files = fs::directory_iterator(b.root.path() / "index");
    CHECK(std::distance(begin(files), end(files)) == 2);
    REQUIRE_MESSAGE(b.store.start() == TENON_OK, b.store.error());
    CHECK(b.host.log_text().find("index file is rebuilt") != std::string::npos);
    for (int i = 1; i <= 20; ++i) {
      CHECK(b.store.query("TopicTest", "k" + std::to_string(i)).size() == 1);
    }
  }

  TEST_CASE("the disk fails in the last sync of a stop: the next start recovers") {
    Broken b;
    REQUIRE_MESSAGE(b.store.start() == TENON_OK, b.store.error());
    b.store.append(b.message());
    b.disk.fail(Call::kMsync, EIO, "commitlog");
    b.store.stop();
    CHECK(fs::exists(b.root.path() / "abort"));
    b.disk.heal();
    REQUIRE_MESSAGE(b.store.start() == TENON_OK, b.store.error());
    CHECK(b.store.recovered().was_abnormal == 1);
    CHECK(b.store.bounds("TopicTest", 0).max == 1);
  }

  TEST_CASE("the log has more files than the process may have descriptors: a start says so") {
    Broken b;
    REQUIRE_MESSAGE(b.store.start() == TENON_OK, b.store.error());
    std::uint64_t end = 0;
    while (end < 3 * 8192) {
      const tenon_append_result r = b.store.append(b.message());
      REQUIRE(r.status == TENON_OK);
      end = r.phys + r.bytes;
    }
    b.store.stop();
    b.disk.fail(Call::kOpen, EMFILE, "commitlog/00000000000000016384");
    CHECK(b.store.start() == TENON_IO);
    CHECK_MESSAGE(b.store.error().find("00016384: Too many open files") != std::string::npos,
                  b.store.error());
    CHECK(b.store.error().find("ulimit -n") != std::string::npos);
    b.disk.heal();
    REQUIRE_MESSAGE(b.store.start() == TENON_OK, b.store.error());
    CHECK(b.store.log().end == end);
  }

  TEST_CASE("the next log file cannot be made: refused, nothing moved, good again afterwards") {
    struct Case {
      Call call;
      int error;
      tenon_status status;
    };
    const Case cases[] = {{Call::kOpen, EMFILE, TENON_IO},
                          {Call::kOpen, EIO, TENON_IO},
                          {Call::kFtruncate, ENOSPC, TENON_FULL},
                          {Call::kFtruncate, EIO, TENON_IO},
                          {Call::kMmap, ENOMEM, TENON_IO},
                          {Call::kPopulate, EFAULT, TENON_FULL},
                          {Call::kPopulate, ENOSPC, TENON_FULL},
                          {Call::kPopulate, EIO, TENON_IO}};
    for (const Case& c : cases) {
      CAPTURE(static_cast<int>(c.call));
      CAPTURE(c.error);
      Broken b;
      REQUIRE_MESSAGE(b.store.start() == TENON_OK, b.store.error());
      REQUIRE(b.store.append(b.message()).status == TENON_OK);
      b.disk.fail(c.call, c.error, "commitlog");
      const auto refused = fill_file(b);
      CHECK(refused.status == c.status);
      const auto before = b.store.log();
      CHECK(b.store.append(b.message()).status == c.status);
      CHECK(b.store.log().end == before.end);
      CHECK(b.host.faulted() == TENON_OK);  // nothing is lost: no reason to end
      const std::int64_t max = b.store.bounds("TopicTest", 0).max;
      CHECK(b.store.entries("TopicTest", 0, 0).size() == static_cast<std::size_t>(max));
      b.disk.heal();
      const auto r = b.store.append(b.message());
      CHECK(r.status == TENON_OK);
      CHECK(r.queue_offset == max);  // the refused ones left no gap
      CHECK(b.store.log().end > before.end);
      b.store.stop();
      REQUIRE_MESSAGE(b.store.start() == TENON_OK, b.store.error());
      CHECK(b.store.bounds("TopicTest", 0).max == max + 1);
    }
  }

  TEST_CASE("entries that cannot be written are served, and no checkpoint passes them") {
    Broken b;
    REQUIRE_MESSAGE(b.store.start() == TENON_OK, b.store.error());
    Message m = b.message();
    m.store_ms = 1;
    REQUIRE(b.store.append(m).status == TENON_OK);
    b.disk.fail(Call::kPwrite, ENOSPC, "consumequeue");
    m.store_ms = 2;
    REQUIRE(b.store.append(m).status == TENON_OK);
    CHECK(wait_until([&] { return b.disk.failures() > 10; }));
    CHECK(b.store.log().health == TENON_HEALTH_INDEX_ERROR);
    CHECK(b.store.entries("TopicTest", 0, 0).size() == 2);
    CHECK(checkpoint_of(b.root.path()).logics_ms < 2);
    SUBCASE("the disk gets room") {
      b.disk.heal();
      CHECK(wait_until([&] { return checkpoint_of(b.root.path()).logics_ms == 2; }));
      CHECK(b.store.log().health == 0);
    }
    SUBCASE("the store stops before that") {
      b.store.stop();
      CHECK(fs::exists(b.root.path() / "abort"));
      b.disk.heal();
      REQUIRE_MESSAGE(b.store.start() == TENON_OK, b.store.error());
      CHECK(b.store.entries("TopicTest", 0, 0).size() == 2);
    }
  }

  TEST_CASE("a queue file cannot be made: the message is kept and found when it can") {
    struct Case {
      Call call;
      int error;
    };
    for (const Case& c : {Case{Call::kOpen, EMFILE},
                          Case{Call::kFtruncate, ENOSPC},
                          Case{Call::kPwrite, EIO},
                          Case{Call::kPwrite, ENOSPC}}) {
      CAPTURE(static_cast<int>(c.call));
      Broken b;
      REQUIRE_MESSAGE(b.store.start() == TENON_OK, b.store.error());
      REQUIRE(b.store.append(b.message()).status == TENON_OK);
      b.disk.fail(c.call, c.error, "consumequeue/TopicTest/5");
      CHECK(b.store.append(b.message(5)).status == TENON_OK);
      CHECK(wait_until([&] {
        return (b.store.log().health & TENON_HEALTH_NOT_WRITABLE) != 0 || b.disk.failures() > 1;
      }));
      CHECK(b.store.bounds("TopicTest", 5).max == 0);
      b.disk.heal();
      CHECK(wait_until([&] { return b.store.bounds("TopicTest", 5).max == 1; }));
      CHECK(b.host.faulted() == TENON_OK);
    }
  }

  TEST_CASE("the key index cannot be written: messages flow, queries answer when it can") {
    struct Case {
      Call call;
      int error;
    };
    for (const Case& c : {Case{Call::kOpen, EIO},
                          Case{Call::kFallocate, ENOSPC},
                          Case{Call::kFtruncate, ENOSPC},
                          Case{Call::kMmap, ENOMEM}}) {
      CAPTURE(static_cast<int>(c.call));
      Broken b;
      REQUIRE_MESSAGE(b.store.start() == TENON_OK, b.store.error());
      b.disk.fail(c.call, c.error, "/index/");
      CHECK(b.store.append(b.message()).status == TENON_OK);
      CHECK(wait_until([&] { return (b.store.log().health & TENON_HEALTH_INDEX_ERROR) != 0; }));
      CHECK(b.store.append(b.message()).status == TENON_OK);
      b.disk.heal();
      CHECK(wait_until([&] { return (b.store.log().health & TENON_HEALTH_INDEX_ERROR) == 0; }));
      CHECK(b.store.query("TopicTest", "k1").size() == 1);
      CHECK(b.store.query("TopicTest", "k2").size() == 1);
    }
  }

  TEST_CASE("the checkpoint cannot be written, or only half of it: said, and harmless") {
    for (const int error : {EIO, ENOSPC, 0}) {  // 0: a short write
      CAPTURE(error);
      Broken b;
      REQUIRE_MESSAGE(b.store.start() == TENON_OK, b.store.error());
      b.disk.fail(Call::kPwrite, error, "checkpoint");
      b.store.append(b.message());
      b.store.stop();
      CHECK(b.host.log_text().find("checkpoint cannot be written") != std::string::npos);
      b.disk.heal();
      REQUIRE_MESSAGE(b.store.start() == TENON_OK, b.store.error());
      CHECK(b.store.bounds("TopicTest", 0).max == 1);
    }
  }

  TEST_CASE(
      "a start on a disk that fails is an error with the name of the file, and changes nothing") {
    Broken b;
    REQUIRE_MESSAGE(b.store.start() == TENON_OK, b.store.error());
    for (int i = 0; i < 20; ++i) {
      b.store.append(b.message());
    }
    b.store.stop();
    for (const Call call : {Call::kOpen, Call::kMmap}) {
      CAPTURE(static_cast<int>(call));
      b.disk.fail(call, EIO, "commitlog/00000000000000008192");
      CHECK(b.store.start() < 0);
      CHECK(b.store.error().find("00000000000000008192") != std::string::npos);
      b.disk.heal();
    }
    REQUIRE_MESSAGE(b.store.start() == TENON_OK, b.store.error());
    CHECK(b.store.recovered().was_abnormal == 0);
    CHECK(b.store.bounds("TopicTest", 0).max == 20);
  }

  TEST_CASE("a durable cut that the disk refuses stops the store") {
    Broken b;
    REQUIRE_MESSAGE(b.store.start() == TENON_OK, b.store.error());
    b.store.append(b.message());
    b.store.append(b.message());
    b.disk.fail(Call::kFdatasync, EIO, "commitlog");
    CHECK(b.store.table().truncate(b.store.self(), 1000, TENON_TRUNCATE_ERASE, nullptr) < 0);
    CHECK(b.host.faulted() != TENON_OK);
    CHECK(b.store.append(b.message()).status < 0);
  }
}

}  // namespace tenon::test

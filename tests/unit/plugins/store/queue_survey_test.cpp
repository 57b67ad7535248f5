// A start reads the queues and maps only those that it has to change or search.
#include "../../../support/fault_disk.h"
#include "queue/queue_table.h"
#include "small_store.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <string>
#include <vector>

namespace tenon::test {
namespace {

using store_file::ConsumeQueue;
using store_file::Opening;
using store_file::QueueSurvey;
using store_file::QueueTable;
using store_file::Unit;

/// Units 0 to end - 1 in files that take several reads, of records that follow each other from 100 on.
struct WrittenQueue {
  static constexpr std::int64_t kPerFile = 1'000;

  static Unit unit(std::int64_t number) {
    return {static_cast<std::uint64_t>(number + 1) * 100, 100, number};
  }
  explicit WrittenQueue(std::int64_t end) {
    table.configure(root.path().string(), kPerFile * 20, 0);
    ConsumeQueue& queue = reopened();
    for (std::int64_t number = 0; number < end; ++number) {
      REQUIRE(queue.put({unit(number), number}).has_value());
    }
    REQUIRE(queue.files().write().has_value());
    for (std::uint64_t base = 0; base < queue.files().last_end(); base += kPerFile * 20) {
      bases.push_back(base);
    }
  }
  ConsumeQueue& reopened() {
    table.clear();
    tenon_queue handle = 0;
    ConsumeQueue& queue = *table.find_or_create("TopicTest", 0, handle);
    for (const std::uint64_t base : bases) {
      queue.files().adopt(base);
    }
    return queue;
  }

  TempFolder root{};
  QueueTable table{};
  std::vector<std::uint64_t> bases{};
};

}  // namespace

TEST_SUITE("store_file/survey") {
  TEST_CASE("end, last units and first message, wherever reads and files end") {
    for (const std::int64_t end : {1, 15, 203, 204, 205, 210, 409, 410, 999, 1'000, 1'003, 4'500}) {
      WrittenQueue written(end);
      for (const std::int64_t live : {std::int64_t{0}, end / 5, end / 2, end - 1, end}) {
        CAPTURE(end);
        CAPTURE(live);
        const Opening opening{.crashed = true, .log_min = WrittenQueue::unit(live).phys};
        ConsumeQueue& queue = written.reopened();
        REQUIRE(queue.recover(opening).has_value());
        CHECK(queue.max_offset() == end);
        CHECK(queue.max_phys() == WrittenQueue::unit(end).phys);
        const auto kept = std::min<std::int64_t>(end, QueueSurvey::kTailUnits);
        for (std::int64_t number = end - kept; number < end; ++number) {
          CHECK(queue.unit_at(number).value()->unit == WrittenQueue::unit(number));
        }
        REQUIRE(queue.settle(opening).has_value());
        CHECK(queue.min_offset() == live);
        const bool in_unread_file = end == 4'500 && live <= 2'000;
        CHECK((written.table.mappings().count() > 0) == in_unread_file);
      }
    }
  }

  TEST_CASE("what was read of a queue is not believed once it is changed") {
    WrittenQueue written(10);
    ConsumeQueue& queue = written.reopened();
    REQUIRE(queue.recover({.crashed = true}).has_value());
    const Unit other{1'000, 100, 77};
    SUBCASE("a unit is mended") {
      REQUIRE(queue.repair(*queue.unit_at(9).value(), other).has_value());
    }
    SUBCASE("a unit is cut and comes again") {
      REQUIRE(queue.cut_units(9).has_value());
      CHECK_FALSE(queue.unit_at(9).value().has_value());
      REQUIRE(queue.put({other, 9}).has_value());
    }
    CHECK(queue.unit_at(9).value()->unit == other);
  }

  TEST_CASE("after a crash a stale unit behind zeros is erased, in the page of the end or later") {
    for (const std::streamoff stale : {12 * 20, 204 * 20, 900 * 20}) {
      CAPTURE(stale);
      WrittenQueue written(10);
      const auto path = written.root / "consumequeue/TopicTest/0/00000000000000000000";
      std::fstream(path, std::ios::in | std::ios::out).seekp(stale) << "a stale unit";
      ConsumeQueue& queue = written.reopened();
      REQUIRE(queue.recover({.crashed = true}).has_value());
      REQUIRE(queue.settle({.crashed = true}).has_value());
      CHECK(queue.max_offset() == 10);
      CHECK(std::ifstream(path).seekg(stale).get() == 0);
    }
  }

  TEST_CASE("a start with a queue file that cannot be mapped, or read, or read at once") {
    FaultDisk disk;
    SmallStore s;
    s.open();
    for (int i = 0; i < 5; ++i) {
      REQUIRE(s.store->append(Message{}).status == TENON_OK);
    }
    s.store->stop();
    disk.fail(FaultDisk::Call::kPread, EIO, "consumequeue/");
    CHECK(s.try_open() == TENON_IO);
    CHECK_MESSAGE(s.store->error().find("TopicTest/0/0000") != std::string::npos, s.store->error());
    disk.heal();
    disk.fail(FaultDisk::Call::kPread, 0, "consumequeue/");
    disk.fail(FaultDisk::Call::kMmap, ENOMEM, "consumequeue/");
    s.open();
    CHECK(s.store->bounds("TopicTest", 0).max == 5);
    disk.heal();
    CHECK(s.store->entries("TopicTest", 0, 0).size() == 5);
  }
}

}  // namespace tenon::test

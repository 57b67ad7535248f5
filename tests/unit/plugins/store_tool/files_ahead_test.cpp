// Files that releases up to 1.3.0 make ahead of busy queues, as `tenon store check` sees them.
#include "../../../support/wait_until.h"
#include "../store/small_store.h"
#include "stores.h"

#include "tenon/store_format/names.h"

#include <doctest/doctest.h>

#include <filesystem>
#include <fstream>
#include <string>

namespace tenon::test {
namespace {

/// A queue and its extension that are 100 messages before the end of their first files.
struct BusyQueue : SmallStore {
  static constexpr std::int64_t kUnits = 2'000;  // of 20 bytes in both

  BusyQueue() {
    host.set("commitlog_file", 1 << 20);
    host.set("queue_file_bytes", 20 * kUnits);
    host.set("queue_ext", 1);
    host.set("queue_ext_file", 20 * kUnits);
    open();
    first = store->append(Message{}).phys;
    append(kUnits - 101);
  }
  void append(std::int64_t count) {
    for (std::int64_t i = 0; i < count; ++i) {
      REQUIRE(store->append(Message{}).status == TENON_OK);
    }
    REQUIRE(wait_until([&] { return store->log().dispatched == store->log().end; }));
  }
  bool has_second_files() const {
    const std::string name = "TopicTest/0/" + store_format::file_name_of(20 * kUnits);
    return std::filesystem::exists(root.path() / "consumequeue" / name) &&
           std::filesystem::exists(root.path() / "consumequeue_ext" / name);
  }
  void check_after_stop(std::int64_t messages) {
    CHECK(std::ssize(store->entries("TopicTest", 0, 0)) == messages);
    store->stop();
    check_well(root.path().string());
  }

  std::uint64_t first = 0;
};

TEST_SUITE("store_tool/files_ahead") {
  TEST_CASE_FIXTURE(BusyQueue, "empty files ahead are no fault, and the queue goes on after them") {
    check_after_stop(kUnits - 100);
    for (const char* folder : {"consumequeue", "consumequeue_ext"}) {
      std::ofstream(root.path() / folder / "TopicTest/0" / store_format::file_name_of(20 * kUnits))
          << std::string(20 * kUnits, '\0');
    }
    REQUIRE(has_second_files());
    check_well(root.path().string());
    open();
    append(200);
    check_after_stop(kUnits + 100);
  }

  TEST_CASE_FIXTURE(BusyQueue,
                    "a cut of the log while the next files are made leaves none behind") {
    for (int round = 0; round < 20; ++round) {
      REQUIRE(store->table().truncate(store->self(), first, 0, nullptr) == TENON_OK);
      append(2 * kUnits + round);  // enough to be written at once
    }
    REQUIRE(store->table().truncate(store->self(), first, 0, nullptr) == TENON_OK);
    append(3);
    check_after_stop(3);
    CHECK_FALSE(has_second_files());
  }
}

}  // namespace
}  // namespace tenon::test

// Deleted topics and seeded queues in `tenon store`.
#include "../store/small_store.h"
#include "stores.h"

#include "tenon/store_tool/dump.h"
#include "tenon/store_tool/exchange.h"
#include "tenon/store_tool/repair.h"
#include "tenon/store_tool/stat.h"

#include <doctest/doctest.h>

#include <filesystem>
#include <fstream>
#include <string>
#include <vector>

namespace tenon::test {
namespace {

/// Topic T had 20 messages in queue 0 and 3 in queue 1, was deleted, and has 2 new ones in queue 0.
struct DeletedTopic : SmallStore {
  DeletedTopic() {
    open();
    put(20, 0, "old");
    last_old = put(3, 1, "old");
    REQUIRE(store->table().drop_topic(
                store->self(), tenon_str_of("T"), store->log().end, nullptr) == TENON_OK);
    put(2, 0, "new");
    REQUIRE(store->table().seed_queue(store->self(), tenon_str_of("Idle"), 2, 50, nullptr) ==
            TENON_OK);
    store.reset();
  }
  std::uint64_t put(int n, std::uint32_t id, const char* body) {
    Message m;
    m.topic = "T";
    m.queue_id = id;
    m.body = body;
    m.properties = properties_of({{"KEYS", "k"}});
    return store->append(std::vector<Message>(static_cast<std::size_t>(n), m)).back().phys;
  }
  void repair_all() const {
    store_tool::RepairOptions options;
    options.apply = options.all = true;
    options.keep = false;
    options.wall_ms = 1'800'000'000'000;
    options.open.queue_file_bytes = 160;
    REQUIRE(store_tool::repair(root.path(), options).has_value());
  }
  std::string dumped(const std::string& key) const {
    std::string bodies;
    store_tool::dump_messages(
        *open_store(root.path()), {.topic = "T", .key = key}, [&](const proto::MessageView& m) {
          bodies.append(reinterpret_cast<const char*>(m.body.data()), m.body.size());
          return true;
        });
    return bodies;
  }
  std::uint64_t exported() const {
    const TempFolder out;
    return store_tool::export_topics(*open_store(root.path()), out / "file", {.topics = {"T"}})
        .value()
        .records;
  }

  std::uint64_t last_old = 0;
};

}  // namespace

TEST_SUITE("store_tool/origins") {
  TEST_CASE_FIXTURE(DeletedTopic, "check, repair, dump and export leave a deleted topic deleted") {
    const auto queues = contents(root.path(), {"consumequeue"});
    for (int round = 0; round < 2; ++round) {
      check_well(root.path());
      CHECK(dumped("") == "newnew");
      CHECK(dumped("k") == "newnew");
      CHECK(exported() == 2);
      const store_tool::Stat stat = store_tool::stat_of(*open_store(root.path()));
      REQUIRE(stat.topics.size() == 2);
      CHECK(stat.topics[0].queues.at(0).max_offset == 50);
      CHECK(stat.topics[0].messages() == 0);
      CHECK(stat.topics[1].messages() == 2);
      repair_all();
      CHECK(contents(root.path(), {"consumequeue"}) == queues);
    }
    open();
    CHECK(store->bounds("Idle", 2).max == 50);
    CHECK(store->query("T", "k").size() == 2);
  }

  TEST_CASE_FIXTURE(DeletedTopic,
                    "without a record of the deletion, offsets that start again tell it") {
    std::filesystem::remove(root / "queue_origins");
    const auto queue = contents(root.path(), {"consumequeue/T/0"});
    const Checked checked = check_store(root.path());
    CHECK(checked.of("offset-restart").size() == 1);
    CHECK(checked.of("offset-twice").empty());
    CHECK(exported() == 2 + 3);  // nothing tells of queue 1
    repair_all();
    CHECK(contents(root.path(), {"consumequeue/T/0"}) == queue);
    check_well(root.path());
  }

  TEST_CASE_FIXTURE(DeletedTopic, "a repair keeps the messages before a reused offset 0") {
    store_format::QueueOrigins origins;
    const std::uint64_t reused =
        open_store(root.path())->origins().find("T", store_format::kWholeTopic)->phys;
    origins.add(store_format::reused_zero_topic(reused), 0, {reused + 1, 0});
    std::ofstream(root / "queue_origins", std::ios::binary) << origins.encode();
    std::filesystem::remove(root / "manifest");  // has a copy of the deletion
    std::filesystem::remove_all(root / "consumequeue");
    repair_all();
    const Checked checked = check_store(root.path());
    CHECK(checked.of("offset-restart").empty());
    CHECK(checked.of("offset-twice").size() == 2);
    open();
    CHECK(store->bounds("T", 0).max == 20);
  }

  TEST_CASE_FIXTURE(DeletedTopic, "a repair does not cut a log that has checksums") {
    write_at(root / "commitlog/00000000000000000000", last_old + 4, "junk");
    const auto before = contents(root.path(), {"commitlog", "checksums"});
    repair_all();
    CHECK(contents(root.path(), {"commitlog", "checksums"}) == before);
    CHECK(open_store(root.path())->checkpoint().checksums);
  }

  TEST_CASE_FIXTURE(DeletedTopic, "a repair that cuts the log takes the deletion along") {
    std::filesystem::rename(root / "checkpoint", root / "abort");  // a crash that left no proof
    write_at(root / "commitlog/00000000000000000000", last_old + 4, "junk");
    repair_all();
    CHECK(open_store(root.path())->origins().highest() == last_old);
    check_well(root.path());
    open();
    CHECK(put(1, 0, "new") == last_old);
    store.reset();
    CHECK(dumped("k") == "new");
  }
}

}  // namespace tenon::test

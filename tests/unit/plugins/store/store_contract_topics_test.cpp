// What tenon/abi/storage.h promises of settings, searches and deleted topics.
#include "../../../support/wait_until.h"
#include "contract_node.h"

#include "tenon/store_format/queue_origins.h"

#include <doctest/doctest.h>

#include <atomic>
#include <filesystem>
#include <thread>

#include <malloc.h>

namespace tenon::test::contract {

TEST_SUITE("store/contract") {
  TEST_CASE("a store describes its settings, and its segments before it is recovered") {
    Node n;
    if (n.store->table().describe == nullptr) {
      return;
    }
    const auto check = [&] {
      tenon_storage_info info{};
      info.size = sizeof info;
      REQUIRE(n.call(&tenon_storage::describe, &info) == TENON_OK);
      CHECK((info.flags & ~std::uint32_t{TENON_INFO_READS_DELETIONS}) == 0);
      CHECK(info.segment_bytes == kFile);
      CHECK(info.lmq_max == 20'000);
    };
    check();
    n.put(1);
    tenon_disk_use use{sizeof use, -2, -2, -2};
    REQUIRE(n.call(&tenon_storage::disk_use, &use) == TENON_OK);
    CHECK((n.replicates() ? use.log_pct > 0 && use.log_pct <= 100 : use.log_pct == -1));
    CHECK((use.queues_pct > 0) == n.replicates());
    if (n.replicates()) {
      n.segment_bytes = 2 * kFile;  // a store keeps its own
      n.before_recovery = check;
      n.reopen(Reopen::kStop);
    }
  }

  TEST_CASE("a key query gives the records asked for and counts only those") {
    Served s;
    const auto put = [&](const char* topic, const char* keys, std::int64_t ms) {
      Message m;
      m.topic = topic;
      m.store_ms = kNow + ms;
      m.properties = properties_of({{"KEYS", keys}});
      return s.store.append(m).phys;
    };
    const std::uint64_t first = put("AaTopic", "BB", 0);
    const std::uint64_t second = put("AaTopic", "BB BB", 1700);
    for (int i = 0; i < 20; ++i) {  // Aa and BB have one hash
      put("BBTopic", "BB", 1800);
      put("AaTopic", "Aa", 1800);
    }
    s.settle();
    CHECK(s.store.query("AaTopic", "BB") == Positions{second, first});
    CHECK(s.store.query("AaTopic", "BB", 0, INT64_MAX, 2) == Positions{second, first});
    CHECK(s.store.query("AaTopic", "BB", 0, INT64_MAX, 1) == Positions{second});
    CHECK(s.store.query("BBTopic", "Aa").empty());
    CHECK(s.store.query("AaTopic", "BB", kNow + 1700, kNow + 1700) == Positions{second});
    CHECK(s.store.query("AaTopic", "BB", kNow + 1, kNow + 1699).empty());
  }

  TEST_CASE("a search by time in a queue whose messages have all expired gives its next offset") {
    Node n;
    n.put(50);
    n.put(kPerFile, "Other");
    n.expire();
    REQUIRE(n.range() == Range{50, 50});
    for (const std::uint32_t boundary : {0u, 1u, 2u}) {
      CHECK(n.store->offset_by_time("T", 0, 0, boundary) == 50);
      CHECK(n.store->offset_by_time("T", 0, INT64_MAX, boundary) == 50);
    }
  }

  TEST_CASE("a deleted topic stays deleted, and begins at 0 when it is created again") {
    Node n;
    if (!n.deletes()) {
      return;
    }
    n.put(30);
    n.put(3, "T", 1);
    const Positions other = n.put(2, "Other");
    const tenon_queue old = n.store->queue("T", 1);
    const std::uint64_t at = n.end();
    CHECK(n.drop("T", at + 1) == TENON_CONFLICT);
    CHECK(n.drop("a/b", at) == TENON_INVALID);
    REQUIRE(n.drop("T", at) == TENON_OK);
    tenon_queue_bounds b{};
    b.size = sizeof b;
    CHECK(n.store->queue("Third", 0, true) != old);
    CHECK(n.call(&tenon_storage::queue_bounds, old, &b) == TENON_STALE);
    n.always([&] {
      CHECK(n.store->queue("T", 0) == 0);
      CHECK(n.store->queue("T", 1) == 0);
      CHECK(n.found().empty());
      CHECK(n.served("Other") == other);
      CHECK(n.dropped() == Listed{{"T/0", static_cast<std::int64_t>(at)}});
    });
    const Positions again = n.put(2);
    CHECK(n.drop("T", at) == TENON_UNCHANGED);
    CHECK(n.drop("T", 0) == TENON_UNCHANGED);
    n.always([&] {
      CHECK(n.range() == Range{0, 2});
      CHECK(n.served() == again);
      CHECK(n.found() == again);
      CHECK(n.range("T", 1) == Range{0, 0});
    });
  }

  TEST_CASE("a queue with records on both sides of a deletion keeps the later ones") {
    Node n;
    if (!n.deletes()) {
      return;
    }
    n.put(13);
    const Positions later = n.put(2);
    n.settle();
    REQUIRE(n.drop("T", later[0]) == TENON_OK);
    n.always([&] {
      CHECK(n.range() == Range{13, 15});
      CHECK(n.served() == later);
      CHECK(n.found() == later);
    });
  }

  TEST_CASE("a deletion goes when retention passes it") {
    Node n;
    if (!n.deletes()) {
      return;
    }
    n.put(3);
    REQUIRE(n.drop("T", n.end()) == TENON_OK);
    n.put(kPerFile, "Other");
    REQUIRE(n.drop("Late", n.end()) == TENON_OK);
    n.expire();
    n.always([&] { CHECK(n.dropped() == Listed{{"Late/0", static_cast<std::int64_t>(n.end())}}); });
    if (n.replicates()) {
      CHECK(store_format::read_origins(n.root->path()).value().entries == 1);
    }
  }

  TEST_CASE("a topic that is deleted and created many times takes no more memory or disk") {
    Node n(each_store(), 1u << 20);
    if (!n.deletes()) {
      return;
    }
    n.host->record_arrivals = false;
    const auto rounds = [&](int count) {
      for (int i = 0; i < count; ++i) {
        for (std::uint32_t id = 0; id < 20; ++id) {
          n.store->queue("T", id, true);
        }
        Message m;
        m.topic = "T";
        REQUIRE(n.store->append(m).queue_offset == 0);
        REQUIRE(n.drop("T", n.end()) == TENON_OK);
      }
    };
    rounds(10);
    const std::size_t before = ::mallinfo2().uordblks;
    rounds(300);  // 6000 queues
    CHECK(wait_until([&] { return ::mallinfo2().uordblks < before + 200'000; }));
    if (n.replicates()) {
      CHECK(fs::is_empty(n.root->path() / "consumequeue"));
      CHECK(store_format::read_origins(n.root->path()).value().entries < 260);
    }
  }

  TEST_CASE("readers go on while topics are deleted under them") {
    Node n(each_store(), 1u << 20);
    if (!n.deletes()) {
      return;
    }
    std::atomic<tenon_queue> handle{0};
    std::atomic<bool> stop{false};
    std::atomic<int> wrong{0};
    std::thread reader([&] {
      for (; !stop; std::this_thread::yield()) {
        tenon_index_entry entry{};
        std::size_t got = 0;
        std::int64_t next = 0;
        const tenon_status status = n.store->table().index_read(
            n.store->self(), handle, 0, &entry, sizeof entry, 1, &got, &next, nullptr);
        wrong += status == TENON_OK && entry.bytes != kMessage ? 1 : 0;
      }
    });
    for (int i = 0; i < 40; ++i) {
      n.put(2);
      handle = n.store->queue("T", 0);
      CHECK(n.drop("T", n.end()) == TENON_OK);
    }
    stop = true;
    reader.join();
    CHECK(wrong == 0);
  }
}

}  // namespace tenon::test::contract

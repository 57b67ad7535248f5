// What tenon/abi/storage.h promises of deletions, seeds and copied logs. A crash is the copy of a folder
// whose store runs; plug-ins that keep nothing leave those cases out.
#include "../../../support/wait_until.h"
#include "served_store.h"

#include "tenon/store_format/queue_origins.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <functional>
#include <iterator>
#include <map>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include <malloc.h>

namespace tenon::test::contract {
namespace {

namespace fs = std::filesystem;
using Listed = std::map<std::string, std::int64_t>;
using Positions = std::vector<std::uint64_t>;
using Range = std::pair<std::int64_t, std::int64_t>;

tenon_str str_of(std::string_view text) {
  return {text.data(), text.size()};
}

tenon_queue_sink sink_into(Listed& listed) {
  return {sizeof(tenon_queue_sink),
          0,
          &listed,
          [](void* ctx, tenon_str topic, std::uint32_t id, std::int64_t value) noexcept {
            const std::string name = std::string(topic.ptr, topic.len) + "/" + std::to_string(id);
            (*static_cast<Listed*>(ctx))[name] = value;
          }};
}

enum class Reopen : std::uint8_t { kStop, kCrash, kRebuild };
constexpr Reopen kReopenings[] = {Reopen::kCrash, Reopen::kStop, Reopen::kRebuild, Reopen::kCrash};

/// A store that can be killed and opened again.
struct Node {
  explicit Node(StorePlugin on = each_store(), std::uint64_t segment = kFile)
      : plugin(std::move(on)),
        segment_bytes(static_cast<std::int64_t>(segment)) {
    open();
  }

  void open() {
    host = std::make_unique<FakeHost>(root->path());
    host->set("segment", segment_bytes);
    host->set("commitlog_file", segment_bytes);
    host->set("queue_file_bytes", 200);
    host->set("index_slots", 20);
    host->set("index_items", 100);
    host->set("multi_dispatch", 1);
    store = std::make_unique<StoreInstance>(*plugin.entry, plugin.id.c_str(), *host);
    REQUIRE(store->init() == TENON_OK);
    if (before_recovery) {
      before_recovery();
    }
    REQUIRE_MESSAGE(store->start() == TENON_OK, store->error());
  }
  void close(Reopen how) {
    if (how == Reopen::kCrash) {
      store->query("T", "k");  // waits for the index
      auto image = std::make_unique<TempFolder>();
      // The store goes on meanwhile, and a file may go.
      REQUIRE(wait_until([&] {
        std::error_code ec;
        image = std::make_unique<TempFolder>();
        fs::copy(root->path(), image->path(), fs::copy_options::recursive, ec);
        return !ec;
      }));
      store.reset();
      root = std::move(image);
    }
    store.reset();
    if (how == Reopen::kRebuild) {
      fs::remove_all(root->path() / "consumequeue");
      fs::remove_all(root->path() / "index");
    }
  }
  void reopen(Reopen how) {
    close(how);
    open();
  }
  /// Checks now, and after each kind of a new start.
  template <class Check>
  void always(Check&& check) {
    check();
    for (const Reopen how : kReopenings) {
      if (replicates()) {
        CAPTURE(how);
        reopen(how);
        check();
      }
    }
  }

  template <class Function, class... Args>
  tenon_status call(Function tenon_storage::*function, Args... args) {
    return (store->table().*function)(store->self(), args...);
  }
  bool replicates() const { return store->table().seed_queue != nullptr; }
  bool deletes() const { return store->table().drop_topic != nullptr; }
  std::uint64_t end() const { return store->log().end; }

  /// Messages of kMessage bytes with the key k. @return where they lie
  Positions put(int n,
                const std::string& topic = "T",
                std::uint32_t id = 0,
                std::string more = {}) {
    Message m;
    m.topic = topic;
    m.queue_id = id;
    m.properties = properties_of({{"KEYS", "k"}}) + (more.empty() ? "" : "\x02" + more);
    m.body = std::string(kMessage - 91 - topic.size() - m.properties.size(), 'b');
    Positions all;
    for (int i = 0; i < n; ++i) {
      const tenon_append_result r = store->append(m);
      REQUIRE_MESSAGE(r.status == TENON_OK, store->error());
      all.push_back(r.phys);
      last_offset = r.queue_offset;
    }
    return all;
  }
  void settle() const {
    REQUIRE(wait_until([&] {
      const tenon_log_bounds log = store->log();
      return log.dispatched >= std::min(log.frame_end, log.visible_limit);
    }));
  }
  Range range(const std::string& topic = "T", std::uint32_t id = 0) const {
    settle();
    const Bounds b = store->bounds(topic, id);
    return {b.min, b.max};
  }
  Positions served(const std::string& topic = "T", std::uint32_t id = 0) const {
    Positions all;
    for (const Entry& e : store->entries(topic, id, range(topic, id).first)) {
      all.push_back(e.phys);
    }
    return all;
  }
  Positions found(const std::string& topic = "T") const {
    settle();
    Positions all = store->query(topic, "k");
    std::sort(all.begin(), all.end());
    return all;
  }
  tenon_status drop(const std::string& topic, std::uint64_t phys) {
    return call(&tenon_storage::drop_topic, str_of(topic), phys, nullptr);
  }
  tenon_status seed(const std::string& topic, std::uint32_t id, std::int64_t next) {
    return call(&tenon_storage::seed_queue, str_of(topic), id, next, nullptr);
  }
  void flush() { REQUIRE(call(&tenon_storage::flush_now, end(), 60'000u, nullptr) == TENON_OK); }
  Listed dropped() {
    Listed listed;
    const tenon_queue_sink sink = sink_into(listed);
    CHECK(call(&tenon_storage::list_dropped, &sink) == TENON_OK);
    return listed;
  }
  Listed queues_from(std::uint64_t phys) {
    settle();
    Listed listed;
    const tenon_queue_sink sink = sink_into(listed);
    CHECK(call(&tenon_storage::list_queues, phys, &sink) == TENON_OK);
    return listed;
  }
  /// Deletes all files of the log but the last.
  void expire() {
    settle();
    const tenon_retention p{sizeof p, TENON_RETENTION_MANUAL, INT64_MAX / 2, 1, 1000, 0, 0, 0};
    tenon_retention_result r{};
    r.size = sizeof r;
    REQUIRE(call(&tenon_storage::retention, &p, &r, nullptr) == TENON_OK);
    REQUIRE(r.files > 0);
  }
  std::string bytes(std::uint64_t from, std::uint64_t to) {
    std::string all;
    while (from + all.size() < to) {
      Held held;
      const std::uint64_t at = from + all.size();
      const auto most = static_cast<std::uint32_t>(to - at);
      const std::uint32_t flags = TENON_READ_TO_END;
      REQUIRE(call(&tenon_storage::read_log, at, most, flags, &held.view, &held.hold, nullptr) ==
              TENON_OK);
      all += held.text();
      held.release();
    }
    return all;
  }
  /// Appends raw bytes, in pieces of that size.
  tenon_status take(const std::string& raw, std::size_t piece_bytes = 1000) {
    std::vector<tenon_bytes> pieces;
    for (std::size_t at = 0; at < raw.size(); at += piece_bytes) {
      pieces.push_back({reinterpret_cast<const std::uint8_t*>(&raw[at]),
                        std::min(piece_bytes, raw.size() - at)});
    }
    std::string text(512, '\0');
    tenon_error err{sizeof err, 0, 0, 0, text.data(), 512, 0};
    const tenon_status status =
        call(&tenon_storage::append_raw, end(), pieces.data(), pieces.size(), &err);
    refusal = text.substr(0, text.find('\0'));
    return status;
  }
  void follow(Node& master) {
    REQUIRE_MESSAGE(take(master.bytes(end(), master.end())) == TENON_OK, refusal);
  }

  const StorePlugin plugin;
  std::int64_t segment_bytes;
  std::function<void()> before_recovery{};
  std::int64_t last_offset = 0;
  std::string refusal{};
  std::unique_ptr<TempFolder> root = std::make_unique<TempFolder>();
  std::unique_ptr<FakeHost> host{};
  std::unique_ptr<StoreInstance> store{};
};

const StorePlugin kFileStore{&tenon_entry_store_file, "tenon.store.file"};

std::string into_light(const std::string& name) {
  return properties_of({{"INNER_MULTI_DISPATCH", name}});
}

}  // namespace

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
      CHECK(info.flags == 0);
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

TEST_SUITE("store/contract/replica") {
  TEST_CASE("a crash between the record of a deletion and the removal of its queues") {
    Node n(kFileStore);
    n.put(30);
    const TempFolder saved;
    fs::copy(n.root->path() / "consumequeue", saved.path(), fs::copy_options::recursive);
    REQUIRE(n.drop("T", n.end()) == TENON_OK);
    n.close(Reopen::kCrash);
    fs::copy(saved.path(), n.root->path() / "consumequeue", fs::copy_options::recursive);
    n.open();
    CHECK(n.store->queue("T", 0) == 0);
    CHECK_FALSE(fs::exists(n.root->path() / "consumequeue/T"));
  }

  TEST_CASE("a deletion follows a log that got shorter") {
    Node n(kFileStore);
    const Positions old = n.put(5);
    REQUIRE(n.drop("T", n.end()) == TENON_OK);
    SUBCASE("by a cut") {
      REQUIRE(n.call(&tenon_storage::truncate, old[2], 1u, nullptr) == TENON_OK);
    }
    SUBCASE("by a power cut") {
      n.close(Reopen::kCrash);
      std::fstream log(n.root->path() / "commitlog/00000000000000000000",
                       std::ios::in | std::ios::out | std::ios::binary);
      log.seekp(static_cast<std::streamoff>(old[2]))
          << std::string(3 * kMessage, '\0') << std::flush;
      n.open();
    }
    const Positions again = n.put(2);
    REQUIRE(again[0] == old[2]);
    n.always([&] {
      CHECK(n.dropped() == Listed{{"T/0", static_cast<std::int64_t>(old[2])}});
      CHECK(n.served() == again);
      CHECK(n.found() == again);
    });
  }

  TEST_CASE("a damaged entry costs no other one, and a later version is refused") {
    Node n(kFileStore);
    n.put(1);
    for (const char* topic : {"A", "B", "T"}) {
      REQUIRE(n.drop(topic, n.end()) == TENON_OK);
    }
    n.close(Reopen::kStop);
    const auto overwrite = [&](std::streamoff at, char byte) {
      std::fstream(n.root->path() / "queue_origins",
                   std::ios::in | std::ios::out | std::ios::binary)
          .seekp(at)
          .put(byte);
    };
    overwrite(8 + 26 + 24, 9);
    fs::remove(n.root->path() / "manifest");  // has a copy
    n.open();
    CHECK(n.dropped() == Listed{{"A/0", kMessage}, {"T/0", kMessage}});
    CHECK(n.host->log_text().find("queue_origins are no sound entry") != std::string::npos);
    n.store->stop();
    overwrite(7, 2);
    CHECK(n.store->recover() == TENON_INCOMPATIBLE);
    CHECK(n.store->error().find("queue_origins cannot be used: it has version 2") !=
          std::string::npos);
  }

  TEST_CASE("a late replica goes on where the master's queues stand") {
    Node master(kFileStore);
    master.put(20, "Idle", 3, into_light("%LMQ%a"));
    master.put(kPerFile);
    master.put(2, "New");
    const Listed starts = master.queues_from(kFile);
    const std::int64_t first = master.queues_from(kFile).at("T/0");
    CHECK(first > 0);
    CHECK(master.served()[static_cast<std::size_t>(first)] == kFile);
    CHECK(starts == Listed{{"%LMQ%a/0", 20}, {"Idle/3", 20}, {"T/0", first}});

    Node replica(kFileStore);
    replica.put(3, "Stale");
    REQUIRE(replica.drop("Gone", replica.end()) == TENON_OK);
    const tenon_queue stale = replica.store->queue("Stale", 0);
    REQUIRE(replica.call(&tenon_storage::reset, kFile, nullptr) == TENON_OK);
    CHECK(replica.store->queue("Stale", 0) == stale);
    CHECK(replica.seed("Idle", 3, 20) == TENON_OK);
    CHECK(replica.seed("Idle", 3, 20) == TENON_UNCHANGED);
    CHECK(replica.seed("%LMQ%a", 0, 20) == TENON_OK);
    CHECK(replica.seed("T", 0, first) == TENON_OK);
    CHECK(replica.seed("T", 0, -1) == TENON_INVALID);
    replica.flush();
    const auto idle_queues = [&] {
      CHECK(replica.range("Idle", 3) == Range{20, 20});
      CHECK(replica.range("%LMQ%a") == Range{20, 20});
      CHECK(replica.range("Stale") == Range{0, 0});
      CHECK(replica.found("Stale").empty());
      CHECK(replica.dropped().empty());
    };
    replica.always(idle_queues);
    replica.follow(master);
    CHECK(replica.range() == Range{first, kPerFile});
    CHECK(replica.seed("T", 0, 99) == TENON_UNCHANGED);
    CHECK(replica.queues_from(kFile) == starts);

    master.put(2 * kPerFile);
    replica.follow(master);
    replica.expire();
    replica.always(idle_queues);
    REQUIRE(replica.call(&tenon_storage::rebuild_counters, nullptr) == TENON_OK);
    const Positions next = replica.put(1, "Idle", 3, into_light("%LMQ%a"));
    replica.always([&] {
      CHECK(replica.range("Idle", 3) == Range{20, 21});
      CHECK(replica.range("%LMQ%a") == Range{20, 21});
      CHECK(replica.served("%LMQ%a") == next);
    });
    REQUIRE(replica.call(&tenon_storage::truncate, next[0], 1u, nullptr) == TENON_OK);
    replica.always(idle_queues);
  }

  TEST_CASE("a batch queue keeps its seed") {
    Node n(kFileStore);
    n.close(Reopen::kStop);
    fs::create_directories(n.root->path() / "config");
    std::ofstream(n.root->path() / "config/topics.json")
        << R"({"topicConfigTable":{"T":{"attributes":{"queue.type":"BatchCQ"}}}})";
    n.open();
    REQUIRE(n.seed("T", 0, 77) == TENON_OK);
    n.flush();
    n.always([&] { CHECK(n.range() == Range{77, 77}); });
    const Positions put = n.put(2);
    CHECK(fs::exists(n.root->path() / "batchconsumequeue/T/0"));
    n.always([&] {
      CHECK(n.range() == Range{77, 79});
      CHECK(n.served() == put);
    });
    REQUIRE(n.call(&tenon_storage::truncate, std::uint64_t{0}, 1u, nullptr) == TENON_OK);
    n.always([&] { CHECK(n.range() == Range{77, 77}); });
  }

  TEST_CASE("a queue offset that starts again in a copied log begins the queue anew") {
    Node master(kFileStore);
    Node replica(kFileStore);
    master.put(30, "T", 0, into_light("%LMQ%a"));
    const Positions other = master.put(2, "Other");
    replica.follow(master);
    REQUIRE(master.drop("T", master.end()) == TENON_OK);
    REQUIRE(master.drop("%LMQ%a", master.end()) == TENON_OK);
    const Positions again = master.put(3, "T", 0, into_light("%LMQ%a"));
    bool light = true;
    SUBCASE("while it runs") {
      replica.follow(master);
    }
    SUBCASE("in its recovery") {
      replica.call(&tenon_storage::set_visible_limit, replica.end());
      replica.follow(master);
      replica.before_recovery = [&] {
        replica.call(&tenon_storage::set_role, std::uint32_t{TENON_ROLE_REPLICA});
      };
      replica.reopen(Reopen::kCrash);
      replica.before_recovery = nullptr;
    }
    SUBCASE("in the recovery of a log that has no record of the deletion") {
      replica.follow(master);
      replica.close(Reopen::kRebuild);
      fs::remove(replica.root->path() / "queue_origins");
      replica.open();
      light = false;
    }
    replica.always([&] {
      CHECK(replica.range() == Range{0, 3});
      CHECK(replica.served() == again);
      CHECK(replica.found() == again);
      CHECK(replica.served("Other") == other);
      CHECK((!light || replica.served("%LMQ%a") == again));
    });
    replica.put(1);
    CHECK(replica.last_offset == 3);
  }

  TEST_CASE("offset 0 in a copied log drops nothing before the master's deletions are known") {
    Node master(kFileStore);
    Node replica(kFileStore);
    const auto tell = [&](std::uint64_t from, std::uint64_t to) {
      REQUIRE(replica.call(&tenon_storage::set_deletions_told, from, to) == TENON_OK);
    };
    replica.before_recovery = [&] {
      replica.call(&tenon_storage::set_role, std::uint32_t{TENON_ROLE_REPLICA});
      tell(0, 0);
    };
    replica.before_recovery();
    Positions expected = master.put(5);
    REQUIRE(master.drop("T", master.end()) == TENON_OK);
    const Positions again = master.put(2);
    const Positions other = master.put(1, "Other");
    replica.follow(master);
    for (const Reopen how : {Reopen::kCrash, Reopen::kStop, Reopen::kCrash}) {
      CHECK(replica.store->log().dispatched == again[0]);
      CHECK(replica.store->bounds("T", 0).max == 5);
      CHECK(replica.store->log().health == 0);
      replica.reopen(how);
    }
    SUBCASE("there was one") {
      REQUIRE(replica.drop("T", again[0]) == TENON_OK);
      expected = again;
    }
    SUBCASE("none is recorded that far back") {
      tell(master.end(), 0);
      expected = again;
    }
    SUBCASE("there was none") {
      tell(0, master.end());
      replica.settle();
      CHECK(replica.host->log_text().find("had a damaged queue") != std::string::npos);
    }
    for (const Reopen how : {Reopen::kCrash, Reopen::kStop, Reopen::kCrash}) {
      CHECK(replica.served() == expected);
      CHECK(replica.served("Other") == other);
      replica.reopen(how);
    }
  }

  TEST_CASE("a lower offset above 0 never empties a queue") {
    Node master(kFileStore);
    Node replica(kFileStore);
    const Positions put = master.put(5);
    REQUIRE(master.drop("T", master.end()) == TENON_OK);
    REQUIRE(master.seed("T", 0, 4) == TENON_OK);
    master.put(1);
    replica.follow(master);
    replica.always([&] { CHECK(replica.served() == put); });
  }

  TEST_CASE("the manifest keeps deletions, and the offsets of queues that have expired") {
    Node n(kFileStore);
    n.put(13, "Idle");
    n.put(kPerFile);
    n.expire();
    REQUIRE(n.drop("T", n.end()) == TENON_OK);
    n.close(Reopen::kRebuild);
    fs::remove(n.root->path() / "queue_origins");
    n.open();
    n.always([&] {
      CHECK(n.range("Idle") == Range{13, 13});
      CHECK(n.range() == Range{0, 0});
      CHECK(n.found().empty());
    });
  }

  TEST_CASE("a record far from where an empty queue stands starts it there") {
    Node master(kFileStore);
    Node replica(kFileStore);
    master.put(3);
    master.put(kPerFile, "Other");
    replica.follow(master);
    master.expire();
    replica.expire();
    REQUIRE(master.seed("T", 0, 1'000'003) == TENON_OK);
    SUBCASE("above it") {}
    SUBCASE("below its seed") {
      REQUIRE(replica.seed("T", 0, 5'000'000) == TENON_OK);
    }
    const Positions put = master.put(2);
    replica.follow(master);
    replica.always([&] {
      CHECK(replica.range() == Range{1'000'003, 1'000'005});
      CHECK(replica.served() == put);
    });
  }

  TEST_CASE("a log with segments of another size is refused with the cause, and nothing is taken") {
    for (const std::uint64_t segment : {kFile / 2, kFile + 1024, 2 * kFile}) {
      CAPTURE(segment);
      Node master(kFileStore, segment);
      master.put(3 * kPerFile);
      Node replica(kFileStore);
      REQUIRE(replica.take(master.bytes(0, 1000)) == TENON_OK);
      CHECK(replica.take(master.bytes(1000, master.end())) == TENON_INCOMPATIBLE);
      CHECK(replica.refusal.find("another size than the 8192 bytes") != std::string::npos);
      CHECK(replica.refusal.find("commitlog_file") != std::string::npos);
      CHECK(replica.end() == 1000);
      CHECK(replica.range() == Range{0, 3});
    }
  }

  TEST_CASE("a replica skips no bytes") {
    Node master(kFileStore);
    master.put(3);
    Node replica(kFileStore);
    std::string raw = master.bytes(0, master.end());
    CHECK(replica.take(raw.substr(4)) == TENON_CORRUPT);
    CHECK(replica.take(raw.substr(kMessage)) == TENON_CORRUPT);
    CHECK(replica.end() == 0);
    raw[kMessage + 84] = 0x7f;  // the length of the second body
    REQUIRE(replica.take(raw) == TENON_OK);
    REQUIRE(
        wait_until([&] { return replica.host->log_text().find("phys=300") != std::string::npos; }));
    CHECK(replica.store->log().dispatched == kMessage);
    REQUIRE(replica.call(&tenon_storage::truncate, std::uint64_t{kMessage}, 1u, nullptr) ==
            TENON_OK);
    replica.follow(master);
    CHECK(replica.range() == Range{0, 3});
    CHECK(replica.store->log().health == 0);
  }

  TEST_CASE("a part of a frame is never served, whatever comes next") {
    Node master(kFileStore);
    master.put(kPerFile + 2);
    const std::string raw = master.bytes(0, master.end());
    const std::uint64_t filler = std::uint64_t{kPerFile} * kMessage;
    for (const std::uint64_t part :
         {kMessage + 2ul, kMessage + 9ul, 2ul * kMessage - 1, filler + 20}) {
      CAPTURE(part);
      const std::uint64_t whole = part / kMessage * kMessage;
      for (const Reopen how : {Reopen::kStop, Reopen::kCrash, Reopen::kRebuild}) {
        Node replica(kFileStore);
        REQUIRE(replica.take(raw.substr(0, part), 7) == TENON_OK);
        CHECK(replica.bytes(0, part) == raw.substr(0, part));
        CHECK(replica.call(&tenon_storage::truncate, part, 0u, nullptr) == TENON_CONFLICT);
        CHECK(replica.store->append(Message{}).status == TENON_CONFLICT);
        if (how == Reopen::kRebuild) {  // as when it becomes the master
          REQUIRE(replica.call(&tenon_storage::rebuild_counters, nullptr) == TENON_OK);
        } else {
          replica.reopen(how);
        }
        CHECK(replica.end() == whole);
        CHECK(replica.range().second == whole / kMessage);
        for (std::uint64_t at = whole; at < raw.size(); at += 3) {
          REQUIRE(replica.take(raw.substr(at, 3), 2) == TENON_OK);
        }
        CHECK(replica.bytes(0, raw.size()) == raw);
        CHECK(replica.served() == master.served());
      }
    }
  }

  TEST_CASE("a visible limit from before recovery holds, and the counters know what lies behind") {
    Node n(kFileStore);
    n.put(2, "T", 0, into_light("%LMQ%a"));
    std::uint64_t limit = n.end();
    n.call(&tenon_storage::set_visible_limit, limit);
    const Positions hidden = n.put(2 * kPerFile, "T", 0, into_light("%LMQ%a"));
    n.before_recovery = [&] { n.call(&tenon_storage::set_visible_limit, limit); };
    n.always([&] {
      CHECK(n.range() == Range{0, 2});
      CHECK(n.store->log().dispatched == limit);
      CHECK(n.found().size() == 2);
      CHECK(n.store->message_at(hidden[0]).empty());
    });
    CHECK(n.call(&tenon_storage::truncate, hidden[3] + 4, 1u, nullptr) == TENON_CONFLICT);
    REQUIRE(n.call(&tenon_storage::truncate, hidden[3], 1u, nullptr) == TENON_OK);
    n.put(1, "T", 0, into_light("%LMQ%a"));
    CHECK(n.last_offset == 5);
    for (std::int64_t visible = 3; visible <= 6; ++visible) {
      limit += n.store->message_at(0).size();
      n.call(&tenon_storage::set_visible_limit, limit);
      CHECK(n.range() == Range{0, visible});
      CHECK(n.range("%LMQ%a") == Range{0, visible});
    }
  }

  TEST_CASE("a reset of an active store waits for its readers") {
    Node n(kFileStore);
    n.put(2 * kPerFile);
    Held held;
    REQUIRE(n.call(&tenon_storage::message_at, std::uint64_t{0}, &held.view, &held.hold, nullptr) ==
            TENON_OK);
    const std::string first = held.text();
    std::atomic<tenon_status> status{TENON_PENDING};
    std::thread resets([&] { status = n.call(&tenon_storage::reset, std::uint64_t{0}, nullptr); });
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
    CHECK(status == TENON_PENDING);
    CHECK(held.text() == first);
    held.release();
    resets.join();
    REQUIRE(status == TENON_OK);
    const Positions put = n.put(2);
    CHECK(put[0] == 0);
    n.always([&] {
      CHECK(n.served() == put);
      CHECK(n.found() == put);
    });
  }
}

}  // namespace tenon::test::contract

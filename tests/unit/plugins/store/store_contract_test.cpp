// What tenon/abi/storage.h promises, on every storage plug-in that comes with Tenon.
//
// TENON_TEST_STORE=FILE runs it on the plug-in of a file too, whose option `segment` is the size of what
// it deletes at a time.
#include "served_store.h"

#include "tenon/base/endian.h"

#include <doctest/doctest.h>

#include <atomic>
#include <cstdlib>
#include <random>
#include <string>
#include <thread>
#include <utility>
#include <vector>

namespace tenon::test::contract {

TEST_SUITE("store/contract") {
  TEST_CASE("functions 18 to 22 are offered together, and said to be") {
    const Served s;
    const bool raw = (s.table->caps & TENON_STORAGE_RAW) != 0;
    CHECK((s.table->append_raw != nullptr) == raw);
    CHECK((s.table->truncate != nullptr) == raw);
    CHECK((s.table->reset != nullptr) == raw);
    CHECK((s.table->set_visible_limit != nullptr) == raw);
    CHECK((s.table->rebuild_counters != nullptr) == raw);
  }

  TEST_CASE("records are written as the codec of the protocol writes them") {
    Served s;
    for (int i = 0; i < 64; ++i) {
      Message m;
      m.topic = std::string(static_cast<std::size_t>(1 + i), 't');
      m.queue_id = static_cast<std::uint32_t>(i);
      m.body = std::string(static_cast<std::size_t>(i * 37 % 900), 'b');
      m.properties = std::string(static_cast<std::size_t>(i * 53 % 700), 'p');
      m.flag = -i;
      m.born_host.v6 = i % 2 == 1;
      m.store_host.v6 = i % 3 == 1;
      const tenon_append_result r = s.store.append(m);
      proto::MessageRecord record;
      record.topic = m.topic;
      record.queue_id = i;
      record.flag = m.flag;
      record.queue_offset = r.queue_offset;
      record.phys_offset = static_cast<std::int64_t>(r.phys);
      record.born_ms = m.born_ms;
      record.born_host = m.born_host;
      record.store_ms = r.store_ms;
      record.store_host = m.store_host;
      record.body = as_bytes(m.body);
      record.properties = m.properties;
      std::string expected(proto::encoded_message_bytes(record), '\0');
      proto::encode_message(record, reinterpret_cast<std::byte*>(expected.data()));
      CHECK((s.store.fetch(r.phys, r.bytes) == expected));
    }
  }

  // store §26.2, store §26.3
  TEST_CASE("an IPv6 born host moves the store time, and a body of nothing has CRC 0") {
    Served s;
    Message m;
    m.born_host.v6 = true;
    m.store_ms = 1'700'000'000'123;
    const auto r = s.store.append(m);
    const std::string record = s.store.fetch(r.phys, r.bytes);
    CHECK(load_be<std::int64_t>(record.data() + 68) == 1'700'000'000'123);
    CHECK(load_be<std::int32_t>(record.data() + 8) == 0);
    CHECK(load_be<std::int32_t>(record.data() + 36) == proto::sys_flag::kBornHostV6);
    m.body = "a";  // CRC-32 e8b7be43, of which bit 31 is cleared
    const auto one = s.store.append(m);
    CHECK(load_be<std::uint32_t>(s.store.fetch(one.phys, one.bytes).data() + 8) == 0x68b7be43u);
  }

  // store §26.8
  TEST_CASE("a negative tag hash is stored with its sign extended") {
    Served s;
    Message m;
    m.properties = properties_of({{"TAGS", "payment-success"}});
    s.store.append(m);
    CHECK(s.store.entries("TopicTest", 0, 0).at(0).tags_code ==
          static_cast<std::int64_t>(0xFFFFFFFF9FAEEF3Cull));
  }

  // store §26.6
  TEST_CASE("prepared and rollback records have no queue entry; only prepared ones are indexed") {
    Served s;
    Message m;
    m.properties = properties_of({{"KEYS", "p"}});
    m.sys_flag = proto::sys_flag::kTransactionPrepared;
    CHECK(s.store.append(m).queue_offset == 0);
    m.properties = properties_of({{"KEYS", "r"}});
    m.sys_flag = proto::sys_flag::kTransactionRollback;
    CHECK(s.store.append(m).queue_offset == 0);
    CHECK(s.store.query("TopicTest", "p").size() == 1);
    CHECK(s.store.query("TopicTest", "r").empty());
    m.sys_flag = proto::sys_flag::kTransactionCommit;
    CHECK(s.store.append(m).queue_offset == 0);
    CHECK(s.store.bounds("TopicTest", 0).max == 1);
  }

  TEST_CASE("a refused record has nothing but its status, and the others of the call are stored") {
    Served s;
    std::vector<Message> all(6);
    all[1].topic = "";
    all[2].topic = "../up";
    all[3].body = std::string(kFile, 'x');
    all[4].properties = std::string(32768, 'p');
    const auto results = s.store.append(all);
    CHECK(s.store.call_status == TENON_OK);
    CHECK_FALSE(s.store.error().empty());
    const tenon_status expected[] = {
        TENON_OK, TENON_INVALID, TENON_INVALID, TENON_INVALID, TENON_LIMIT, TENON_OK};
    for (std::size_t i = 0; i < all.size(); ++i) {
      CAPTURE(i);
      CHECK(results[i].status == expected[i]);
      CHECK((results[i].bytes > 0) == (expected[i] == TENON_OK));
    }
    CHECK(results[0].phys == 0);
    CHECK(results[5].phys == results[0].bytes);
    CHECK(results[5].queue_offset == 1);
    CHECK(s.store.log().end == results[5].phys + results[5].bytes);
  }

  TEST_CASE("a store that was stopped is closed for all records of a call") {
    Served s;
    s.put();
    s.store.stop();
    for (const auto& r : s.store.append(std::vector<Message>(2))) {
      CHECK(r.status == TENON_CLOSED);
    }
    CHECK((s.store.log().health & TENON_HEALTH_NOT_WRITABLE) != 0);
  }

  TEST_CASE("a queue is known by its handle") {
    Served s;
    CHECK(s.store.queue("TopicTest", 3) == 0);
    CHECK(s.store.call_status == TENON_NOT_FOUND);
    CHECK(s.store.queue("a/b", 0, true) == 0);
    CHECK(s.store.call_status == TENON_INVALID);
    const tenon_queue q = s.store.queue("TopicTest", 3, true);
    REQUIRE(q != 0);
    CHECK(s.store.queue("TopicTest", 3) == q);
    CHECK(s.store.queue("TopicTest", 4, true) != q);
    CHECK(s.read(q, 0) == TENON_EMPTY);

    Message m;
    m.queue_id = 3;
    tenon_record r = to_record(m);
    const auto append_to = [&](tenon_queue handle) {
      r.queue = handle;
      tenon_append_result result{};
      CHECK(s.table->append(s.self, &r, sizeof r, 1, &result, sizeof result, nullptr) == TENON_OK);
      return result.status;
    };
    CHECK(append_to(q) == TENON_OK);
    r.queue_id = 4;
    CHECK(append_to(q) == TENON_INVALID);
    CHECK(append_to(4711) == TENON_NOT_FOUND);
    CHECK(s.read(4711, 0) == TENON_NOT_FOUND);
    tenon_queue_bounds b{};
    b.size = sizeof b;
    CHECK(s.table->queue_bounds(s.self, 4711, &b) == TENON_NOT_FOUND);
    CHECK(s.table->queue_bounds(s.self, q, &b) == TENON_OK);
    CHECK(b.max_offset == 1);
  }

  TEST_CASE("dropped topics are gone, their handles are stale") {
    Served s;
    s.put(2, "Gone");
    s.put();
    s.settle();
    const tenon_queue q = s.store.queue("Gone", 0);
    const tenon_str keep = tenon_str_of("TopicTest");
    std::uint32_t dropped = 0;
    CHECK(s.table->drop_topics(s.self, &keep, 1, &dropped, nullptr) == TENON_OK);
    CHECK(dropped == 1);
    tenon_queue_bounds b{};
    b.size = sizeof b;
    CHECK(s.table->queue_bounds(s.self, q, &b) == TENON_STALE);
    CHECK(s.read(q, 0) == TENON_STALE);
    CHECK(s.store.queue("Gone", 0) == 0);
    CHECK(s.store.bounds("TopicTest", 0).max == 1);
    // The topic comes back as a new one.
    CHECK(s.put(1, "Gone").queue_offset == 0);
    CHECK(s.store.queue("Gone", 0) != q);
    CHECK(s.read(q, 0) == TENON_STALE);
  }

  TEST_CASE("entries are read from any offset, and each wrong one has its status") {
    Served s;
    s.put(5 * kPerFile);
    s.settle();
    s.trim(2);
    const tenon_queue q = s.store.queue("TopicTest", 0);
    const auto [min, max] = s.store.bounds("TopicTest", 0);
    CHECK(min == 2 * kPerFile);
    CHECK(max == 5 * kPerFile);
    CHECK(s.read(q, min - 1) == TENON_RANGE_LOW);
    CHECK(s.read(q, max) == TENON_RANGE_END);
    CHECK(s.read(q, max + 1) == TENON_RANGE_HIGH);
    const auto all = s.store.entries("TopicTest", 0, min);
    REQUIRE(all.size() == static_cast<std::size_t>(max - min));
    CHECK(all[0].phys == 2 * kFile);
    CHECK(all[0].bytes == kMessage);
    const auto late = s.put(1, "Late");
    s.settle();
    tenon_queue_bounds b{};
    b.size = sizeof b;
    REQUIRE(s.table->queue_bounds(s.self, q, &b) == TENON_OK);
    CHECK(b.min_phys == all[0].phys);
    CHECK(b.last_store_ms == kNow);
    REQUIRE(s.table->queue_bounds(s.self, s.store.queue("Late", 0), &b) == TENON_OK);
    CHECK(b.min_phys == late.phys);
  }

  TEST_CASE("a position is that of a record, or the answer says why not") {
    Served s;
    const auto first = s.put();
    const auto last = s.put(2 * kPerFile);
    CHECK(s.store.message_at(first.phys).size() == kMessage);
    CHECK(s.store.message_at(last.phys) == s.store.fetch(last.phys, kMessage));
    CHECK(s.store.message_at(first.phys + 4).empty());
    CHECK(s.store.call_status == TENON_CORRUPT);
    CHECK(s.store.message_at(last.phys + kMessage).empty());
    CHECK(s.store.call_status == TENON_NOT_FOUND);
    s.trim(1);
    CHECK(s.store.message_at(first.phys).empty());
    CHECK(s.store.call_status == TENON_NOT_FOUND);
  }

  TEST_CASE("what was removed has no view, and the next file is named") {
    Served s;
    const auto last = s.put(3 * kPerFile);
    REQUIRE(s.trim(1).files == 1);
    const tenon_extent wanted[] = {{0, kMessage, 0}, {last.phys, kMessage, 0}};
    for (const std::uint32_t flags : {std::uint32_t{0}, std::uint32_t{TENON_FETCH_NO_FAULT}}) {
      tenon_view views[2] = {};
      tenon_hold hold{};
      std::uint64_t next = 0;
      REQUIRE(s.table->fetch(
                  s.self, wanted, 2, flags, views, sizeof(tenon_view), &next, &hold, nullptr) ==
              TENON_OK);
      CHECK(views[0].ptr == nullptr);
      CHECK(next == kFile);
      CHECK((views[1].ptr == nullptr) == ((views[1].flags & TENON_COLD) != 0));
      Held{views[1], hold}.release();
    }
  }

  TEST_CASE("what is outside of a queue is not cold") {
    Served s;
    if (!TENON_HAS(s.table, tenon_storage, index_probe)) {
      return;
    }
    s.put(3);
    s.settle();
    const tenon_queue q = s.store.queue("TopicTest", 0);
    for (const std::int64_t from : {-1, 3, 4}) {
      std::uint32_t flags = TENON_COLD;
      CHECK(s.table->index_probe(s.self, q, from, 32, &flags) == TENON_OK);
      CHECK(flags == 0);
    }
  }

  TEST_CASE("the log is read in pieces that end with its files") {
    Served s;
    s.put(3 * kPerFile);
    s.trim(1);
    std::uint64_t at = s.store.log().min_phys;
    const auto read = [&](std::uint64_t phys, std::uint32_t bytes, Held& out) {
      return s.table->read_log(s.self, phys, bytes, 0, &out.view, &out.hold, nullptr);
    };
    Held piece;
    CHECK(read(at - 1, 100, piece) == TENON_RANGE_LOW);
    while (at < s.store.log().end) {
      REQUIRE(read(at, 5000, piece) == TENON_OK);
      CHECK(piece.view.len > 0);
      CHECK(piece.view.len <= 5000);
      CHECK(at / kFile == (at + piece.view.len - 1) / kFile);
      if (at % kFile == 0) {
        CHECK(piece.text().substr(0, kMessage) == s.store.message_at(at));
      }
      at += piece.view.len;
      piece.release();
    }
    CHECK(at == s.store.log().end);
    CHECK(read(at, 100, piece) == TENON_RANGE_END);
  }

  TEST_CASE("a view stays good until its release, whatever becomes of the store") {
    Served s;
    s.put(4 * kPerFile);
    s.settle();
    const std::string first = s.store.message_at(0);
    // Nobody else holds the files between the first and the last of them.
    const tenon_extent wanted[] = {
        {0, kMessage, 0}, {kFile, kMessage, 0}, {2 * kFile, kMessage, 0}, {3 * kFile, kMessage, 0}};
    tenon_view views[4] = {};
    Held fetched;
    Held record;
    Held piece;
    REQUIRE(s.table->fetch(
                s.self, wanted, 4, 0, views, sizeof(tenon_view), nullptr, &fetched.hold, nullptr) ==
            TENON_OK);
    REQUIRE(s.table->message_at(s.self, 0, &record.view, &record.hold, nullptr) == TENON_OK);
    REQUIRE(s.table->read_log(s.self, 0, kMessage, 0, &piece.view, &piece.hold, nullptr) ==
            TENON_OK);
    CHECK(s.trim(10).files == 3);
    std::uint32_t dropped = 0;
    CHECK(s.table->drop_topics(s.self, nullptr, 0, &dropped, nullptr) == TENON_OK);
    s.put(2 * kPerFile);
    s.store.stop();
    CHECK(Held{views[0], {}}.text() == first);
    for (std::uint64_t i = 0; i < 4; ++i) {
      CHECK(load_be<std::uint64_t>(views[i].ptr + proto::kRecordPhysOffsetAt) == i * kFile);
    }
    CHECK(record.text() == first);
    CHECK(piece.text() == first);
    std::thread([&] {
      fetched.release();
      record.release();
      piece.release();
    }).join();
  }

  // store §26.21
  TEST_CASE("an offset is found by its time: the nearest as 4.9.8 has it, or a bound") {
    Served s;
    for (const std::int64_t ms : {1000, 2000, 2000, 2000, 3000, 9000}) {
      Message m;
      m.store_ms = ms;
      s.store.append(m);
    }
    s.settle();
    const auto at = [&](std::int64_t ms, std::uint32_t boundary = TENON_BOUNDARY_NEAREST) {
      return s.store.offset_by_time("TopicTest", 0, ms, boundary).value_or(-1);
    };
    CHECK(at(999) == 0);  // spec: store §16
    CHECK(at(1500) == 0);
    CHECK(at(1600) == 1);
    CHECK(at(2000) == 2);
    CHECK(at(2400) == 3);
    CHECK(at(2500) == 3);
    CHECK(at(2501) == 4);
    CHECK(at(6000) == 4);
    CHECK(at(6100) == 5);
    CHECK(at(10000) == 5);
    CHECK(at(2000, TENON_BOUNDARY_LOWER) == 1);
    CHECK(at(2000, TENON_BOUNDARY_UPPER) == 3);
    CHECK(at(2500, TENON_BOUNDARY_LOWER) == 4);
    CHECK(at(2500, TENON_BOUNDARY_UPPER) == 3);
    CHECK(at(9001, TENON_BOUNDARY_LOWER) == 6);
    CHECK(at(999, TENON_BOUNDARY_UPPER) == 0);
    CHECK(at(2000, 3) == -1);
    CHECK(s.store.call_status == TENON_INVALID);
    CHECK(s.store.time_of("TopicTest", 0, 4) == 3000);
    for (const std::int64_t offset : {-1, 6}) {
      CHECK_FALSE(s.store.time_of("TopicTest", 0, offset).has_value());
      CHECK(s.store.call_status == TENON_NOT_FOUND);
    }
  }

  TEST_CASE("a key is found within its topic and time, newest first") {
    Served s;
    std::vector<std::uint64_t> phys;
    for (int i = 0; i < 4; ++i) {
      Message m;
      m.store_ms = kNow + i * 1000;
      m.properties = properties_of({{"KEYS", "k other"}, {"UNIQ_KEY", "u" + std::to_string(i)}});
      phys.push_back(s.store.append(m).phys);
    }
    s.host.fixed_wall_ms = kNow + 60'000;
    s.put();  // without a key
    s.settle();
    using Hits = std::vector<std::uint64_t>;
    CHECK(s.store.query("TopicTest", "k") == Hits(phys.rbegin(), phys.rend()));
    CHECK(s.store.query("TopicTest", "other").size() == 4);
    CHECK(s.store.query("TopicTest", "u2") == Hits{phys[2]});
    CHECK(s.store.query("TopicTest", "k", kNow + 1000, kNow + 2000) == Hits{phys[2], phys[1]});
    CHECK(s.store.query("TopicTest", "k", 0, INT64_MAX, 1) == Hits{phys[3]});
    CHECK(s.store.query("TopicTest", "K").empty());
    CHECK(s.store.query("Topic", "k").empty());

    tenon_key_query q{};
    q.size = sizeof q;
    q.max = 1;
    q.topic = tenon_str_of("TopicTest");
    q.key = tenon_str_of("u0");
    q.end_ms = INT64_MAX;
    tenon_extent extent{};
    tenon_key_result r{};
    r.size = sizeof r;
    REQUIRE(s.table->query_keys(s.self, &q, &extent, sizeof extent, &r, nullptr) == TENON_OK);
    CHECK(s.store.fetch(extent.phys, extent.bytes) == s.store.message_at(phys[0]));
    CHECK(r.last_update_ms == kNow + 3000);  // of the index, not of the log
    CHECK(r.last_update_phys == phys[3]);
  }

  TEST_CASE("the host hears of each entry, in the order of the log") {
    Served s;
    std::vector<std::uint64_t> phys;
    for (std::uint32_t i = 0; i < 6; ++i) {
      Message m;
      m.queue_id = i % 2;
      m.properties = properties_of({{"TAGS", "t" + std::to_string(i)}});
      phys.push_back(s.store.append(m).phys);
    }
    REQUIRE(s.host.arrived(6));
    const auto arrivals = s.host.arrivals();
    REQUIRE(arrivals.size() == 6);
    for (std::size_t i = 0; i < 6; ++i) {
      CHECK(arrivals[i].phys == phys[i]);
      CHECK(arrivals[i].topic == "TopicTest");
      CHECK(arrivals[i].queue_id == i % 2);
      CHECK(arrivals[i].queue_offset == static_cast<std::int64_t>(i / 2));
      CHECK(arrivals[i].store_ms == kNow);
      CHECK(arrivals[i].properties == properties_of({{"TAGS", "t" + std::to_string(i)}}));
      CHECK(arrivals[i].tags_code == proto::tags_code_of(arrivals[i].properties));
    }
  }

  TEST_CASE("the host hears of each watermark") {
    Served s;
    const auto last = s.put(3 * kPerFile);
    const std::uint64_t end = last.phys + last.bytes;
    CHECK(s.host.reached(&tenon_progress::end, end));
    CHECK(s.host.reached(&tenon_progress::dispatched, end));
    CHECK(s.table->request_flush(s.self, TENON_NO_LIMIT) == TENON_OK);  // as far as there is one
    CHECK(s.host.reached(&tenon_progress::durable, end));
    if (s.table->flush_now != nullptr) {
      s.put();
      CHECK(s.table->flush_now(s.self, s.store.log().end, 10'000, nullptr) == TENON_OK);
      CHECK(s.store.log().durable == s.store.log().end);
    }
    REQUIRE(s.trim(1).files == 1);
    CHECK(s.host.reached(&tenon_progress::min_phys, kFile));
  }

  TEST_CASE("old files go, at most as many as asked, and queues and keys follow") {
    Served s;
    Message m;
    m.topic = "Early";
    m.properties = properties_of({{"KEYS", "k"}});
    s.store.append(m);
    s.put(5 * kPerFile);
    s.settle();
    CHECK(s.store.query("Early", "k").size() == 1);
    CHECK(s.trim(10, kNow).files == 0);  // not old enough
    const auto r = s.trim(2);
    CHECK(r.files == 2);
    CHECK(r.bytes == 2 * kFile);
    CHECK(s.store.log().min_phys == 2 * kFile);
    CHECK(s.store.query("Early", "k").empty());
    // A queue without messages keeps its place.
    const auto [min, max] = s.store.bounds("Early", 0);
    CHECK(min == 1);
    CHECK(max == 1);
    CHECK(s.read(s.store.queue("Early", 0), 0) == TENON_RANGE_LOW);
    CHECK(s.read(s.store.queue("Early", 0), 1) == TENON_RANGE_END);
    CHECK(s.put(1, "Early").queue_offset == 1);
  }

  TEST_CASE("a floor keeps what follows it") {
    Served s;
    if (s.table->set_floor == nullptr) {
      return;
    }
    s.put(5 * kPerFile);
    s.settle();
    CHECK(s.table->set_floor(s.self, 100) == TENON_OK);
    CHECK(s.trim(10).files == 0);
    CHECK(s.table->set_floor(s.self, kFile) == TENON_OK);
    CHECK(s.trim(10).files == 1);
    CHECK(s.table->set_floor(s.self, TENON_NO_LIMIT) == TENON_OK);
    CHECK(s.trim(10).files > 1);
  }

  TEST_CASE("snapshots are in order while messages come and go") {
    Served s;
    const tenon_queue q = s.store.queue("TopicTest", 0, true);
    std::atomic<bool> done{false};
    std::atomic<int> wrong{0};
    std::thread reader([&] {
      while (!done) {
        tenon_queue_bounds b{};
        b.size = sizeof b;
        s.table->queue_bounds(s.self, q, &b);
        const tenon_log_bounds l = s.store.log();
        wrong += b.min_offset <= b.max_offset && l.min_phys <= l.dispatched &&
                         l.dispatched <= l.frame_end && l.frame_end <= l.end && l.durable <= l.end
                     ? 0
                     : 1;
      }
    });
    for (int i = 0; i < 20; ++i) {
      s.put(kPerFile);
      s.trim(1);
    }
    done = true;
    reader.join();
    CHECK(wrong == 0);
  }

  TEST_CASE("a reader at the start of a queue takes no expiring entry for a damaged one") {
    Served s;
    const tenon_queue q = s.store.queue("TopicTest", 0, true);
    std::atomic<bool> done{false};
    std::atomic<int> failed{0};
    std::thread reader([&] {
      for (std::int64_t from = 0; !done;) {
        tenon_index_entry entry{};
        std::size_t n = 0;
        std::int64_t next = 0;
        const tenon_status status =
            s.table->index_read(s.self, q, from, &entry, sizeof entry, 1, &n, &next, nullptr);
        failed += status == TENON_IO ? 1 : 0;
        from = status == TENON_RANGE_LOW ? next : from;
      }
    });
    for (int i = 0; i < 300; ++i) {
      s.put(kPerFile);
      s.trim(1);
    }
    done = true;
    reader.join();
    CHECK(failed == 0);
  }

  TEST_CASE("a replica takes raw bytes in any pieces and serves the same") {
    Served leader;
    if ((leader.table->caps & TENON_STORAGE_RAW) == 0) {
      return;
    }
    for (int i = 0; i < 30; ++i) {
      Message m;
      m.body = std::string(static_cast<std::size_t>(50 + 37 * i), 'b');
      m.queue_id = static_cast<std::uint32_t>(i % 2);
      leader.store.append(m);
    }
    leader.settle();
    const std::uint64_t end = leader.store.log().end;
    Served replica(leader.plugin);
    std::mt19937 random(7);
    std::uint64_t at = 0;
    while (at < end) {
      Held held;
      const auto want = std::uniform_int_distribution<std::uint32_t>(1, 900)(random);
      REQUIRE(leader.table->read_log(
                  leader.self, at, want, TENON_READ_TO_END, &held.view, &held.hold, nullptr) ==
              TENON_OK);
      const tenon_bytes piece{held.view.ptr, held.view.len};
      CHECK(replica.table->append_raw(replica.self, at + 1, &piece, 1, nullptr) == TENON_CONFLICT);
      REQUIRE(replica.table->append_raw(replica.self, at, &piece, 1, nullptr) == TENON_OK);
      at += held.view.len;
      held.release();
    }
    replica.settle();
    for (const std::uint32_t id : {0u, 1u}) {
      const auto mine = replica.store.entries("TopicTest", id, 0);
      const auto theirs = leader.store.entries("TopicTest", id, 0);
      REQUIRE(mine.size() == theirs.size());
      for (std::size_t i = 0; i < mine.size(); ++i) {
        CHECK(replica.store.fetch(mine[i].phys, mine[i].bytes) ==
              leader.store.fetch(theirs[i].phys, theirs[i].bytes));
      }
    }
    replica.table->rebuild_counters(replica.self, nullptr);
    CHECK(replica.put().queue_offset == 15);
  }

  TEST_CASE("the log is cut at a record, and what it had behind is forgotten") {
    Served s;
    if ((s.table->caps & TENON_STORAGE_RAW) == 0) {
      return;
    }
    std::vector<std::uint64_t> phys;
    for (int i = 0; i < 2 * kPerFile; ++i) {
      Message m;
      m.properties = properties_of({{"KEYS", "k" + std::to_string(i)}});
      m.body = std::string(200, 'b');
      phys.push_back(s.store.append(m).phys);
    }
    s.settle();
    const auto cut = [&](std::uint64_t at, std::uint32_t flags = 0) {
      return s.table->truncate(s.self, at, flags, nullptr);
    };
    CHECK(cut(phys[5] + 1) == TENON_CONFLICT);
    CHECK(cut(s.store.log().end + kMessage) == TENON_CONFLICT);
    s.table->set_visible_limit(s.self, phys[6]);
    CHECK(cut(phys[5]) == TENON_CONFLICT);
    s.table->set_visible_limit(s.self, TENON_NO_LIMIT);
    for (const std::uint32_t flags : {std::uint32_t{0}, std::uint32_t{TENON_TRUNCATE_ERASE}}) {
      CHECK(cut(phys[5], flags) == TENON_OK);
      const tenon_log_bounds l = s.store.log();
      CHECK(l.end == phys[5]);
      CHECK(l.dispatched == phys[5]);
      CHECK(l.durable <= l.end);
      CHECK(s.store.bounds("TopicTest", 0).max == 5);
      CHECK(s.store.query("TopicTest", "k5").empty());
      CHECK(s.store.query("TopicTest", "k4").size() == 1);
      const auto next = s.put(2 * kPerFile);
      CHECK(next.queue_offset == 5 + 2 * kPerFile - 1);
      CHECK(s.store.message_at(phys[5]).size() == kMessage);
      s.settle();
    }
  }

  TEST_CASE("nothing behind the visible limit is dispatched until it moves") {
    Served s;
    if ((s.table->caps & TENON_STORAGE_RAW) == 0) {
      return;
    }
    const auto first = s.put();
    s.settle();
    const std::uint64_t limit = first.phys + first.bytes;
    CHECK(s.table->set_visible_limit(s.self, limit) == TENON_OK);
    const auto second = s.put();
    CHECK(second.queue_offset == 1);
    CHECK(s.store.log().visible_limit == limit);
    CHECK(s.store.log().dispatched == limit);
    CHECK(s.store.bounds("TopicTest", 0).max == 1);
    s.table->set_visible_limit(s.self, TENON_NO_LIMIT);
    s.settle();
    CHECK(s.store.bounds("TopicTest", 0).max == 2);
    CHECK(s.host.arrived(2));
  }

  TEST_CASE("a store that was reset begins empty where it is told to") {
    Served s;
    if ((s.table->caps & TENON_STORAGE_RAW) == 0) {
      return;
    }
    s.put(2 * kPerFile);
    s.store.stop();
    REQUIRE(s.store.recover() == TENON_OK);
    CHECK(s.table->reset(s.self, 3 * kFile + 1, nullptr) == TENON_INVALID);
    REQUIRE(s.table->reset(s.self, 3 * kFile, nullptr) == TENON_OK);
    REQUIRE(s.store.activate() == TENON_OK);
    CHECK(s.store.log().min_phys == 3 * kFile);
    CHECK(s.store.log().end == 3 * kFile);
    CHECK(s.store.bounds("TopicTest", 0).max == 0);
    const auto r = s.put();
    CHECK(r.phys == 3 * kFile);
    CHECK(r.queue_offset == 0);
  }
}

}  // namespace tenon::test::contract

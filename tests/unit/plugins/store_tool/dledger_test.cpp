// The log of a DLedger broker into a plain store.
#include "paths.h"
#include "stores.h"

#include "tenon/proto/json.h"
#include "tenon/store_tool/exchange.h"

#include <doctest/doctest.h>

#include <fstream>
#include <string>
#include <vector>

namespace tenon::test {

namespace fs = std::filesystem;

TEST_SUITE("store_tool/dledger") {
  // replication D1
  TEST_CASE("the log of a DLedger broker becomes a plain store, its source stays as it is") {
    const GoldenStore store("dledger");
    const auto before = contents(store.root(), {"."});
    const std::string to = (store.parent() / "plain").string();
    store_tool::DledgerOptions options;
    options.delays = store_tool::DelayTable::parse(store_tool::kDefaultDelayLevels).value();
    options.wall_ms = 1'900'000'000'000;
    std::vector<store_tool::Finding> findings;
    options.sink = [&](const store_tool::Finding& f) { findings.push_back(f); };
    const auto done = store_tool::import_dledger({store.root()}, to, options);
    REQUIRE_MESSAGE(done.has_value(), done.error().detail);
    CHECK(findings.empty());
    CHECK(contents(store.root(), {"."}) == before);
    check_well(to);

    const auto expected = proto::JsonDocument::parse(
        slurp(fs::path(data_dir()) / "store" / "dledger" / "expected.json"));
    REQUIRE(expected.has_value());
    const proto::JsonNode wanted = expected.value().root()["messages"];
    CHECK(done.value().records == wanted.size());
    CHECK(done.value().end_index + 1 >= static_cast<std::int64_t>(wanted.size()));
    const auto found = messages_of(to, done.value().topics);
    CHECK(found.size() == wanted.size());
    for (std::size_t i = 0; i < wanted.size(); ++i) {
      const proto::JsonNode m = wanted.at(i);
      const Place place{
          std::string(m["topic"].string()), *m["queueId"].integer(), *m["queueOffset"].integer()};
      REQUIRE(found.contains(place));
      CHECK(found.at(place).store_ms == *m["storeTimestamp"].integer());
      CHECK(static_cast<std::int64_t>(found.at(place).body.size()) ==
            *m["storedBodyLength"].integer());
    }
    for (const auto& e : fs::directory_iterator(store / "config")) {
      if (e.path().extension() == ".json") {
        CHECK(slurp(fs::path(to) / "config" / e.path().filename()) == slurp(e.path()));
      }
    }
    const auto again = store_tool::import_dledger({store.root()}, to, options);
    REQUIRE_FALSE(again.has_value());
    CHECK(again.error().code == Errc::kConflict);
  }

  TEST_CASE("of several members the one that is ahead is taken; a damaged entry ends a log") {
    const GoldenStore ahead("dledger");
    const GoldenStore behind("dledger");
    flip_bit(behind / "dledger-n0/data/00000000000000262144", 11);  // index of an entry
    store_tool::DledgerOptions options;
    std::vector<store_tool::Finding> findings;
    options.sink = [&](const store_tool::Finding& f) { findings.push_back(f); };
    const std::string to = (ahead.parent() / "plain").string();
    const auto done = store_tool::import_dledger({behind.root(), ahead.root()}, to, options);
    REQUIRE_MESSAGE(done.has_value(), done.error().detail);
    CHECK(done.value().source == ahead.root() + "/dledger-n0");
    CHECK(done.value().records == 50);
    const std::string part = (ahead.parent() / "part").string();
    const auto less = store_tool::import_dledger({behind.root()}, part, options);
    REQUIRE_MESSAGE(less.has_value(), less.error().detail);
    CHECK(less.value().records < 50);
    REQUIRE(findings.size() == 1);
    CHECK(findings[0].kind == "entry-tail");
    check_well(part);
  }

  TEST_CASE("an import that is stopped at any point leaves no folder, or the empty one of before") {
    const GoldenStore store("dledger");
    const fs::path to = store.parent() / "plain";
    bool is_there = false;
    SUBCASE("a new folder") {}
    SUBCASE("one that is there") {
      is_there = fs::create_directory(to);
    }
    store_tool::DledgerOptions options;
    int call = 1;
    for (;; ++call) {
      CAPTURE(call);
      options.progress = stop_at(call);
      const auto done = store_tool::import_dledger({store.root()}, to.string(), options);
      if (done) {
        break;
      }
      REQUIRE(done.error().code == Errc::kCancelled);
      CHECK(fs::exists(to) == is_there);
      CHECK((!is_there || fs::is_empty(to)));
    }
    CHECK(call >= 3);  // copying, and both passes of the repair
    check_well(to.string());
  }

  TEST_CASE("a damaged body is left out, and what follows it is not") {
    const GoldenStore store("dledger");
    const std::string data = "dledger-n0/data/00000000000000000000";
    flip_bit(store / data, slurp(store / data).find("dledger 25 "));
    store_tool::DledgerOptions options;
    std::vector<store_tool::Finding> findings;
    options.sink = [&](const store_tool::Finding& f) { findings.push_back(f); };
    const std::string to = (store.parent() / "plain").string();
    const auto done = store_tool::import_dledger({store.root()}, to, options);
    REQUIRE_MESSAGE(done.has_value(), done.error().detail);
    CHECK(done.value().records == 49);
    REQUIRE(findings.size() == 1);
    CHECK(findings[0].kind == "record-crc");
    CHECK(findings[0].text.find("left out") != std::string::npos);
    const auto found = messages_of(to, {"TopicD"});
    CHECK(found.size() == 49);
    CHECK_FALSE(found.contains({"TopicD", 1, 6}));
    CHECK(found.contains({"TopicD", 1, 7}));
    CHECK(found.contains({"TopicD", 0, 15}));  // the last of all
    CHECK(check_store(to).result.errors == 0);
  }

  TEST_CASE("a queue without messages keeps its position") {
    const GoldenStore store("dledger");
    fs::create_directories(store / "consumequeue/TopicOld/1");
    const fs::path units = store / "consumequeue/TopicOld/1/00000000000000010000";
    {
      std::ofstream file(units, std::ios::binary);
    }
    fs::resize_file(units, 10000);
    std::string unit(20, '\0');
    unit[11] = 100;
    write_at(units, 0, unit);  // offset 500, of a record that the log has no more
    const std::string to = (store.parent() / "plain").string();
    const auto done = store_tool::import_dledger({store.root()}, to, {});
    REQUIRE_MESSAGE(done.has_value(), done.error().detail);
    check_well(to);
    const auto folder = open_store(to);
    const store_tool::QueueFiles* queue = folder->find_queue("TopicOld", 1);
    REQUIRE(queue != nullptr);
    CHECK(store_tool::queue_end(*queue) == 501);
  }

  TEST_CASE("a batch queue without messages cannot keep its position, which is told") {
    const GoldenStore store("dledger");
    const GoldenStore batches("v5-batch");
    fs::create_directories(store / "batchconsumequeue/Gone");
    fs::copy(batches / "batchconsumequeue/Batches/0", store / "batchconsumequeue/Gone/3");
    std::vector<store_tool::Finding> told;
    store_tool::DledgerOptions options;
    options.sink = [&](const store_tool::Finding& f) { told.push_back(f); };
    REQUIRE(store_tool::import_dledger({store.root()}, store.parent() / "to", options).has_value());
    REQUIRE(told.size() == 1);
    CHECK(told[0].kind == "queue-restarts");
    CHECK(told[0].topic == "Gone");
    CHECK(told[0].queue_id == 3);
  }

  TEST_CASE("a folder without a DLedger log is refused") {
    const GoldenStore store("basic-clean");
    const auto done =
        store_tool::import_dledger({store.root()}, (store.parent() / "to").string(), {});
    REQUIRE_FALSE(done.has_value());
    CHECK(done.error().code == Errc::kNotFound);
  }
}

}  // namespace tenon::test

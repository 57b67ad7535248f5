// Large tables and their journals: what a crash leaves, and what is said of files that are wrong.
#include "tables/table_file.h"

#include "meta_requests.h"
#include "tables/groups.h"
#include "tables/offsets.h"
#include "tables/topics.h"
#include "util/shared_map.h"

#include "tenon/base/crc32.h"
#include "tenon/base/endian.h"
#include "tenon/base/file_calls.h"

#include <doctest/doctest.h>
#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <iterator>
#include <map>
#include <memory>
#include <random>
#include <set>
#include <string>
#include <vector>

namespace tenon::broker::test::meta {
namespace {

/// More topics than are rewritten with each change, under a clock that never makes a rewrite due.
struct LargeTopics {
  LargeTopics() {
    REQUIRE(topics.load().has_value());
    std::vector<Topics::Update> many;
    for (std::size_t i = 0; i <= TableFile::kSmallTable; ++i) {
      many.push_back({{.name = "Old" + std::to_string(i)}, {}});
    }
    REQUIRE(topics.update(std::move(many)).has_value());
    snapshot = read_text(file);
  }
  /// What a start finds in the directory as it is now.
  proto::TopicTable after_crash() const {
    Topics next(config, clock);
    REQUIRE(next.load().has_value());
    return next.table();
  }
  void add(const std::string& name) { REQUIRE(topics.update({.name = name}).has_value()); }

  TempFolder folder{};
  ManualClock clock{};
  BrokerConfig config = test_config(folder.path());
  Topics topics{config, clock};
  std::filesystem::path file = folder.path() / "config/topics.json";
  std::filesystem::path journal = folder.path() / "config/topics.json.journal";
  std::string snapshot{};
};

class FailingSyncs {
 public:
  FailingSyncs() {
    file_calls().fsync = [](int) {
      errno = EIO;
      return -1;
    };
  }
  ~FailingSyncs() { file_calls() = real_; }
  FailingSyncs(const FailingSyncs&) = delete;
  FailingSyncs& operator=(const FailingSyncs&) = delete;

 private:
  FileCalls real_ = file_calls();
};

}  // namespace

TEST_SUITE("broker/table_file") {
  TEST_CASE("a shared map agrees with std::map, and its copies stay what they were") {
    using Model = std::map<std::string, std::shared_ptr<const std::string>>;
    std::mt19937 random(7);  // NOLINT(cert-msc32-c,cert-msc51-cpp): the same run every time
    SharedMap<std::string> map;
    Model model;
    std::vector<std::pair<SharedMap<std::string>, Model>> copies;
    for (int step = 1; step <= 6000; ++step) {
      const auto name = std::make_shared<const std::string>(std::to_string(random() % 2000));
      if (random() % 3 == 0) {
        REQUIRE(map.erase(*name) == (model.erase(*name) == 1));
      } else {
        map.set(*name, name);
        model[*name] = name;
      }
      if (step % 1000 == 0 || step == 5 || step == 5990) {
        copies.emplace_back(map, model);
      }
    }
    for (const auto& copy : copies) {
      Model seen;
      copy.first.for_each([&](const auto& name) { seen[*name] = copy.first.get(*name); });
      CHECK((seen == copy.second));
      CHECK(copy.first.size() == copy.second.size());
      Model differing;
      std::set_symmetric_difference(model.begin(),
                                    model.end(),
                                    seen.begin(),
                                    seen.end(),
                                    std::inserter(differing, differing.end()));
      std::set<std::string> named;
      map.for_each_difference(copy.first, [&](std::string_view name) { named.emplace(name); });
      CHECK(std::ranges::equal(named, differing, {}, {}, &Model::value_type::first));
    }
  }

  TEST_CASE(
      "changes of a large table are durable without a rewrite, which follows when it is due") {
    LargeTopics t;
    t.add("New");
    REQUIRE(t.topics.create_for_send("Sent", "TBW102", 4, 0) != nullptr);
    REQUIRE(t.topics.remove("Old1").value());
    t.topics.permission_changed();
    REQUIRE(t.topics.persist().has_value());
    CHECK(read_text(t.file) == t.snapshot);
    CHECK((t.after_crash().topics == t.topics.table().topics));
    CHECK(t.after_crash().version == t.topics.version());
    SUBCASE("by time") {
      t.clock.advance_ms(1000);
      REQUIRE(t.topics.persist().has_value());
    }
    SUBCASE("at shutdown") {
      REQUIRE(t.topics.flush().has_value());
    }
    SUBCASE("after the next start") {
      Topics next(t.config, t.clock);
      REQUIRE(next.load().has_value());
      REQUIRE(next.persist().has_value());
    }
    CHECK_FALSE(std::filesystem::exists(t.journal));
    CHECK((proto::decode_topic_table(read_text(t.file)).value().topics == t.topics.table().topics));
  }

  TEST_CASE("a journal that is cut anywhere yields its whole records; a damaged one is named") {
    LargeTopics t;
    t.add("First");
    const std::size_t first_end = read_text(t.journal).size();
    t.add("Second");
    const std::string whole = read_text(t.journal);
    for (const std::size_t size :
         {std::size_t{0}, std::size_t{12}, first_end - 1, first_end, whole.size() - 1}) {
      write_text(t.journal, whole.substr(0, size));
      const auto found = t.after_crash().topics;
      CHECK(found.contains("First") == (size >= first_end));
      CHECK_FALSE(found.contains("Second"));
    }
    const Warnings warnings;
    std::string damaged = whole;
    damaged[first_end - 20] ^= 1;
    write_text(t.journal, damaged);
    CHECK(t.after_crash().topics.contains("Second"));
    CHECK(warnings.count("topics.json.journal", "line=2") == 1);
  }

  TEST_CASE("a journal under the name that 1.5.0 gives it beside compressed batches is read") {
    LargeTopics t;
    t.add("New");
    const std::string whole = read_text(t.journal);
    const std::string header = fmt::format(
        "tenon-journal/2 batch.compression needs Tenon 1.3 {:08x}", crc32(as_bytes(t.snapshot)));
    write_text(t.journal,
               fmt::format(
                   "{:08x} {}{}", crc32(as_bytes(header)), header, whole.substr(whole.find('\n'))));
    const Warnings warnings;
    CHECK(t.after_crash().topics.contains("New"));
    CHECK(warnings.count("topics.json", "was replaced") == 0);
  }

  TEST_CASE("a file that another broker wrote after our crash wins over the journal") {
    LargeTopics t;
    t.add("Ours");
    t.add("Both");
    t.add("Gone");
    REQUIRE(t.topics.remove("Gone").value());
    REQUIRE(t.topics.remove("Old1").value());
    auto theirs = proto::decode_topic_table(t.snapshot).value();
    theirs.topics["Both"] = {.name = "Both", .read_queue_count = 3};
    write_text(t.file, proto::encode(theirs, true));
    const Warnings warnings;
    const auto found = t.after_crash().topics;
    CHECK(found.contains("Ours"));
    CHECK(found.at("Both").read_queue_count == 3);
    CHECK(found.contains("Old1"));
    CHECK_FALSE(found.contains("Gone"));
    CHECK(warnings.count("topics.json", "was replaced") == 1);
  }

  TEST_CASE("a topic that a send creates is not sent to before it is durable") {
    LargeTopics t;
    {
      const FailingSyncs failing;
      CHECK(t.topics.create_for_send("New", "TBW102", 4, 0) == nullptr);
      CHECK(t.topics.update({.name = "Other"}).has_error());
      CHECK(t.topics.published().get()->get("New") == nullptr);
    }
    REQUIRE(t.topics.create_for_send("New", "TBW102", 4, 0) != nullptr);
    CHECK(t.topics.published().get()->get("New") != nullptr);
    CHECK(t.after_crash().topics.contains("New"));
  }

  TEST_CASE("groups and removed offsets of large tables survive a crash") {
    const TempFolder folder;
    const ManualClock clock;
    const BrokerConfig config = test_config(folder.path());
    Groups groups(config, clock);
    Offsets offsets(folder.path());
    SUBCASE("one file of offsets") {}
    SUBCASE("with LMQ") {
      offsets.keep_light_file();
    }
    REQUIRE(groups.load().has_value());
    for (std::size_t i = 0; i <= 2 * TableFile::kSmallTable; ++i) {
      offsets.commit(
          groups.find_or_create("G" + std::to_string(i))->name, i == 0 ? "Other" : "T", 0, 5);
    }
    REQUIRE(groups.persist().has_value());
    REQUIRE(offsets.persist().has_value());
    REQUIRE(groups.update({.name = "New"}).has_value());
    REQUIRE(groups.remove("G1").value());
    offsets.remove_group("G1");
    offsets.remove_topic("Other");
    REQUIRE(offsets.sync().has_value());
    CHECK(std::filesystem::exists(folder.path() / "config/subscriptionGroup.json.journal"));

    Groups next_groups(config, clock);
    REQUIRE(next_groups.load().has_value());
    CHECK((next_groups.table().groups == groups.table().groups));
    Offsets next(folder.path());
    next.keep_light_file();
    REQUIRE(next.load().has_value());
    CHECK(next.query("G0", "Other", 0) == -1);
    CHECK(next.query("G1", "T", 0) == -1);
    CHECK(next.query("G2", "T", 0) == 5);
  }

  TEST_CASE("an empty table without a backup stops the start; with one it is a warning") {
    for (const std::string name :
         {"topics.json", "subscriptionGroup.json", "consumerOffset.json"}) {
      CAPTURE(name);
      const TempFolder folder;
      const BrokerConfig config = test_config(folder.path());
      const auto load = [&]() -> Result<> {
        TENON_TRY(Topics(config, system_clock()).load());
        TENON_TRY(Groups(config, system_clock()).load());
        return Offsets(folder.path()).load();
      };
      const auto file = folder.path() / "config" / name;
      write_text(file, "");
      const auto refused = load();
      REQUIRE(refused.has_error());
      CHECK(mentions(refused.error().detail, file.string() + " is unusable (it is empty)"));
      write_text(file, std::string("\xff\xfe{\0}\0", 6));
      CHECK(mentions(load().error().detail, "UTF-16"));
      const Warnings warnings;
      write_text(file, "");
      write_text(file.string() + ".bak", "\xef\xbb\xbf{}");
      CHECK(load().has_value());
      CHECK(warnings.count(name, "it is empty") == 1);
      CHECK(warnings.count(name, "has no member") == 1);
    }
  }

  TEST_CASE("an entry whose key and name differ replaces no other, and both are named") {
    const TempFolder folder;
    const BrokerConfig config = test_config(folder.path());
    write_text(
        folder.path() / "config/topics.json",
        R"({"topicConfigTable":{"A":{"topicName":"A","perm":6},"B":{"topicName":"A","perm":4}}})");
    write_text(
        folder.path() / "config/subscriptionGroup.json",
        R"({"subscriptionGroupTable":{"G":{"groupName":"G"},"H":{"groupName":"G","retryMaxTimes":1}}})");
    const Warnings warnings;
    Topics topics(config, system_clock());
    Groups groups(config, system_clock());
    REQUIRE(topics.load().has_value());
    REQUIRE(groups.load().has_value());
    CHECK(topics.find("A")->config().perm == 6);
    CHECK(topics.find("B")->config().perm == 4);
    CHECK(groups.find("G")->retry_max_times == 16);
    CHECK(groups.find("H")->retry_max_times == 1);
    CHECK(warnings.count("'B' of a file is named 'A'", "topics.json") == 1);
    CHECK(warnings.count("'H' of a file is named 'G'", "subscriptionGroup.json") == 1);
  }
}

}  // namespace tenon::broker::test::meta

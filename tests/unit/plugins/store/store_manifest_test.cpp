// What a start proves of queues and index, how little it reads for that, and which records it takes for torn.
#include "small_store.h"
#include "store_audit.h"

#include <doctest/doctest.h>

#include <filesystem>
#include <fstream>
#include <functional>
#include <map>

namespace tenon::test {
namespace {

namespace fs = std::filesystem;

/// A topic whose messages all lie many segments before the end of the log, after a clean stop.
struct QuietTopic : SmallStore {
  static constexpr int kQuietMessages = 45;

  QuietTopic() {
    host.set("scrub_rate", 0);
    open();
    for (int i = 0; i < kQuietMessages; ++i) {
      const std::string key = "k" + std::to_string(i);
      put({.queue_id = static_cast<std::uint32_t>(i % 2),
           .body = key,
           .properties = properties_of({{"KEYS", key}, {"TAGS", "A"}})});
    }
    for (int i = 0; i < 6; ++i) {
      put({.topic = "Busy", .body = std::string(3000, 'b')});
    }
    store.reset();
  }
  void put(const Message& m) const { REQUIRE(store->append(m).status == TENON_OK); }
  void mark_crashed() const { std::ofstream{root / "abort"}; }
  int scanned() const {
    const std::string log = host.log_text();
    return std::stoi(log.substr(log.rfind("scanned_records=") + 16));
  }
  void check_whole() const {
    const Audit audit = audit_store(*store, "TopicTest", 2, true);
    CHECK(audit.messages.size() == kQuietMessages);
    for (const Audited& m : audit.messages) {
      CHECK(store->query("TopicTest", m.key).size() == 1);
      CHECK(store->entries("TopicTest", m.queue_id, m.offset).at(0).tags_code == 'A');
    }
  }
};

void write_into(const fs::path& path, std::uint64_t at, const std::string& bytes) {
  std::fstream file(path, std::ios::in | std::ios::out | std::ios::binary);
  REQUIRE((file.seekp(static_cast<std::streamoff>(at)) << bytes));
}

}  // namespace

TEST_SUITE("store_file/manifest") {
  TEST_CASE("a start after a crash reads one segment of a sound store") {
    QuietTopic s;
    s.mark_crashed();
    s.open();
    CHECK(s.scanned() == 1);
    s.check_whole();
  }

  TEST_CASE("a start rebuilds any file of a queue or the index, however it is damaged") {
    const std::map<std::string, std::function<void(const fs::path&)>> damages{
        {"deleted", [](const fs::path& file) { fs::remove(file); }},
        {"truncated", [](const fs::path& file) { fs::resize_file(file, 60); }},
        {"zeroed", [](const fs::path& file) { write_into(file, 59, std::string(101, '\0')); }},
        {"changed", [](const fs::path& file) { write_into(file, 59, "\x7f"); }}};
    QuietTopic s;
    bool crashed = false;
    for (const auto& [directory, count] :
         {std::pair{"consumequeue/TopicTest/0", 3u}, {"index", 2u}}) {
      for (std::size_t n = 0; n < count; ++n, crashed = !crashed) {
        for (const auto& damage : damages) {
          std::vector<fs::path> files(fs::directory_iterator(s.root / directory), {});
          std::ranges::sort(files);
          INFO(files.at(n), " ", damage.first);
          damage.second(files.at(n));
          crashed = !crashed;
          if (crashed) {
            s.mark_crashed();
          }
          s.open();
          s.check_whole();
          s.store.reset();
        }
      }
    }
    s.open();
    CHECK(s.scanned() == 1);
  }

  TEST_CASE("a manifest that is damaged, or of another log, vouches for nothing") {
    QuietTopic s;
    SUBCASE("damaged") {
      write_into(s.root / "manifest", 12, "\x01");
    }
    SUBCASE("of another log") {
      SmallStore other;
      other.open();
      REQUIRE(other.store->append({.topic = "Other", .body = std::string(3000, 'o')}).status ==
              TENON_OK);
      other.store.reset();
      fs::copy_file(
          other.root / "manifest", s.root / "manifest", fs::copy_options::overwrite_existing);
    }
    fs::remove(s.root / "consumequeue/TopicTest/0/00000000000000000000");
    write_into(s.root / "consumequeue/TopicTest/1/00000000000000000160", 19, "B");
    s.open();
    CHECK(s.host.log_text().find("manifest is not used") != std::string::npos);
    s.check_whole();
  }

  TEST_CASE("zero bytes that a producer has put into properties are not taken for a lost sector") {
    SmallStore s;
    s.host.set("checksum_interval", 3'600'000);
    s.open();
    std::string value("ends\0", 5);
    bool torn = false;
    SUBCASE("at their end") {}
    SUBCASE("a whole sector of them") {
      value = std::string(1100, '\0') + std::string(1100, 'v');
      SUBCASE("alone") {}
      SUBCASE("beside one that is lost") {
        torn = true;
      }
    }
    REQUIRE(s.store->append({.properties = properties_of({{"p", value}})}).status == TENON_OK);
    SmallStore crashed;
    for (const char* name : {"commitlog", "abort"}) {
      fs::copy(s.root / name, crashed.root / name);
    }
    if (torn) {
      write_into(crashed.root / "commitlog/00000000000000000000", 1536, std::string(512, '\0'));
    }
    crashed.open();
    CHECK(crashed.store->bounds("TopicTest", 0).max == (torn ? 0 : 1));
    CHECK((crashed.store->message_at(0).find(value) == std::string::npos) == torn);
  }

  TEST_CASE("a key is found by its time after the clock was set back") {
    constexpr std::int64_t kRight = 1'700'000'000'000;
    constexpr std::int64_t kAhead = kRight + 3'600'000;
    SmallStore s;
    s.open();
    std::map<std::int64_t, std::uint64_t> stored;
    for (const std::int64_t ms : {kAhead, kAhead + 9000, kRight}) {
      stored[ms] =
          s.store->append({.properties = properties_of({{"KEYS", "k"}}), .store_ms = ms}).phys;
    }
    for (const auto& one : stored) {
      CHECK(s.store->query("TopicTest", "k", one.first - 1, one.first + 1) ==
            std::vector{one.second});
    }
  }
}

}  // namespace tenon::test

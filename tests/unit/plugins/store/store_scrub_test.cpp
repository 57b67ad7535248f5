// Damage to what was on the disk: no changed message is served, nothing else is lost, and a sound copy
// or the log repairs it.
#include "../../../support/seed.h"
#include "../../../support/wait_until.h"
#include "small_store.h"
#include "store_audit.h"

#include "tenon/base/crc32.h"

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <random>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

namespace tenon::test {
namespace {

/// 50 messages of 400 bytes in three queues and three segments, after a clean stop.
class Aged : public SmallStore {
 public:
  static constexpr std::uint64_t kSegment = 8192;
  static constexpr std::uint32_t kBytes = 400;
  static constexpr int kMessages = 50;

  static std::uint64_t phys(int i) {
    return static_cast<std::uint64_t>(i / 20) * kSegment +
           static_cast<std::uint64_t>(i % 20) * kBytes;
  }
  static Message message(int i) {
    Message m{.queue_id = static_cast<std::uint32_t>(i % 3),
              .body = "m" + std::to_string(i) + " ",
              .properties = properties_of({{"KEYS", "k" + std::to_string(i)}, {"TAGS", "T"}})};
    m.body.resize(kBytes - 91 - m.topic.size() - m.properties.size(), 'x');
    return m;
  }

  Aged() {
    host.set("commitlog_file", static_cast<std::int64_t>(kSegment));
    host.set("scrub_rate", 0);
    open();
    for (int i = 0; i < kMessages; ++i) {
      REQUIRE(store->append(message(i)).phys == phys(i));
    }
    store.reset();
    sound = log_bytes();
  }
  void open_scrubbing() {
    host.set("scrub_rate", 1 << 30);
    host.set("scrub_interval", 1);
    open();
    REQUIRE(wait_until([&] { return stat("storeScrubs") >= 2; }));
  }
  void as_crashed() const { std::ofstream{root.path() / "abort"}; }
  std::filesystem::path file(const char* directory, std::uint64_t base) const {
    const std::string digits = std::to_string(base);
    return root.path() / directory / (std::string(20 - digits.size(), '0') + digits);
  }
  static void flip(const std::filesystem::path& path, std::uint64_t at, int bit) {
    std::fstream io(path, std::ios::in | std::ios::out | std::ios::binary);
    const int byte = io.seekg(static_cast<std::streamoff>(at)).get();
    REQUIRE(io.seekp(static_cast<std::streamoff>(at)).put(static_cast<char>(byte ^ (1 << bit))));
  }
  void flip(std::uint64_t at, int bit = 0) const {
    flip(file("commitlog", at - at % kSegment), at % kSegment, bit);
  }
  std::string log_bytes() const {
    std::string all;
    for (std::uint64_t base = 0; base < 3 * kSegment; base += kSegment) {
      std::ifstream in(file("commitlog", base), std::ios::binary);
      all.append(std::istreambuf_iterator<char>(in), {});
    }
    return all;
  }
  std::int64_t stat(std::string_view key) const {
    std::pair<std::string_view, std::int64_t> wanted{key, -1};
    const auto put = [](void* ctx, const tenon_kv* kv, std::size_t) noexcept {
      auto& [name, value] = *static_cast<decltype(wanted)*>(ctx);
      if (std::string_view(kv->key.ptr, kv->key.len) == name) {
        value = std::stoll(std::string(kv->value.ptr, kv->value.len));
      }
    };
    const tenon_sink sink{sizeof sink, 0, &wanted, put};
    store->table().stats(store->self(), &sink);
    return wanted.second;
  }
  std::vector<tenon_extent> damage() const {
    std::vector<tenon_extent> all(16);
    std::size_t n = 0;
    store->table().list_damage(store->self(), all.data(), all.size(), &n);
    all.resize(n);
    return all;
  }
  tenon_status offer(const tenon_extent& range, const std::string& log) const {
    const tenon_bytes copy{reinterpret_cast<const std::uint8_t*>(&log[range.phys]), range.bytes};
    return store->table().repair(store->self(), range.phys, copy, nullptr);
  }
  /// Each message is served as it was stored, or not at all. @return how many are not
  int withheld() const {
    int count = 0;
    for (int i = 0; i < kMessages; ++i) {
      const std::string record = store->fetch(phys(i), kBytes);
      REQUIRE((record.empty() || record == sound.substr(phys(i), kBytes)));
      REQUIRE(store->message_at(phys(i)) == record);
      count += record.empty() ? 1 : 0;
    }
    return count;
  }
  void repair_and_check() const {
    for (const tenon_extent& range : damage()) {
      REQUIRE(offer(range, sound) == TENON_OK);
    }
    REQUIRE(log_bytes() == sound);
    check_whole();
  }
  void check_whole() const {
    Audit audit;
    wait_until([&] {
      audit = audit_store(*store, "TopicTest", 3, true);
      return audit.problems.empty() && audit.messages.size() == kMessages;
    });
    REQUIRE_MESSAGE(audit.problems.empty(), audit.problems.front());
    REQUIRE(audit.messages.size() == kMessages);
    REQUIRE(damage().empty());
  }

  std::string sound;
};

}  // namespace

TEST_SUITE("store_file/scrub") {
  TEST_CASE(
      "a bit that flips anywhere is never served, cuts nothing, and is repaired from a copy") {
    std::mt19937 random(seed_of_run());
    Aged s;
    std::vector<std::uint64_t> places;
    for (const int record : {0, 19, 45, 49}) {  // length, magic, queue, offset, body, topic, key
      for (const std::uint64_t at : {3u, 5u, 15u, 27u, 200u, 378u, 390u}) {
        places.push_back(Aged::phys(record) + at);
      }
    }
    for (int i = 0; i < 10; ++i) {
      places.push_back(Aged::phys(static_cast<int>(random() % Aged::kMessages)) +
                       random() % Aged::kBytes);
    }
    for (const std::uint64_t at : places) {
      const bool crashed = random() % 2 == 0;
      CAPTURE(at);
      CAPTURE(crashed);
      s.flip(at, static_cast<int>(random() % 8));
      if (crashed) {
        s.as_crashed();
      }
      s.open();
      REQUIRE(s.store->log().end == Aged::phys(Aged::kMessages));
      const int withheld = s.withheld();
      REQUIRE((withheld >= 1 && withheld <= 4));  // those of one KiB
      REQUIRE(s.damage().size() == 1);
      REQUIRE(s.offer(s.damage()[0], s.log_bytes()) == TENON_CORRUPT);
      s.repair_and_check();
      s.store.reset();
    }
  }

  TEST_CASE(
      "checksums are those of the appended bytes, whatever the file holds when they are saved") {
    for (const std::uint64_t at : {200u, 390u}) {  // body, key
      Aged s;
      s.host.set("checksum_interval", 10);
      s.open();
      s.store->table().set_visible_limit(s.store->self(), s.store->log().end);  // none is saved
      for (int i = Aged::kMessages; i < 60; ++i) {
        REQUIRE(s.store->append(Aged::message(i)).phys == Aged::phys(i));
      }
      s.flip(Aged::phys(55) + at);
      s.store->table().set_visible_limit(s.store->self(), TENON_NO_LIMIT);
      REQUIRE(s.store->table().flush_now(s.store->self(), TENON_NO_LIMIT, 60'000, nullptr) ==
              TENON_OK);
      REQUIRE(wait_until([&] { return s.store->fetch(Aged::phys(55), Aged::kBytes).empty(); }));
      CHECK(s.store->fetch(Aged::phys(59), Aged::kBytes).size() == Aged::kBytes);
    }
  }

  TEST_CASE("the scrubber finds what nobody reads, and notices a file that was restored") {
    Aged s;
    s.flip(Aged::phys(3) + 390);
    s.flip(Aged::phys(19) + Aged::kBytes + 5);  // the filler's magic
    s.host.set("checksum_interval", 10);
    s.open_scrubbing();
    REQUIRE(s.damage().size() == 2);
    CHECK(s.host.log_text().find("phys=1024 bytes=1024 file=" + s.file("commitlog", 0).string()) !=
          std::string::npos);
    s.flip(Aged::phys(3) + 390);
    s.flip(Aged::phys(19) + Aged::kBytes + 5);
    REQUIRE(wait_until([&] { return s.damage().empty(); }));
    s.check_whole();
  }

  TEST_CASE("a verified read of the log ends before the damage") {
    Aged s;
    s.flip(2100);
    s.open();
    tenon_view view{};
    tenon_hold hold{};
    const auto read = [&](std::uint64_t phys) {
      return s.store->table().read_log(
          s.store->self(), phys, 8000, TENON_READ_VERIFIED, &view, &hold, nullptr);
    };
    REQUIRE(read(100) == TENON_OK);
    CHECK(view.len == 1948);
    hold.release(hold.owner, hold.id);
    CHECK(read(2048) == TENON_CORRUPT);
  }

  TEST_CASE("a log without checksums gets them, but not for a record that is damaged already") {
    for (const std::uint64_t at :
         {Aged::phys(5) + 200, Aged::phys(5) + 2, Aged::phys(45) + 5, Aged::phys(49) + 3}) {
      CAPTURE(at);
      Aged s;
      std::filesystem::remove_all(s.root.path() / "checksums");
      s.flip(at, 6);
      s.host.set("checksum_interval", 10);
      s.open_scrubbing();
      REQUIRE(s.withheld() == 1);
      REQUIRE(s.damage().size() == 1);
      const tenon_extent range = s.damage()[0];
      std::string diverged = s.sound;  // sound records that were born and stored at other times
      for (std::uint64_t record = range.phys; record < range.phys + range.bytes;
           record += Aged::kBytes) {
        diverged.replace(record + 42, 6, "others");
      }
      CHECK(s.offer(range, diverged) == TENON_CORRUPT);
      s.repair_and_check();
      s.store.reset();
      s.flip(Aged::phys(25) + 390);  // in a key, which only the new checksums cover
      s.open();
      CHECK(s.withheld() > 0);
    }
  }

  TEST_CASE("a range that fails the replication's CRC is replaced, with its checksums") {
    Aged s;
    std::filesystem::remove_all(s.root.path() / "checksums");
    s.flip(Aged::phys(5) + 45);  // the time of birth, before the checksums are computed
    s.open_scrubbing();
    REQUIRE(s.damage().empty());
    const tenon_extent range{Aged::phys(4), 3 * Aged::kBytes, 0};
    const std::uint32_t crc = crc32(std::as_bytes(std::span(&s.sound[range.phys], range.bytes)));
    REQUIRE(s.store->table().report_damage(s.store->self(), &range, &crc) == TENON_OK);
    CHECK(s.withheld() == 3);
    CHECK(s.offer(range, s.log_bytes()) == TENON_CORRUPT);
    s.repair_and_check();
  }

  TEST_CASE("damaged checksums withhold nothing, nor do those that another program left stale") {
    Aged s;
    SUBCASE("each bit of an entry") {
      for (int bit = 0; bit < 64; ++bit) {
        Aged::flip(s.file("checksums", static_cast<std::uint64_t>(bit / 32) * Aged::kSegment),
                   static_cast<std::uint64_t>(bit % 32 / 4 * 8 + bit / 8),
                   bit % 8);
        if (bit % 4 == 3 || bit < 4) {
          s.open_scrubbing();
          REQUIRE(s.withheld() == 0);
          s.store.reset();
        }
      }
    }
    SUBCASE("it has written the log and the checkpoint") {
      s.flip(Aged::phys(45) + 45);
      s.sound = s.log_bytes();
      Aged::flip(s.root.path() / "checkpoint", 7, 0);
    }
    s.open_scrubbing();
    s.check_whole();
  }

  TEST_CASE("the checksums of a cut tail go with it") {
    Aged s;
    s.open();
    REQUIRE(s.store->table().truncate(
                s.store->self(), Aged::phys(30), TENON_TRUNCATE_ERASE, nullptr) == TENON_OK);
    for (int i = 30; i < Aged::kMessages; ++i) {
      Message m = Aged::message(i);
      m.flag = 7;
      REQUIRE(s.store->append(m).phys == Aged::phys(i));
    }
    s.open_scrubbing();
    s.check_whole();
  }

  TEST_CASE("a consume queue entry is rebuilt from the log, whichever of its bytes is damaged") {
    Aged s;
    s.open_scrubbing();
    for (std::uint64_t byte = 0; byte < 20; ++byte) {
      CAPTURE(byte);
      Aged::flip(s.file("consumequeue/TopicTest/1", 0), 3 * 20 + byte, byte % 2 == 0 ? 7 : 2);
      REQUIRE(wait_until([&] { return std::cmp_equal(s.stat("storeRebuilds"), byte + 1); }));
      s.check_whole();
    }
  }

  TEST_CASE("a reader that meets a damaged queue entry has it rebuilt, without a scrub") {
    Aged s;
    for (const std::uint64_t byte : {0u, 3u, 7u, 8u, 11u}) {
      CAPTURE(byte);
      s.open();
      Aged::flip(s.file("consumequeue/TopicTest/1", 0), 3 * 20 + byte, 7);
      s.check_whole();
      REQUIRE(wait_until([&] { return s.stat("storeRebuilds") == 1; }));
      REQUIRE(wait_until([&] { return s.stat("storeDamagedQueue") == 0; }));
    }
  }

  TEST_CASE("a reader that still has the entry from before its rebuild raises no alarm") {
    Aged s;
    s.host.mono_slowdown = 100;
    s.open();
    Aged::flip(s.file("consumequeue/TopicTest/1", 0), 3 * 20 + 7, 0);
    s.check_whole();
    // The scrubber has counted these bytes only once it is done with the rebuild.
    REQUIRE(wait_until([&] { return s.stat("storeScrubbedBytes") >= 8192; }));
    REQUIRE(s.store->fetch(Aged::phys(10) + 1, Aged::kBytes).empty());
    CHECK(s.stat("storeDamagedQueue") == 0);
    s.host.mono_ahead_ns += 10'000'000'000;
    REQUIRE(s.store->fetch(Aged::phys(10) + 1, Aged::kBytes).empty());
    CHECK(s.stat("storeDamagedQueue") == 1);
  }

  TEST_CASE("a reader never sees half of a rebuilt entry") {
    Aged s;
    s.open_scrubbing();
    const Entry sound = s.store->entries("TopicTest", 1, 3).at(0);
    for (int round = 1; round <= 40; ++round) {
      Aged::flip(s.file("consumequeue/TopicTest/1", 0), 3 * 20 + 8, 7);
      const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(60);
      std::vector<Entry> seen;
      while (seen.empty() && std::chrono::steady_clock::now() < deadline) {
        seen = s.store->entries("TopicTest", 1, 3);  // without a pause, so as to meet the writer
      }
      REQUIRE(!seen.empty());
      CHECK(std::tie(seen[0].phys, seen[0].bytes) == std::tie(sound.phys, sound.bytes));
      REQUIRE(wait_until([&] { return s.stat("storeRebuilds") == round; }));
    }
  }

  TEST_CASE("an entry of a batch queue is rebuilt too") {
    Aged s;
    std::filesystem::create_directories(s.root.path() / "config");
    std::ofstream(s.root.path() / "config/topics.json")
        << R"({"topicConfigTable":{"B":{"attributes":{"queue.type":"BatchCQ"}}}})";
    s.host.set("checksum_interval", 10);
    s.open();
    for (int i = 0; i < 9; ++i) {
      REQUIRE(s.store->append({.topic = "B"}).status == TENON_OK);
    }
    s.open_scrubbing();
    const Entry sound = s.store->entries("B", 0, 0).at(3);
    std::int64_t rebuilds = 0;
    for (const std::uint64_t byte : {7u, 11u, 19u, 27u, 35u, 37u}) {  // the last of each field
      CAPTURE(byte);
      Aged::flip(s.file("batchconsumequeue/B/0", 0), 3 * 46 + byte, 1);
      ++rebuilds;
      REQUIRE(wait_until([&] { return s.stat("storeRebuilds") == rebuilds; }));
      const std::vector<Entry> entries = s.store->entries("B", 0, 0);
      REQUIRE(entries.size() == 9);
      CHECK(std::tie(entries[3].phys, entries[3].bytes) == std::tie(sound.phys, sound.bytes));
    }
  }

  TEST_CASE("the scrubber finds a queue that was short when RocketMQ left the store") {
    Aged s;
    s.open();
    for (int i = 0; i < 40; ++i) {
      REQUIRE(s.store->append({.topic = "Busy", .body = std::string(1000, 'b')}).status ==
              TENON_OK);
    }
    s.store.reset();
    std::filesystem::resize_file(s.root.path() / "checkpoint", 24);
    std::filesystem::remove(s.file("consumequeue/TopicTest/0", 320));
    s.open_scrubbing();
    REQUIRE(s.store->bounds("TopicTest", 0).max == 16);
    CHECK(s.host.log_text().find("lacks its last entries; restart") != std::string::npos);
    SUBCASE("a master has it rebuilt by its next start") {
      s.open();
    }
    SUBCASE("a replica rebuilds it at once") {
      s.store->table().set_role(s.store->self(), TENON_ROLE_REPLICA);
      REQUIRE(wait_until([&] { return s.stat("storeRebuilds") == 1; }));
    }
    CHECK(s.store->append(Aged::message(0)).queue_offset == 17);
  }

  TEST_CASE("a start keeps every offset of a quiet queue that has a damaged entry") {
    for (const std::uint64_t at : {20u, 23u, 28u, 40u, 43u, 47u}) {  // the middle one, the last one
      CAPTURE(at);
      Aged s;
      s.open();
      Message m{.body = std::string(1000, 'q'), .store_ms = 4'000'000'000'000};
      for (int i = 0; i < 40; ++i, m.store_ms += 10'000) {
        m.topic = i < 3 ? "Quiet" : "Busy";
        REQUIRE(s.store->append(m).status == TENON_OK);
      }
      s.store.reset();
      Aged::flip(s.file("consumequeue/Quiet/0", 0), at, 7);
      s.as_crashed();
      s.open_scrubbing();
      m.topic = "Quiet";
      REQUIRE(s.store->append(m).queue_offset == 3);
      const std::vector<Entry> entries = s.store->entries("Quiet", 0, 0);
      REQUIRE(entries.size() == 4);
      for (const Entry& entry : entries) {
        CHECK(!s.store->fetch(entry.phys, entry.bytes).empty());
      }
    }
  }

  TEST_CASE(
      "the key index is rebuilt when a slot, a hash, a position, a time or a link is damaged") {
    Aged s;
    constexpr std::uint64_t kItem = 40 + 4 * 10 + 20 * 12;
    for (const std::uint64_t at :
         {40 + 4 * 3 + std::uint64_t{3}, kItem + 3, kItem + 10, kItem + 12, kItem + 19}) {
      CAPTURE(at);
      std::vector<std::filesystem::path> files(
          std::filesystem::directory_iterator(s.root.path() / "index"), {});
      s.open_scrubbing();
      Aged::flip(*std::ranges::min_element(files), at, 0);
      REQUIRE(wait_until([&] { return s.stat("storeRebuilds") == 1; }));
      s.check_whole();
      s.store.reset();
    }
    s.open_scrubbing();
    CHECK(s.stat("storeRebuilds") == 0);
  }
}

}  // namespace tenon::test

// A start, `tenon store check` and `tenon store repair` agree on where a damaged log ends, and on what of it
// is served.
#include "../../../../plugins/storage/file/src/base/io.h"
#include "../../../support/copy_in_use.h"
#include "../../../support/seed.h"
#include "../store/small_store.h"
#include "stores.h"

#include "tenon/store_format/names.h"
#include "tenon/store_tool/exchange.h"
#include "tenon/store_tool/repair.h"

#include <doctest/doctest.h>
#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <random>
#include <string>
#include <vector>

namespace tenon::test {
namespace {

namespace fs = std::filesystem;

struct Sent {
  std::uint32_t queue = 0;
  std::int64_t offset = 0;
  std::uint64_t phys = 0;
  std::string bytes{};
};

/// What a broker makes of a folder.
struct Started {
  std::uint64_t end = 0;
  std::vector<std::size_t> served{};   ///< numbers of messages that are read as they were sent
  std::vector<std::size_t> altered{};  ///< are read with other bytes
  std::vector<std::size_t> queued{};   ///< have their entry, and so are not skipped
  std::size_t tagged = 0;              ///< entries that a consumer of the tag A does not pass over
};

std::atomic<bool> g_queue_opened{false};

int open_no_index_after_a_queue(const char* path, int flags, mode_t mode) {
  const std::string_view name = path;
  if (name.find("/consumequeue/") != std::string_view::npos) {
    g_queue_opened = true;
  } else if (g_queue_opened && name.find("/index/") != std::string_view::npos) {
    errno = EIO;
    return -1;
  }
  return store_file::system_io().open(path, flags, mode);
}

/// A folder that is not in use.
class Image {
 public:
  static constexpr std::uint64_t kSegment = 16384;
  static constexpr std::uint32_t kQueueCount = 3;

  /// The first `sealed` messages have checksums and manifest. If there are more, the broker is killed.
  /// @param extended  each message has a tag, whose code is in the queue's extension
  Image(std::size_t sealed, std::size_t count, bool extended = false) {
    SmallStore running;
    configure(running);
    running.host.set("queue_ext", extended ? 1 : 0);
    running.host.set("queue_ext_file", 4096);
    running.open();
    for (std::size_t i = 0; i < count; ++i) {
      if (i == sealed) {
        running.open();
      }
      Message m;
      m.queue_id = static_cast<std::uint32_t>(i % kQueueCount);
      m.body = fmt::format("message {:<{}}", i, i * 37 % 200);
      m.properties = properties_of(
          {{"KEYS", fmt::format("k{}", i)}, {"note", std::string(i % 5 == 0 ? 1100 : 9, 'p')}});
      if (extended) {
        m.properties += "\2TAGS\1A";
      }
      const tenon_append_result put = running.store->append(m);
      REQUIRE(put.status == TENON_OK);
      sent.push_back(
          {m.queue_id, put.queue_offset, put.phys, running.store->fetch(put.phys, put.bytes)});
    }
    REQUIRE(running.store->query("TopicTest", fmt::format("k{}", count - 1)).size() == 1);
    if (sealed == count) {
      running.store.reset();
    }
    copy_in_use(running.root.path(), root_.path());
  }
  Image(const Image& other)
      : sent(other.sent) {
    fs::copy(other.root_.path(), root_.path(), kWhole);
  }
  Image& operator=(const Image&) = delete;
  ~Image() = default;

  std::string root() const { return root_.path().string(); }
  std::uint64_t end() const { return sent.back().phys + sent.back().bytes.size(); }
  void remove(const char* name) const { fs::remove_all(root_.path() / name); }
  void flip(std::uint64_t pos) const { flip_bit(segment_of(pos), pos % kSegment); }
  void fill(std::uint64_t pos, std::uint64_t bytes, char with) const {
    write_at(segment_of(pos),
             pos % kSegment,
             std::string(std::min(bytes, kSegment - pos % kSegment), with));
  }

  store_tool::RepairPlan repair(bool all) const {
    store_tool::RepairOptions options;
    options.apply = true;
    options.all = all;
    options.wall_ms = 1'800'000'000'000;
    options.open.index_shape = {50, 400};
    options.open.queue_file_bytes = 2000;
    auto done = store_tool::repair(root(), options);
    REQUIRE_MESSAGE(done.has_value(), done.error().detail);
    return std::move(done).value();
  }

  /// Of a copy.
  /// @param interrupted  a start before this one fails after it has opened the queues
  Started start(bool interrupted = false) const {
    SmallStore running;
    configure(running);
    fs::copy(root_.path(), running.root.path(), kWhole);
    if (interrupted) {
      g_queue_opened = false;
      store_file::io().open = open_no_index_after_a_queue;
      CHECK(running.try_open() != TENON_OK);
      store_file::io() = store_file::system_io();
    }
    running.open();
    Started started{.end = running.store->recovered().end};
    std::set<std::tuple<std::uint32_t, std::int64_t, std::uint64_t>> entries;
    for (std::uint32_t queue = 0; queue < kQueueCount; ++queue) {
      const std::int64_t first = running.store->bounds("TopicTest", queue).min;
      for (const Entry& entry : running.store->entries("TopicTest", queue, first)) {
        entries.emplace(queue, entry.offset, entry.phys);
        started.tagged += entry.tags_code == 'A' ? 1 : 0;
      }
    }
    for (std::size_t i = 0; i < sent.size() && sent[i].phys < started.end; ++i) {
      const Sent& one = sent[i];
      if (entries.contains({one.queue, one.offset, one.phys})) {
        started.queued.push_back(i);
      }
      const std::string read =
          running.store->fetch(one.phys, static_cast<std::uint32_t>(one.bytes.size()));
      if (!read.empty()) {
        (read == one.bytes ? started.served : started.altered).push_back(i);
      }
    }
    return started;
  }

  std::vector<Sent> sent{};

 private:
  static constexpr auto kWhole = fs::copy_options::recursive | fs::copy_options::overwrite_existing;

  static void configure(SmallStore& store) {
    store.host.set("commitlog_file", kSegment);
    store.host.set("queue_file_bytes", 2000);
    store.host.set("index_slots", 50);
    store.host.set("index_items", 400);
    store.host.set("checksum_interval", 3'600'000);
    store.host.set("queue_flush_interval", 3'600'000);  // no manifest but that of a stop
  }
  fs::path segment_of(std::uint64_t pos) const {
    return root_.path() / "commitlog" / store_format::file_name_of(pos - pos % kSegment);
  }

  TempFolder root_{};
};

/// @return what was done
std::string damage_at_random(const Image& image, std::mt19937& random) {
  std::string done;
  for (const char* name : {"checkpoint", "manifest", "checksums", "consumequeue"}) {
    if (random() % 5 == 0) {
      image.remove(name);
      done += fmt::format("no {}; ", name);
    }
  }
  for (auto left = 1 + random() % 2; left > 0; --left) {
    const std::size_t among = random() % 3 == 0 ? 3 : image.sent.size();
    const Sent& one = image.sent[image.sent.size() - 1 - random() % among];
    std::uint64_t pos = one.phys + random() % (random() % 3 == 0 ? 8 : one.bytes.size());
    const auto how = random() % 5;
    if (how < 2) {
      image.flip(pos);
    } else {
      pos -= pos % 512;
      image.fill(pos, how == 2 ? 2 * Image::kSegment : 512, how == 3 ? 'x' : '\0');
    }
    done += fmt::format("damage {} at {} of the record at {}; ", how, pos, one.phys);
  }
  return done;
}

TEST_SUITE("store_tool/agreement") {
  TEST_CASE("one flipped bit in message 11 of 200 and no checkpoint: repair keeps the rest") {
    const Image image(200, 200);
    image.flip(image.sent[10].phys + 90);
    image.remove("checkpoint");
    SUBCASE("with the queues") {}
    SUBCASE("without them") {
      image.remove("consumequeue");
    }
    const Checked checked = check_store(image.root());
    CHECK(checked.of("record-crc").size() == 1);
    CHECK_FALSE(checked.result.cut.has_value());
    CHECK(image.start().served.size() == 199);
    image.repair(true);
    const Started started = image.start();
    CHECK(started.served.size() == 199);
    CHECK(started.altered.empty());
    CHECK(started.queued.size() == 200);
  }

  TEST_CASE("a torn record is reported, left out of an export, and cut off by repair") {
    const Image image(20, 41);
    image.fill(image.end() - 600, 600, '\0');
    CHECK(check_store(image.root()).of("record-torn").size() == 1);
    const TempFolder to;
    const auto exported =
        store_tool::export_topics(*open_store(image.root()), to / "all", {.topics = {"TopicTest"}});
    REQUIRE_MESSAGE(exported.has_value(), exported.error().detail);
    CHECK(exported.value().records == 40);
    image.repair(false);
    check_well(image.root());
    const Started started = image.start();
    CHECK(started.end == image.sent[40].phys);
    CHECK(started.altered.empty());
  }

  TEST_CASE("what only the checksums show is reported, and is still withheld after a cut") {
    const Image image(20, 40);
    image.flip(image.sent[5].phys + 700);  // a property
    image.flip(image.sent[39].phys + 90);
    CHECK(check_store(image.root()).of("log-checksum").size() == 1);
    CHECK(image.repair(true).found.cut.has_value());
    const Started started = image.start();
    CHECK(started.altered.empty());
    CHECK(started.queued.size() == 39);
  }

  TEST_CASE("a queue that is made anew does not skip a broken record") {
    const Image image(30, 30);
    image.fill(image.sent[7].phys, 40, 'x');
    image.remove("checkpoint");
    image.repair(true);
    CHECK(image.start().queued.size() == 30);
  }

  TEST_CASE("no queue is left and the first to be made has only a record behind the cut") {
    const Image image(60, 110);
    image.fill(image.sent[70].phys, 40, 'x');
    const Sent& one = image.sent[78];
    image.flip(one.phys + one.bytes.find("TopicTest") + 6);
    image.remove("consumequeue");
    image.repair(false);
    CHECK(image.start().served.size() == 70);
  }

  TEST_CASE("zeros within a log without checksums free no offset of a queue") {
    const Image image(110, 110);
    image.remove("checksums");
    image.remove("manifest");
    std::size_t kept = 0;
    SUBCASE("up to the end of a segment") {
      image.fill(image.sent[86].phys, Image::kSegment, '\0');
      image.fill(image.sent[106].phys, Image::kSegment, '\0');
      kept = 106;
    }
    SUBCASE("in the last segment") {
      image.fill(image.sent[107].phys, image.sent[109].phys - image.sent[107].phys, '\0');
      kept = 110;
    }
    CHECK(image.start().queued.size() == kept);
    CHECK(image.start(true).queued.size() == kept);
    image.repair(true);
    CHECK(image.start().queued.size() == kept);
  }

  TEST_CASE("the entry of a damaged record keeps the tag that its extension had") {
    const Image image(110, 110, true);
    image.remove("checksums");
    image.remove("manifest");
    image.fill(image.sent[107].phys, image.sent[107].bytes.size(), '\0');
    CHECK(image.start().tagged == 110);
    image.repair(true);
    CHECK(image.start().tagged == 110);
  }

  TEST_CASE("a repair leaves the proof that a damaged last record was on the disk") {
    const Image image(110, 110);
    image.remove("consumequeue");
    SUBCASE("with checksums") {}
    SUBCASE("with nothing but the log") {
      for (const char* name : {"checksums", "checkpoint", "manifest"}) {
        image.remove(name);
      }
    }
    image.flip(image.sent[107].phys + proto::kRecordPhysOffsetAt);
    image.fill(image.sent[108].phys + 195, Image::kSegment, '\0');
    CHECK(image.start().end == image.sent[108].phys);
    image.repair(false);
    CHECK(image.start().end == image.sent[108].phys);
  }

  TEST_CASE("a damaged queue id takes no message's place in another queue") {
    const Image sound(30, 30);
    for (std::size_t i = 0; i < 15; ++i) {
      const Image image(sound);
      image.flip(image.sent[i].phys + 15);
      image.repair(true);
      CHECK_MESSAGE(image.start().queued.size() == 30, i);
    }
  }

  TEST_CASE("random damage") {
    std::mt19937 random(seed_of_run());
    const Image stopped(110, 110);
    const Image killed(60, 110);
    const int rounds = env_number("TENON_ROUNDS", env_number("TENON_FULL", 0) != 0 ? 1000 : 60);
    int cuts = 0;
    int kept = 0;
    for (int round = 0; round < rounds; ++round) {
      const Image image(round % 2 == 0 ? stopped : killed);
      const std::string done = damage_at_random(image, random);
      const bool all = random() % 2 == 0;
      const Started plain = image.start();
      const Checked checked = check_store(image.root());
      INFO("round ", round, " all=", all, ": ", done, "\n", checked.text());
      const store_tool::Inspection& found = checked.result;
      CHECK((found.cut ? found.cut->at : found.log_end) == plain.end);
      if (plain.served.size() + plain.altered.size() < image.sent.size()) {
        CHECK(found.errors + found.warnings > 0);
      }
      cuts += found.cut ? 1 : 0;
      kept += !found.cut && found.damages + found.bad_records > 0 ? 1 : 0;
      if (!plain.altered.empty()) {
        continue;  // nothing shows this damage, and the record may name any queue and offset
      }
      image.repair(all);
      const Started repaired = image.start();
      CHECK(repaired.end == plain.end);
      CHECK(repaired.served == plain.served);
      CHECK(repaired.altered.empty());
      CHECK(std::ranges::includes(repaired.queued, plain.queued));
      CHECK_FALSE(check_store(image.root()).result.cut.has_value());
    }
    CHECK(cuts > 0);
    CHECK(kept > 0);
  }
}

}  // namespace
}  // namespace tenon::test

// A reader meets appends, deletions, truncation and a reset in the middle of its call, or runs in the
// middle of theirs. It takes nothing sound for damaged, and is not sent past messages.
#include "base/io.h"
#include "small_store.h"

#include <array>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

namespace tenon::test {
namespace {

/// Runs an action right before this thread opens or removes a consume queue file, once.
class QueueFileHook {
 public:
  QueueFileHook() {
    store_file::io().open = [](const char* path, int flags, mode_t mode) {
      fire(path);
      return store_file::system_io().open(path, flags, mode);
    };
    store_file::io().unlink = [](const char* path) {
      fire(path);
      return store_file::system_io().unlink(path);
    };
  }
  ~QueueFileHook() { store_file::io() = store_file::system_io(); }
  QueueFileHook(const QueueFileHook&) = delete;
  QueueFileHook& operator=(const QueueFileHook&) = delete;

  static void during(const std::function<void()>& call, std::function<void()> action) {
    pending() = std::move(action);
    call();
    REQUIRE(!std::exchange(pending(), nullptr));
  }

 private:
  static std::function<void()>& pending() {
    thread_local std::function<void()> action;
    return action;
  }
  static void fire(std::string_view path) {
    if (pending() && path.find("/consumequeue/") != std::string_view::npos) {
      std::exchange(pending(), nullptr)();
    }
  }
};

/// Two queues of 100 entries, each in one file that the first read has to open.
struct RacedStore : QueueFileHook, SmallStore {
  static constexpr std::int64_t kEntries = 100;
  struct Read {
    tenon_status status = TENON_OK;
    std::size_t count = 0;
    std::int64_t next = 0;
  };

  RacedStore() {
    host.set("queue_file_bytes", 4000);
    host.set("scrub_rate", 0);
    open();
    first = store->append(Message{.queue_id = 0});
    for (std::int64_t i = 1; i < 2 * kEntries; ++i) {
      last = store->append(Message{.queue_id = static_cast<std::uint32_t>(i % 2)});
    }
    open();
    queues = {store->queue("TopicTest", 0), store->queue("TopicTest", 1)};
  }
  template <class Function, class... Args>
  tenon_status call(Function tenon_storage::* function, Args... args) const {
    return (store->table().*function)(store->self(), args...);
  }
  Read read(std::size_t queue, std::int64_t from) const {
    std::array<tenon_index_entry, 2 * kEntries> entries{};
    Read r;
    r.status = call(&tenon_storage::index_read,
                    queues.at(queue),
                    from,
                    entries.data(),
                    sizeof entries[0],
                    entries.size(),
                    &r.count,
                    &r.next,
                    nullptr);
    return r;
  }
  Read read_beside(std::int64_t from, std::function<void()> action) const {
    Read r;
    during([&] { r = read(0, from); }, std::move(action));
    return r;
  }
  bool has_raised_alarm() const { return host.log_text().find("damaged") != std::string::npos; }

  tenon_append_result first{};
  tenon_append_result last{};
  std::array<tenon_queue, 2> queues{};
};

}  // namespace

TEST_SUITE("store_file/read_race") {
  TEST_CASE("an entry that is appended during a read is not taken for damaged") {
    RacedStore s;
    const auto read = s.read_beside(0, [&] {
      REQUIRE(s.store->append(Message{.queue_id = 0}).status == TENON_OK);
      REQUIRE(s.host.reached(&tenon_progress::dispatched, s.store->log().end));
    });
    CHECK(read.status == TENON_OK);
    CHECK(read.next >= RacedStore::kEntries);
    CHECK_FALSE(s.has_raised_alarm());
  }

  TEST_CASE("entries that go during a read are no gap for the reader to skip") {
    RacedStore s;
    SUBCASE("the topic is deleted") {
      const auto read = s.read_beside(10, [&] {
        const std::uint64_t end = s.store->log().end;
        REQUIRE(s.call(&tenon_storage::drop_topic, tenon_str{"TopicTest", 9}, end, nullptr) ==
                TENON_OK);
      });
      CHECK(read.status == TENON_STALE);
    }
    SUBCASE("the log is truncated") {
      const auto read = s.read_beside(10, [&] {
        REQUIRE(s.call(&tenon_storage::truncate, s.first.phys + s.first.bytes, 0u, nullptr) ==
                TENON_OK);
      });
      CHECK(read.status == TENON_RANGE_HIGH);
      CHECK(read.next == 1);
    }
    CHECK_FALSE(s.has_raised_alarm());
  }

  TEST_CASE("a read during the removal of segments has to try again, and raises no alarm") {
    RacedStore s;
    const auto read_other_queue = [&] {
      CHECK(s.read(1, 0).status == TENON_OK);
      CHECK(s.store->fetch(s.last.phys, s.last.bytes).empty());
      CHECK(s.store->call_status == TENON_IO);
    };
    SUBCASE("by a truncation") {
      RacedStore::during(
          [&] { REQUIRE(s.call(&tenon_storage::truncate, s.first.phys, 0u, nullptr) == TENON_OK); },
          read_other_queue);
    }
    SUBCASE("by a reset") {
      RacedStore::during(
          [&] { REQUIRE(s.call(&tenon_storage::reset, std::uint64_t{0}, nullptr) == TENON_OK); },
          read_other_queue);
    }
    CHECK_FALSE(s.has_raised_alarm());
  }
}

}  // namespace tenon::test

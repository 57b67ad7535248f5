// Messages whose pages have left the memory: who may not wait is told so, who may gets them whole.
#include "../../../support/store_harness.h"
#include "../../../support/wait_until.h"
#include "base/io.h"
#include "log/block_sums.h"

#include "tenon/store_format/manifest.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <fstream>
#include <future>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

extern "C" const tenon_entry tenon_entry_store_file;

namespace tenon::test {
namespace {

/// Nothing of the log is in memory but what was read since. One thread; around the store.
class ColdDisk {
 public:
  ColdDisk() {
    loads_.clear();
    asked_ = 0;
    store_file::io().mincore = [](void* at, std::size_t bytes, unsigned char* present) {
      ++asked_;
      const auto* page = static_cast<const std::uint8_t*>(at);
      asked_about_ = {page, page + bytes};
      std::generate_n(present, bytes / store_file::io().page_bytes, [&] {
        return static_cast<unsigned char>(
            is_loaded(std::exchange(page, page + store_file::io().page_bytes)));
      });
      return 0;
    };
    store_file::io().load = [](void* at, std::size_t bytes) {
      const auto* from = static_cast<const std::uint8_t*>(at);
      loads_.emplace_back(from, from + bytes);
    };
  }
  ~ColdDisk() { store_file::io() = store_file::system_io(); }

  static bool is_loaded(const std::uint8_t* page) {
    return std::any_of(loads_.begin(), loads_.end(), [&](const auto& l) {
      return l.first <= page && page < l.second;
    });
  }
  static std::size_t loads() { return loads_.size(); }
  static std::size_t asked() { return std::exchange(asked_, 0); }
  static void load_what_was_asked_about() { loads_.push_back(asked_about_); }

 private:
  using Range = std::pair<const std::uint8_t*, const std::uint8_t*>;
  inline static Range asked_about_{};
  inline static std::vector<Range> loads_{};
  inline static std::size_t asked_ = 0;
};

/// Once it is armed, the thread that takes a certain page out of its mapping stays there. Around the
/// store.
struct SlowSweep {
  SlowSweep() {
    store_file::io().forget = [](void* at, std::size_t) {
      const void* expected = at;
      if (page.compare_exchange_strong(expected, nullptr)) {
        entered.set_value();
        may_leave.get_future().wait();
      }
    };
  }
  ~SlowSweep() { store_file::io() = store_file::system_io(); }

  inline static std::atomic<const void*> page{nullptr};
  inline static std::promise<void> entered{};
  inline static std::promise<void> may_leave{};
};

struct Fixture {
  explicit Fixture(const char* option = nullptr) {
    if (option != nullptr) {
      host.set(option, 1);
    }
    host.fixed_wall_ms = 1'700'000'000'000;
    REQUIRE(store.start() == TENON_OK);
    Message m;
    m.body = std::string(20'000, 'b');
    for (int i = 0; i < 1'000; ++i) {  // 20 MB: the newest 16 MiB count as being in memory
      const tenon_append_result r = store.append(m);
      REQUIRE(r.status == TENON_OK);
      if (i < 8) {
        asked.push_back({r.phys, r.bytes, 0});
      }
    }
    REQUIRE(host.arrived(1'000));
  }
  /// Waits for a checkpoint, after which no entry is in a buffer.
  void wait_for_entries() {
    REQUIRE(wait_until([&] {
      host.mono_ahead_ns += 60'000'000'000;
      std::ostringstream bytes;
      bytes << std::ifstream(folder.path() / "manifest", std::ios::binary).rdbuf();
      const auto manifest = store_format::parse_manifest(bytes.view());
      return manifest && manifest.value().position == store.log().end;
    }));
  }
  std::uint32_t probe(std::int64_t from) {
    std::uint32_t flags = 0;
    REQUIRE(store.table().index_probe(
                store.self(), store.queue("TopicTest", 0), from, 32, &flags) == TENON_OK);
    return flags;
  }
  std::vector<tenon_view> fetch(std::uint32_t flags) {
    std::vector<tenon_view> views(asked.size());
    tenon_hold hold{};
    REQUIRE(store.table().fetch(store.self(),
                                asked.data(),
                                asked.size(),
                                flags,
                                views.data(),
                                sizeof(tenon_view),
                                nullptr,
                                &hold,
                                nullptr) == TENON_OK);
    if (hold.release != nullptr) {
      hold.release(hold.owner, hold.id);
    }
    return views;
  }

  ColdDisk disk{};
  TempFolder folder{};
  FakeHost host{folder.path()};
  StoreInstance store{tenon_entry_store_file, "tenon.store.file", host};
  std::vector<tenon_extent> asked{};
};

TEST_SUITE("store_file/cold") {
  TEST_CASE("who may not wait for the disk is told that the messages are not in memory") {
    Fixture f;
    for (const tenon_view& view : f.fetch(TENON_FETCH_NO_FAULT)) {
      CHECK(view.flags == TENON_COLD);
      CHECK(view.ptr == nullptr);
    }
    CHECK(f.disk.loads() == 0);
  }

  TEST_CASE("who may wait gets messages that lie side by side by one read, with their last page") {
    Fixture f;
    for (const tenon_view& view : f.fetch(0)) {
      REQUIRE(view.ptr != nullptr);
      CHECK(view.flags == 0);
      CHECK(f.disk.is_loaded(view.ptr));
      CHECK(f.disk.is_loaded(view.ptr + view.len - 1));
    }
    CHECK(f.disk.loads() == 1);
  }

  TEST_CASE("messages that are in memory again are served without waiting, by one question") {
    Fixture f;
    f.fetch(0);
    f.disk.asked();
    for (const tenon_view& view : f.fetch(TENON_FETCH_NO_FAULT)) {
      CHECK(view.ptr != nullptr);
    }
    CHECK(f.disk.asked() == 1);
  }

  TEST_CASE("a file that keeps going to the disk is left to who may wait, until that has ceased") {
    Fixture f;
    for (const tenon_extent& one : std::vector(f.asked)) {
      f.asked = {one};
      REQUIRE(f.fetch(0).front().ptr != nullptr);
    }
    CHECK(f.fetch(TENON_FETCH_NO_FAULT).front().flags == TENON_COLD);
    f.host.mono_ahead_ns += 2'000'000'000;
    CHECK(f.fetch(TENON_FETCH_NO_FAULT).front().ptr != nullptr);
  }

  TEST_CASE("entries of a queue are cold until all their pages are in memory") {
    Fixture f;
    f.wait_for_entries();
    CHECK(f.probe(0) == TENON_COLD);
    CHECK(f.disk.loads() == 0);
    f.disk.load_what_was_asked_about();
    CHECK(f.probe(172) == 0);
    CHECK(f.probe(173) == TENON_COLD);  // entry 204 ends in the second page
  }

  TEST_CASE("entries are cold while their extension is") {
    Fixture f("queue_ext");
    f.wait_for_entries();
    CHECK(f.probe(0) == TENON_COLD);
    f.disk.load_what_was_asked_about();
    CHECK(f.probe(0) == TENON_COLD);
    f.disk.load_what_was_asked_about();
    CHECK(f.probe(0) == 0);
  }

  TEST_CASE("the end of a queue is in memory without a question, unless it was written long ago") {
    Fixture f;
    CHECK(f.probe(999) == 0);
    CHECK(f.disk.asked() == 0);
    f.wait_for_entries();
    f.host.fixed_wall_ms += 3'600'000;
    CHECK(f.probe(999) == TENON_COLD);
  }

  TEST_CASE("a read from the cache that gives 0, as on Linux 5.9 and 5.10, is not the file's end") {
    const ColdDisk disk;  // it restores the calls
    store_file::io().pread_cached = [](int, void*, std::size_t, off_t) { return ssize_t{0}; };
    const TempFolder folder;
    store_file::BlockSums sums;
    sums.configure(folder.path(), 1 << 20, false);
    std::array<store_format::BlockSum, 2> some{};
    REQUIRE(sums.write(0, some).has_value());
    CHECK_FALSE(sums.read(0, some, false));
    CHECK(sums.read(0, some, true));
    CHECK(sums.read(1 << 19, some, false));
  }

  TEST_CASE("readers do not wait while the pages of old messages are taken back") {
    using namespace std::chrono_literals;
    const SlowSweep sweep;
    Fixture f;
    sweep.page = f.fetch(0).front().ptr;
    const auto entered = sweep.entered.get_future();
    for (int i = 0; i < 300 && entered.wait_for(100ms) != std::future_status::ready; ++i) {
      f.host.mono_ahead_ns += 60'000'000'000;
    }
    CHECK(sweep.page == nullptr);
    auto read = std::async(std::launch::async, [&] { return f.store.message_at(0); });
    CHECK(read.wait_for(30s) == std::future_status::ready);
    sweep.may_leave.set_value();
    CHECK(read.get().size() == f.asked.front().bytes);
  }
}

}  // namespace
}  // namespace tenon::test

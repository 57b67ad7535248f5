// No descriptor is left to open a queue file with: nobody may go on behind the messages in it.
#include "../../../../plugins/storage/file/src/base/io.h"
#include "broker_harness.h"

#include "tenon/base/endian.h"

#include <doctest/doctest.h>

#include <atomic>
#include <cerrno>
#include <chrono>
#include <memory>
#include <string>
#include <string_view>
#include <thread>

using namespace tenon;
using namespace tenon::broker;
using namespace tenon::broker::test;

namespace {

constexpr int kMessages = 128;  ///< 16 queue files; a start does not look into all
constexpr int kUnread = 24;     ///< first offset of one that it leaves

std::atomic<bool> g_exhausted{false};
std::atomic<int> g_refused{0};

int scarce_open(const char* path, int flags, mode_t mode) {
  if (g_exhausted && std::string_view(path).find("/consumequeue/") != std::string_view::npos) {
    ++g_refused;
    errno = EMFILE;
    return -1;
  }
  return store_file::system_io().open(path, flags, mode);
}

struct ScarceDescriptors {
  ScarceDescriptors() {
    g_exhausted = false;
    g_refused = 0;
    store_file::io().open = scarce_open;
  }
  ~ScarceDescriptors() { store_file::io() = store_file::system_io(); }
};

TestBroker broker_on(const std::shared_ptr<TempFolder>& folder, const Clock& clock) {
  TestBroker::WithSql with;
  ConfigNode bytes;
  bytes.value = std::int64_t{160};
  with.store_options.set("queue_file_bytes", bytes);
  with.clock = &clock;
  return {folder, test_config(folder->path()), with};
}

}  // namespace

TEST_SUITE("broker/unreadable_queue") {
  TEST_CASE("a pull is answered with an error, and later with the messages") {
    const ScarceDescriptors descriptors;
    const auto folder = std::make_shared<TempFolder>();
    const ManualClock clock;
    {
      TestBroker b = broker_on(folder, clock);
      Client c(b.port());
      for (int i = 0; i < kMessages; ++i) {
        REQUIRE(c.call(send_command({})).code == 0);
      }
    }
    TestBroker b = broker_on(folder, clock);
    Client c(b.port());
    g_exhausted = true;
    const auto refused = c.call(pull_command({.offset = kUnread}));
    CHECK(g_refused > 0);
    CHECK(refused.code == proto::ResponseCode::kSystemError);
    CHECK_FALSE(refused.field("nextBeginOffset").has_value());
    proto::Command search;  // 0 would send the consumer back to the beginning
    search.code = proto::RequestCode::kSearchOffsetByTimestamp;
    search.set("topic", "T").set("queueId", "0").set("timestamp", "9000000000000");
    CHECK(c.call(search).code == proto::ResponseCode::kSystemError);
    g_exhausted = false;
    CHECK(long_field(c.call(search), "offset") == kMessages - 1);
    const auto found = c.call(pull_command({.offset = kUnread}));
    CHECK(found.code == 0);
    CHECK(messages_of(found).size() == 8);
  }

  TEST_CASE("a message that is due is looked up again, not taken for lost") {
    const ScarceDescriptors descriptors;
    const auto folder = std::make_shared<TempFolder>();
    ManualClock clock;
    {
      TestBroker b = broker_on(folder, clock);
      Client c(b.port());
      for (int i = 0; i < kMessages; ++i) {
        const bool soon = i == kUnread;
        REQUIRE(c.call(send_command({.body = soon ? "soon" : "late",
                                     .properties = std::string("TIMER_DELAY_MS\x01") +
                                                   (soon ? "1000" : "900000")}))
                    .code == 0);
      }
    }
    TestBroker b = broker_on(folder, clock);
    Client c(b.port());
    g_exhausted = true;
    clock.advance_ms(1000);
    const auto give_up = std::chrono::steady_clock::now() + std::chrono::seconds(10);
    while (g_refused == 0 && std::chrono::steady_clock::now() < give_up) {
      std::this_thread::sleep_for(std::chrono::milliseconds(1));
    }
    CHECK(g_refused > 0);
    g_exhausted = false;
    clock.advance_ms(1000);
    const auto pulled = c.call(pull_command({.sys_flag = 6, .suspend_ms = 20'000}));
    REQUIRE(pulled.code == 0);
    CHECK(as_text(messages_of(pulled).at(0).body) == "soon");
  }
}

// A broadcasting consumer has no broker to keep its retries and offsets for it.
#include "group_member.h"

#include <doctest/doctest.h>

#include <atomic>
#include <filesystem>
#include <functional>
#include <mutex>
#include <set>
#include <string>

#include <unistd.h>

using namespace tenon::sdk;
using namespace tenon::sdk::test;
using namespace std::chrono_literals;

namespace {

struct Viewer : GroupMember<PushConsumerOptions> {
  Viewer() {
    std::filesystem::remove_all(root);
    options.mode = GroupMode::kBroadcasting;
    options.start = FromLast{};
    options.suspend_delay = 10ms;
    options.local_offset_dir = root.string();
  }
  ~Viewer() {
    stop();
    std::filesystem::remove_all(root);
  }

  /// Returns when it owns its queues.
  void start(const std::string& ip = "10.0.0.1", const std::string& instance = "viewer") {
    stop();
    ClientOptions o;
    o.instance_name = instance;
    o.client_ip = ip;
    client = cluster.client(nullptr, o);
    client->events().set_callback(on_event);
    run(detail::ConsumerCore::create(*client, options, [this](std::span<const MessageView> batch) {
          ++calls;
          const Ack ack = outcome(batch[0]);
          const std::scoped_lock lock(mutex);
          if (ack.done(1) == 1) {
            done.emplace(batch[0].body());
          }
          return ack;
        }).value());
    REQUIRE(eventually([this] { return !core->owned().empty(); }));
  }
  bool has_done(const std::multiset<std::string>& bodies) {
    return eventually([&] {
      const std::scoped_lock lock(mutex);
      return done == bodies;
    });
  }

  const std::filesystem::path root =
      std::filesystem::temp_directory_path() / ("tenon_broadcast_" + std::to_string(getpid()));
  std::function<Ack(const MessageView&)> outcome = [](const auto&) { return Ack::success(); };
  EventCallback on_event;
  std::atomic<int> calls{0};
  std::mutex mutex;
  std::multiset<std::string> done;
};

}  // namespace

TEST_SUITE("sdk/broadcasting") {
  TEST_CASE("a message that fails comes again without end, also after a restart") {
    Viewer v;
    std::atomic<bool> fails{true};
    v.outcome = [&](const MessageView&) { return fails.load() ? Ack::retry() : Ack::success(); };
    v.options.start = FromFirst{};
    v.cluster.put(kQueue, "x");
    v.start();
    CHECK(eventually([&] { return v.calls.load() > 20; }));
    v.stop();
    fails.store(false);
    v.start();
    CHECK(v.has_done({"x"}));
    v.stop();
    CHECK(v.cluster.requests(tenon::proto::RequestCode::kConsumerSendMsgBack).empty());
  }

  TEST_CASE("the program drops a message by a limit, or by Ack::dead_letter()") {
    Viewer v;
    v.options.max_attempts = 2;
    v.outcome = [](const MessageView& m) {
      return m.body() == "dead" ? Ack::dead_letter() : Ack::retry();
    };
    std::atomic<int> given_up{0};
    v.on_event = [&](const Event& e) { given_up += e.kind == EventKind::kMessageGivenUp ? 1 : 0; };
    v.options.start = FromFirst{};
    v.cluster.put(kQueue, "dead");
    v.cluster.put(kQueue, "failing");
    v.start();
    CHECK(eventually([&] { return given_up.load() == 2; }));
    v.stop();
    v.client->events().set_callback({});
    CHECK(v.calls.load() == 1 + 3);
  }

  TEST_CASE("the offsets follow their instance to a new IP address") {
    Viewer v;
    v.cluster.put(kQueue, "old");
    v.start("10.0.0.9");
    v.stop();
    // Times of files are coarse, and this one is to be the oldest.
    std::filesystem::last_write_time(v.root / "10.0.0.9@viewer" / "g" / "offsets.json",
                                     std::filesystem::file_time_type::clock::now() - 1h);
    v.cluster.put(kQueue, "first");
    v.start("10.0.0.2");
    CHECK(v.has_done({"first"}));
    v.stop();
    v.cluster.put(kQueue, "second");
    v.start("10.0.0.2", "another");  // its file is the latest, and not ours
    v.start("10.0.0.3");
    CHECK(v.has_done({"first", "second"}));
  }

  TEST_CASE("a queue that appears after the first start is read from its beginning") {
    Viewer v;
    v.start();
    v.stop();
    v.cluster.add_topic("T", {"a"}, 2);
    v.cluster.put(kQueue, "in the old queue");
    v.cluster.put({"T", "a", 1}, "in the new queue");
    v.start();
    CHECK(v.has_done({"in the old queue", "in the new queue"}));
  }
}

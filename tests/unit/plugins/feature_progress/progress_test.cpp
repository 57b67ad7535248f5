// Delays, timers and transactions over crashes, changed settings and changes of role: the log decides
// what is done, whatever the saved and adopted positions say.
#include "progress_node.h"

#include "tenon/proto/topics.h"

namespace tenon::broker::test::progress {

TEST_SUITE("broker/progress") {
  TEST_CASE("a later master loses and repeats nothing, whatever it was told") {
    ManualClock clock;
    const Folder store = new_folder();
    std::vector<EndTransaction> halves;
    std::string behind;
    std::string exact;
    std::string ahead;
    Folder replica;
    {
      Node master(store, clock);
      master.promote();
      const auto round = [&](const std::string& body) {
        master.delayed(body, 1);
        master.timed(body, 900);
        halves.push_back(master.half(body));
      };
      const auto finish = [&](const std::string& body) {
        clock.advance_ms(1000);
        master.until("D", body);
        master.until("W", body);
        master.decide(halves.back());
      };
      master.timed("far", 7'200'000);
      round("a");
      finish("a");
      behind = master.progress_at_end();
      round("b");
      finish("b");
      round("c");
      exact = master.progress_at_end();
      replica = copy_of_folder(store);  // has "c", but not its delivery
      clock.advance_ms(3'600'000);      // longer than any margin
      finish("c");
      round("d");
      finish("d");
      ahead = master.progress_at_end();
    }
    halves.pop_back();
    std::vector<std::string> told;
    SUBCASE("nothing, as after a SIGKILL") {}
    SUBCASE("what lies behind its log") {
      told = {behind};
    }
    SUBCASE("the end of its log") {
      told = {behind, exact};
    }
    SUBCASE("what lies ahead of its log") {
      told = {ahead};
    }
    SUBCASE("both") {
      told = {behind, ahead};
    }
    SUBCASE("the files of a longer log, as after a power cut") {
      copy_config(store, replica);
    }
    SUBCASE("the files of a longer log without checkpoints, as another broker leaves them") {
      copy_config(store, replica);
      remove_files(replica, {"serviceProgress", "timerDigest"});
    }
    SUBCASE("the files of a log that was cut and has grown again") {
      copy_config(store, replica);
      Node follower(replica, clock);
      follower.put("Other", 0, std::string(20'000, 'x'), "");
    }
    {
      Node follower(replica, clock);
      for (const std::string& text : told) {
        REQUIRE(follower.services.adopt_progress(text).has_value());
      }
      follower.services.persist();
      if (!told.empty()) {
        // In the state of a running replica, and in that of one that was restarted.
        Node at_once(copy_of_folder(replica), clock);
        for (const std::string& text : told) {
          REQUIRE(at_once.services.adopt_progress(text).has_value());
        }
        at_once.promote();
        CHECK(at_once.until("D", "c") == Bodies{"a", "b", "c"});
        CHECK(at_once.until("W", "c") == Bodies{"a", "b", "c"});
      }
    }
    Node next(replica, clock);
    next.promote();
    next.delayed("e", 1);
    for (const EndTransaction& half : halves) {
      next.decide(half);
    }
    clock.advance_ms(3'600'000);
    CHECK(next.until("D", "e") == Bodies{"a", "b", "c", "e"});
    CHECK(next.until("W", "far") == Bodies{"a", "b", "c", "far"});
    CHECK(next.bodies("X") == Bodies{"a", "b", "c"});
  }

  TEST_CASE("a checkpoint that the log has spares reading what lies in front of it") {
    // The checkpoint lies about "a": only a start that believes it and reads no further leaves "a" out.
    ManualClock clock;
    Node node(new_folder(), clock);
    node.delayed("a", 1);
    node.timed("a", 900);
    const EndTransaction half = node.half("a");
    const LogPoint point = point_at(*node.log, node.end()).value();
    const auto position = static_cast<std::int64_t>(point.position);
    const std::string text = encode_progress({{{"delay", {point, {1, 1}}},
                                               {"timer", {point, {1, 1, clock.wall_ms()}}},
                                               {"transactions", {point, {1, 0, position}}}}});
    REQUIRE(node.services.adopt_progress(text).has_value());
    CHECK(wait_until([&] {
      node.log->request_flush(node.end());
      REQUIRE(node.services.adopt_progress(text).has_value());
      return node.delay_offsets() == "{\"offsetTable\":{1:1}}";
    }));
    node.promote();
    node.delayed("b", 1);
    node.timed("b", 950);
    clock.advance_ms(1000);
    CHECK(node.until("D", "b") == Bodies{"b"});
    CHECK(node.until("W", "b") == Bodies{"b"});
    CHECK(node.commit(half).repeated);
  }

  TEST_CASE("the services start and stop with the role, again and again") {
    ManualClock clock;
    Node node(new_folder(), clock);
    Bodies expected;
    for (int i = 0; i < 5; ++i) {
      const std::string body = std::to_string(i);
      node.promote();
      node.delayed(body, 1);
      node.timed(body, 900);
      const EndTransaction half = node.half(body);
      node.demote();
      clock.advance_ms(1000);
      CHECK(node.commit(half).status == TENON_NOT_LEADER);
      CHECK(node.bodies("D") == expected);
      node.promote();
      node.decide(half);
      expected.push_back(body);
      CHECK(node.until("D", body) == expected);
      CHECK(node.until("W", body) == expected);
      CHECK(node.bodies("X") == expected);
      node.demote();
    }
  }

  TEST_CASE("no position moves before the commit, and nothing is put twice while it is awaited") {
    ManualClock clock;
    Node node(new_folder(), clock, {}, true);
    node.promote();
    node.delayed("a", 1);
    node.timed("a", 900);
    const EndTransaction half = node.half("a");
    node.commit();
    clock.advance_ms(1000);
    REQUIRE(wait_until([&] { return node.log->waiting_puts() == 2; }));
    CHECK(node.delay_offsets() == "{\"offsetTable\":{}}");
    const EndAnswer first = node.commit(half);
    CHECK(first.log_end == node.end());
    const EndAnswer again = node.commit(half);
    CHECK(again.repeated);
    CHECK(again.log_end == node.end());
    SUBCASE("committed") {}
    SUBCASE("committed after the wait has timed out") {
      node.log->expire_waits(kNoDeadline);
      REQUIRE(wait_until([&] { return node.log->waiting_puts() == 2; }));
      CHECK(node.delay_offsets() == "{\"offsetTable\":{}}");
    }
    SUBCASE("committed under the next leader") {
      node.demote();
      CHECK_FALSE(is_kept(node.log->await(again.log_end, again.tenure)));
      CHECK(node.delay_offsets() == "{\"offsetTable\":{}}");
      node.commit();
      node.promote();
    }
    node.commit();
    CHECK(wait_until([&] { return node.delay_offsets() == "{\"offsetTable\":{1:1}}"; }));
    node.progress_at_end();
    for (const char* topic : {"D", "W", "X"}) {
      CHECK(node.until(topic, "a") == Bodies{"a"});
    }
    node.demote();
  }

  TEST_CASE(
      "what a RocketMQ master has delivered is found in the log, whatever its positions say") {
    ManualClock clock;
    Node node(new_folder(), clock);
    const std::string timer_text = node.timer_text(900);
    for (const char* body : {"a", "b", "c"}) {
      node.delayed(body, 1);
      node.put(kTimerTopic, 0, body, timer_text);
    }
    clock.advance_ms(1000);
    for (const char* body : {"a", "b"}) {  // as it writes them: without a mark
      node.put("D", 0, body, Node::delay_text(1));
      node.put("W", 0, body, timer_text);
    }
    std::int64_t claimed = 0;
    std::int64_t read_ms = clock.wall_ms() - 1000;
    SUBCASE("behind") {
      claimed = 1;
    }
    SUBCASE("ahead") {
      claimed = 5;
      read_ms += 5000;
    }
    const std::string json = "{\"offsetTable\":{1:" + std::to_string(claimed) + "}}";
    REQUIRE(node.services.mirror(proto::RequestCode::kGetAllDelayOffset, json).has_value());
    CHECK(node.delay_offsets() == json);
    REQUIRE(node.services
                .mirror(proto::RequestCode::kGetTimerCheckPoint, encode_timer_check({read_ms, 3}))
                .has_value());
    node.promote();
    CHECK(node.until("D", "c") == Bodies{"a", "b", "c"});
    CHECK(node.until("W", "c") == Bodies{"a", "b", "c"});
  }

  TEST_CASE("the deliveries in stores of RocketMQ are recognised without its positions") {
    const auto unpacked = [](const std::string& name) {
      Folder folder = new_folder();
      const auto archive = fs::path(tenon::test::data_dir()) / "store" / name / "store.tar.gz";
      const std::string command = "tar -xzf '" + archive.string() + "' --strip-components=1 -C '" +
                                  folder->path().string() + "'";
      REQUIRE(std::system(command.c_str()) == 0);
      return folder;
    };
    SUBCASE("delays of 4.9.7") {
      const ManualClock clock(1'796'022'254'000);
      const Folder folder = unpacked("delay");
      const auto saved =
          proto::decode_delay_offset_table(read_text(folder->path() / "config/delayOffset.json"));
      remove_files(folder, {"delayOffset.json"});
      Node node(folder, clock);
      const std::uint64_t end = node.end();
      node.promote();
      node.progress_at_end();
      CHECK(proto::decode_delay_offset_table(node.delay_offsets()).value().offsets ==
            saved.value().offsets);
      CHECK(node.end() == end);
    }
    SUBCASE("timers of 5.3.3") {
      const ManualClock clock(1'796'022'650'000);
      const Folder folder = unpacked("v5-timer");
      remove_files(folder, {"timercheck", "delayOffset.json"});
      Node node(folder, clock);
      const std::uint64_t end = node.end();
      node.promote();
      node.progress_at_end();
      CHECK(wait_until([&] { return node.metric("rocketmq_timing_messages") == 4; }));
      CHECK(node.end() == end);
    }
  }

  TEST_CASE("a position beyond its queue is corrected before the queue grows") {
    ManualClock clock;
    const Folder store = new_folder();
    {
      Node node(store, clock);
      node.promote();
      node.delayed("a", 17);
      node.delayed("b", 17);
      clock.advance_ms(3'600'000);
      node.until("D", "b");
    }
    SUBCASE("with a checkpoint") {}
    SUBCASE("without") {
      remove_files(store, {"serviceProgress"});
    }
    write_text(store->path() / "config/delayOffset.json", "{\"offsetTable\":{17:5}}");
    Folder killed;
    {
      Node node(store, clock);
      node.promote();
      for (const char* body : {"c", "d", "e", "f", "g"}) {
        node.delayed(body, 17);
      }
      killed = copy_of_folder(store);
    }
    Node node(killed, clock);
    node.promote();
    node.progress_at_end();
    clock.advance_ms(3'600'000);
    CHECK(node.until("D", "g") == Bodies{"a", "b", "c", "d", "e", "f", "g"});
  }

  TEST_CASE("what was accepted is delivered under other settings") {
    ManualClock clock;
    const Folder store = new_folder();
    {
      Node node(store, clock);
      node.promote();
      node.delayed("of a shortened level", 3);   // 10 s
      node.delayed("of a removed level", 5);     // 1 m
      node.delayed("of a lengthened level", 2);  // 5 s
      node.timed("timed", 30'000);
    }
    {
      Node node(store, clock, [](BrokerConfig& c) {
        c.message_delay_level = "1s 1h 2s";
        c.timer_wheel = false;
      });
      node.promote();
      const auto after = [&](std::int64_t ms, const std::string& last) {
        clock.advance_ms(ms - 1);
        const std::size_t before = node.bodies("D").size();
        node.delayed("", 1);  // wakes it; delivered later, to be counted below
        node.progress_at_end();
        CHECK(std::ranges::count(node.bodies("D"), last) == 0);
        clock.advance_ms(1);
        CHECK(wait_until([&] { return std::ranges::count(node.bodies("D"), last) == 1; }));
        CHECK(node.bodies("D").size() > before);
      };
      after(2'000, "of a shortened level");
      after(3'000, "of a lengthened level");
      after(55'000, "of a removed level");
      CHECK(node.until("W", "timed") == Bodies{"timed"});
    }
    Node node(store, clock);
    node.promote();
    node.delayed("last", 1);
    node.timed("last", 900);
    clock.advance_ms(1000);
    CHECK(node.until("D", "last").size() == 7);
    CHECK(node.until("W", "last") == Bodies{"timed", "last"});
  }

  TEST_CASE("a queue that has begun at 0 again owes nothing to its earlier life") {
    ManualClock clock;
    Node node(new_folder(), clock);
    node.delayed("other level", 18);  // the log is read from here on
    proto::MessageRecord old;
    old.topic = "Earlier";
    old.born_host = old.store_host = node.address;
    old.prepared_offset = delay_mark({1, 6});
    REQUIRE(node.log->put(old).status >= 0);
    const LogPoint point = point_at(*node.log, node.end()).value();
    node.delayed("a", 1);
    node.timed("a", 900);
    const Progress told{{{"delay", {point, {1, 7}}}, {"timer", {point, {7, 7, clock.wall_ms()}}}}};
    REQUIRE(node.services.adopt_progress(encode_progress(told)).has_value());
    node.promote();
    clock.advance_ms(1000);
    CHECK(node.until("D", "a") == Bodies{"a"});
    CHECK(node.until("W", "a") == Bodies{"a"});
  }

  TEST_CASE("a commit whose op record is refused gets it later") {
    ManualClock clock;
    Node node(new_folder(), clock);
    node.promote();
    const EndTransaction first = node.half("a");
    const EndTransaction second = node.half("b");
    node.log->hold_topic(std::string(kOpTopic), true);
    node.decide(first);
    node.decide(second);
    CHECK(node.bodies("X") == Bodies{"a", "b"});
    CHECK(node.bodies(kOpTopic).empty());
    node.log->hold_topic(std::string(kOpTopic), false);
    CHECK(wait_until([&] {
      clock.advance_ms(100);
      return node.bodies(kOpTopic) == Bodies{"1", "0"};  // one each, as 4.x reads them
    }));
  }

  TEST_CASE("a clock that is a little behind delivers nothing early") {
    ManualClock clock;
    const Folder store = new_folder();
    Node(store, clock).delayed("a", 18);
    const ManualClock behind(clock.wall_ms() - 5);
    Node node(store, behind);
    node.promote();
    node.progress_at_end();
    CHECK(node.bodies("D").empty());
  }

  TEST_CASE("restarts under a clock that was set back repeat no scheduled message") {
    ManualClock clock;
    const Folder store = new_folder();
    {
      Node node(store, clock);
      node.promote();
      node.timed("far", 7'200'000);
      node.timed("a", 900);
      clock.advance_ms(1000);
      node.until("W", "a");
      node.progress_at_end();
    }
    const ManualClock behind(clock.wall_ms() - 3'600'000);
    for (int start = 0; start < 2; ++start) {  // the second reads a snapshot of the wrong time
      Node node(store, behind);
      node.timed("far", 10'800'000);
      node.promote();
      node.progress_at_end();
    }
    remove_files(store, {"timerPending", "timercheck"});  // which leaves the checkpoint
    Node node(store, clock);
    node.promote();
    node.timed("b", 900);
    clock.advance_ms(1000);
    CHECK(node.until("W", "b") == Bodies{"a", "b"});
  }

  TEST_CASE("a segment that begins under a clock that was set back hides no delivery before it") {
    ManualClock clock;
    const Folder store = new_folder();
    {
      Node node(store, clock);
      node.promote();
      node.delayed("a", 18);
      node.timed("a", 7'199'000);
      clock.advance_ms(7'200'000);
      node.until("D", "a");
      node.until("W", "a");
      node.progress_at_end();
    }
    std::int64_t back_ms = 3'600'000;
    SUBCASE("no position was saved") {
      remove_files(store, {"serviceProgress", "delayOffset.json", "timercheck"});
    }
    SUBCASE("only positions in RocketMQ's form are left") {
      back_ms *= 3;
    }
    {
      const ManualClock behind(clock.wall_ms() - back_ms);
      Node node(store, behind);
      while (node.end() <= node.log->info().segment_bytes) {
        node.put("Other", 0, std::string(20'000, 'x'), "");
      }
    }
    remove_files(store, {"serviceProgress", "timerPending", "timerDigest"});
    Node node(store, clock);
    node.promote();
    node.delayed("b", 18);
    node.timed("b", 900);
    clock.advance_ms(7'200'000);
    CHECK(node.until("D", "b") == Bodies{"a", "b"});
    CHECK(node.until("W", "b") == Bodies{"a", "b"});
  }

  TEST_CASE("what can never be delivered is set aside once, and the services go on") {
    ManualClock clock;
    const std::string too_long = "%RETRY%" + std::string(121, 'g');
    const Folder store = new_folder();
    Folder killed;
    const auto aside = [](const Node& node) {
      Bodies all = node.bodies(proto::kUndeliverableTopic);
      std::ranges::sort(all);
      return all;
    };
    const Bodies expected{"d1", "d2", "d3", "t1", "t2", "x1"};
    {
      Node node(store, clock);
      node.put(kScheduleTopic, 0, "d1", Node::delay_text(1, too_long));
      node.put(kScheduleTopic, 0, "d2", "");
      node.put(kScheduleTopic, 0, "d3", Node::delay_text(1, std::string(kScheduleTopic)));
      node.delayed("good", 1);
      node.put(kTimerTopic, 0, "t1", node.timer_text(500, too_long));
      node.put(kTimerTopic, 0, "t2", "");
      node.timed("good", 900);
      const EndTransaction half = node.half("x1", too_long);
      node.promote();
      node.decide(half);
      node.decide(half);
      clock.advance_ms(1000);
      CHECK(node.until("D", "good") == Bodies{"good"});
      CHECK(node.until("W", "good") == Bodies{"good"});
      CHECK(aside(node) == expected);
      killed = copy_of_folder(store);
    }
    Node node(killed, clock);
    node.promote();
    node.progress_at_end();
    CHECK(aside(node) == expected);
    CHECK(node.topics.find(proto::kUndeliverableTopic) != nullptr);
  }

  TEST_CASE("progress that is none is refused with the reason, lines of later versions are not") {
    const auto reason = [](std::string_view text) {
      const auto decoded = decode_progress(text, kKinds);
      return decoded.has_error() ? decoded.error().detail : "";
    };
    CHECK(reason("tenon-progress 1\nother 1 2 x\ndelay 5 6 1 2\n").empty());
    CHECK(reason("tenon-progress 2\n") == "the first line is not \"tenon-progress 1\"");
    CHECK(reason("tenon-progress 1\ndelay 5 6 1 2") == "the last line is truncated");
    CHECK(reason("tenon-progress 1\ndelay 5 6 1\n") == "line \"delay\" is no checkpoint");
    CHECK(reason("tenon-progress 1\ntimer 5 6 1 2\n") == "line \"timer\" is no checkpoint");
    CHECK(reason("tenon-progress 1\ntimer 5 6 -1 2 3\n") ==
          "item 3 of line \"timer\" is no number");
  }
}

}  // namespace tenon::broker::test::progress
